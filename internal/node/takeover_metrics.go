package node

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/api"
)

// takeoverDescs cover takeover and automatic membership. The series are 0 where these are off.
type takeoverDescs struct{ taken, givenUp, portion, roster, joining, stuck, fenced *prometheus.Desc }

func newTakeoverDescs() takeoverDescs {
	return takeoverDescs{
		taken:   desc("taken_over_rate", "Capacity that this node has taken over from absent nodes, units per second.", "budget"),
		givenUp: desc("given_up_rate", "Base that this node may not use because no majority hears it or it is stopping, units per second.", "budget"),
		portion: desc("portion_rate", "Capacity that this node has taken over from one peer, units per second; absent if none.", "budget", "peer"),
		roster:  desc("node_roster_members", "Nodes in the roster of the adopted epoch."),
		joining: desc("node_joining_members", "Nodes that wait to join an automatic roster."),
		stuck:   desc("node_roster_stuck", "1 if this node hears too few members for an automatic roster to change, or the change needs subak forget."),
		fenced:  desc("node_fenced_total", "Times this node stopped admitting requests because the members may have removed it."),
	}
}

func (d *takeoverDescs) collect(gauge, count emit, s *api.Status) {
	for i := range s.Budgets {
		b := &s.Budgets[i]
		t := cmp.Or(b.Takeover, &api.Takeover{})
		gauge(d.taken, t.Taken, b.Name)
		gauge(d.givenUp, t.GivenUp, b.Name)
		for _, p := range t.Portions {
			if p.To == s.Node {
				gauge(d.portion, p.Amount, b.Name, p.From)
			}
		}
	}
	listed := 0.0
	for i := range s.Members {
		listed += bit(s.Members[i].Listed && !s.Provisional)
	}
	m := cmp.Or(s.Membership, &api.Membership{Majority: true})
	gauge(d.roster, listed)
	gauge(d.joining, float64(len(m.Joining)))
	gauge(d.stuck, bit(!m.Majority || m.NeedForget != nil))
	count(d.fenced, float64(m.FencedTotal))
}
