package ratelimit

import "slices"

// Quotas are alternatives: a call passes while one is left. But Envoy AI Gateway sends several for
// one model, such as a tenant's and everybody's, and the first of those to run out closes the model.

// The keys of the entries by which that gateway names a model.
const (
	backendKey = "backend_name"
	modelKey   = "model_name_override"
)

// model is zero for a descriptor that names none.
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

// evaluateQuotas says of each status whether it is a quota, and whether that is spent.
func (c *Call) evaluateQuotas() {
	for i := range c.Statuses {
		st := &c.Statuses[i]
		st.quota = !st.Unlimited && (c.Settings.Quota || st.Limit != nil && st.Limit.Quota)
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

// mark reports whether m is a model, and had no mark before.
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

// availableModels lists the models to which the gateway may send a call that has quotas.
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
