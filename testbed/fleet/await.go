package fleet

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// Await waits until ok holds, and returns how long that took.
func (f *Fleet) Await(what string, ok func() bool) time.Duration {
	f.t.Helper()
	start := time.Now()
	for ; !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > f.Patience {
			for _, n := range f.Running() {
				_, why := n.Readyz()
				f.t.Logf("%s says: %s", n.Name, why)
			}
			f.t.Fatalf("waited %v in vain until %s", f.Patience, what)
		}
	}
	return time.Since(start)
}

// AwaitReady waits until each of the nodes is ready.
func (f *Fleet) AwaitReady(nodes ...*Node) {
	f.t.Helper()
	for _, n := range nodes {
		f.Await(n.Name+" is ready", n.Ready)
	}
}

// AwaitShared waits until the nodes are ready, and their ceilings (the capacity that each may use
// without borrowing) add up to the limit of the first budget. With nodes: auto, they must also be
// the entire membership roster.
func (f *Fleet) AwaitShared(nodes ...*Node) time.Duration {
	f.t.Helper()
	return f.Await(fmt.Sprintf("%d nodes share the whole limit", len(nodes)), func() bool {
		var sum, limit float64
		for _, n := range nodes {
			s, err := n.Admin.Status(f.t.Context())
			if err != nil || !s.Ready || !s.Epoch.Active {
				return false
			}
			if s.Membership != nil && s.Membership.Nodes != len(nodes) { // Membership is set only with nodes: auto
				return false
			}
			sum, limit = sum+s.Budgets[0].Ceiling, s.Budgets[0].Limit
		}
		return sum > 0.99*limit
	})
}

// AwaitAgreement waits until all nodes are ready, see each other, have the same view of the cluster and have
// activated their epoch. It fails at once if a node crashes.
func (f *Fleet) AwaitAgreement() {
	f.t.Helper()
	nodes := f.Nodes()
	for _, n := range nodes {
		f.Await(n.Name+" agrees with all nodes", func() bool {
			f.CheckNoCrash()
			s, err := n.Admin.Status(f.t.Context())
			live := slices.DeleteFunc(s.Members, func(m api.Member) bool { return !m.Live && !m.Self })
			return err == nil && s.Ready && len(live) == len(nodes) && s.Digests == 1 && s.Epoch.Active
		})
	}
}

// AwaitCounting waits until the nodes are ready, and each counts keys together with all the others.
func (f *Fleet) AwaitCounting(nodes ...*Node) {
	f.t.Helper()
	for _, n := range nodes {
		f.Await(n.Name+" counts keys with all others", func() bool {
			s, err := n.Admin.Status(f.t.Context())
			return err == nil && s.Ready && s.Keys != nil && s.Keys.State == "serving" && s.Keys.Live == len(nodes)
		})
	}
}
