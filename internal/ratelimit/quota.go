package ratelimit

import "slices"

// Limits in quota mode are alternatives: a call passes as long as one of its quotas is not
// exhausted. The exception is quotas for the same AI model, such as the per-tenant and the global
// quota that Envoy AI Gateway sends. As soon as one of those is exhausted, all quotas of that model
// count as exhausted.

// The descriptor keys by which Envoy AI Gateway identifies a model.
const (
	backendKey = "backend_name"
	modelKey   = "model_name_override"
)

// model identifies a model at a backend. It is zero for a descriptor that names no model.
type model struct{ backend, name string }

func (d *Descriptor) model() (m model) {
	for _, e := range d.Entries {
		switch e.Key {
		case backendKey:
			m.backend = e.Value
		case modelKey:
			m.name = e.Value
		}
	}
	return m
}

// evaluateQuotas records in each descriptor's status whether its limit is in quota mode (field
// quota), and whether that quota counts as exhausted (field spent).
func (c *Call) evaluateQuotas() {
	for i := range c.Statuses {
		st := &c.Statuses[i]
		configuredAsQuota := c.Settings.Quota || st.Limit != nil && st.Limit.Quota // for all limits, or for this one
		st.quota = configuredAsQuota && !st.Unlimited
		if st.spent = st.quota && st.Over; st.spent {
			c.mark(c.Descriptors[i].model())
		}
	}
	for i := 0; i < len(c.Statuses) && len(c.models) > 0; i++ {
		if st := &c.Statuses[i]; st.quota && c.models[c.Descriptors[i].model()] {
			st.spent = true
		}
	}
	clear(c.models)
}

// mark adds m to c.models, and reports whether m is non-zero and was not yet present.
func (c *Call) mark(m model) bool {
	if m == (model{}) || c.models[m] {
		return false
	}
	if c.models == nil {
		c.models = map[model]bool{}
	}
	c.models[m] = true
	return true
}

func (st *Status) passed() bool { return !st.Unlimited && !st.Over && !st.spent }

// availableModels lists the models to which the gateway may route a call. It returns nil if the
// call has no quotas.
func (c *Call) availableModels() (open []any) {
	if !slices.ContainsFunc(c.Statuses, func(st Status) bool { return st.quota }) {
		return nil
	}
	for i := range c.Statuses {
		if m := c.Descriptors[i].model(); c.Statuses[i].passed() && c.mark(m) {
			open = append(open, map[string]any{backendKey: valid(m.backend), modelKey: valid(m.name)})
		}
	}
	clear(c.models)
	return open
}
