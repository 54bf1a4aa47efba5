package frontend

import "github.com/subak-io/subak/internal/base/observe"

// Decision identifies a count of requests at one frontend. The limiters count units of cost instead.
type Decision struct {
	Kind     Kind
	Frontend string
	observe.Decision
}

// Kind is a kind of frontend.
type Kind uint8

// The kinds of frontend that count requests.
const (
	Listener Kind = iota + 1
	Envoy
	LimitAPI
	RateLimit // the descriptor tree of an Envoy frontend
)

// Arrived returns how many requests have reached the HTTP listeners.
func (m *Manager) Arrived() int64 { return m.deps.arrived.Load() }

// Decisions visits the frontends' counts that are not zero. It may visit a Decision several times.
func (m *Manager) Decisions(visit func(Decision, int64)) {
	of := func(kind Kind, name string) func(observe.Decision, int64) {
		return func(d observe.Decision, n int64) {
			if n > 0 {
				visit(Decision{kind, name, d}, n)
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.listeners {
		d.kind.gate.Load().Decisions(of(Listener, d.kind.cfg.Name))
	}
	for _, d := range m.envoys {
		if s := d.kind.service(); s != nil {
			s.Decisions(of(Envoy, d.kind.cfg.Name))
		}
	}
	for _, d := range m.apis {
		d.kind.handler.Decisions(of(LimitAPI, ""))
	}
}

// RuleSet is the rules of one frontend.
type RuleSet struct {
	Kind     Kind
	Frontend string
	observe.Rules
	// Delegates is set if proxies with quotas decide requests that the rules' counters then lack.
	Delegates bool
}

// RuleSets returns the rules of the listeners and the Envoy frontends.
func (m *Manager) RuleSets() (all []RuleSet) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.listeners {
		all = append(all, RuleSet{Listener, d.kind.cfg.Name, d.kind.gate.Load().Rules(), d.kind.cfg.Quota.Enabled})
	}
	for _, d := range m.envoys {
		set := RuleSet{Kind: Envoy, Frontend: d.kind.cfg.Name, Delegates: d.kind.cfg.Quota.Enabled}
		if s := d.kind.service(); s != nil {
			set.Rules = s.Rules()
		}
		all = append(all, set)
		if limits := d.kind.limits; limits != nil {
			if t := limits.Tree(); t != nil {
				all = append(all, RuleSet{Kind: RateLimit, Frontend: d.kind.cfg.Name, Rules: t.Matched()})
			}
		}
	}
	return all
}

// InShadowMode reports whether a frontend admits the requests that it counts as refused by a budget.
func (m *Manager) InShadowMode(kind Kind, name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.envoys {
		if kind == Envoy && d.kind.cfg.Name == name {
			return d.kind.cfg.Shadow
		}
	}
	return false
}
