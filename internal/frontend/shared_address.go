package frontend

import (
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/model/api"
)

// SharedAddress is a suspected load balancer, whose clients all share one count.
type SharedAddress struct {
	Listener string // "" in front of Envoy or a Go program
	forwarding.Finding
}

// Fault describes it. Nodes behind different addresses of one balancer have the same problem.
func (s *SharedAddress) Fault() fault.Fault {
	f := fault.Fault{ID: "shared by " + s.Limit, What: s.Cause, Fix: s.Fix}
	if s.Listener != "" {
		return f.WithPrefix("at listener %s, ", s.Listener)
	}
	return f
}

// SharedAddresses returns the suspected load balancers in front of all frontends.
func (m *Manager) SharedAddresses() []SharedAddress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sharedAddressesLocked()
}

func (m *Manager) sharedAddressesLocked() (all []SharedAddress) {
	for _, d := range m.listeners {
		if f, found := d.kind.gate.Load().SharedAddress(); found {
			all = append(all, SharedAddress{d.kind.cfg.Name, f})
		}
	}
	if f, found := m.deps.Keys.SharedAddress(); found {
		all = append(all, SharedAddress{Finding: f})
	}
	return all
}

// proxyAlarms ignores public addresses, with which any client could page an operator. The overview warns
// of those. The caller holds the manager's lock.
func (m *Manager) proxyAlarms() []api.Alarm {
	var faults []fault.Fault
	for _, s := range m.sharedAddressesLocked() {
		if s.Private {
			faults = append(faults, s.Fault())
		}
	}
	return api.AlarmOf(api.AlarmUntrustedProxy, faults...)
}
