package main

import (
	"strconv"

	"github.com/subak-io/subak/internal/adapt"
)

// follower is a simulated node that runs the product's adaptive limit (adapt.Observer and
// adapt.Follower). Its encoded reports reach its peers late, out of order or not at all.
type follower struct {
	w        *world
	id       int
	observer *adapt.Observer
	follower *adapt.Follower
	state    adapt.State
	inbox    []row
	encoded  []byte
	began    adapt.Mark // the observer's token for the most recently admitted request, passed back with its outcome
}

type row struct {
	due    float64
	from   int
	report *adapt.Report
}

const (
	// A gossip message takes between rowFastest and rowSlowest seconds, and is lost with
	// probability rowLoss.
	rowFastest, rowSlowest, rowLoss = 0.005, 0.25, 0.1
)

func newFollower(w *world, id int) *follower {
	o := adapt.NewObserver(w.Cost > 0)
	return &follower{w: w, id: id, observer: o, follower: adapt.NewFollower(int64(seconds(w.now)), w.gossip.Uint64(), o)}
}

func (f *follower) factor(now float64) float64 {
	w, timestamp := f.w, int64(seconds(now))
	waiting := f.inbox[:0]
	for _, r := range f.inbox {
		if r.due > now {
			waiting = append(waiting, r)
		} else {
			f.follower.Receive(timestamp, uint64(r.from), *r.report)
		}
	}
	f.inbox = waiting
	reached := 0
	for i := range w.nodes {
		if w.reaches(f.id, i) {
			reached++
		}
	}
	limit := w.Limit * adapt.One
	f.state = f.follower.Tick(timestamp, adapt.Settings{
		Limit: int64(limit * float64(reached) / float64(len(w.nodes))), Written: int64(limit), Latency: w.Latency,
	})
	f.send(now)
	return float64(f.state.Factor) / adapt.One
}

func (f *follower) send(now float64) {
	w := f.w
	if len(w.nodes) == 1 || !f.follower.Busy() {
		return
	}
	f.encoded = f.follower.Report().Append(f.encoded[:0])
	w.result.ReportBytes = max(w.result.ReportBytes, len(f.encoded))
	report, _, ok := adapt.Parse(f.encoded)
	if !ok {
		panic("adapting: a follower's own report cannot be read")
	}
	for i, n := range w.nodes {
		if i != f.id && w.reaches(f.id, i) && w.gossip.Float64() >= max(rowLoss, w.RowLoss) {
			peer := n.rule.(*follower)
			peer.inbox = append(peer.inbox, row{now + rowFastest + (rowSlowest-rowFastest)*w.gossip.Float64(), f.id, &report})
		}
	}
}

func (f *follower) blind() bool { return f.id >= len(f.w.nodes)-f.w.Blind }

func (f *follower) admit(float64) bool {
	f.observer.Admitted(1)
	if !f.blind() {
		f.began = f.observer.Begin()
	}
	return true
}

func (f *follower) onResponse(now float64, r *request) {
	if f.blind() {
		return
	}
	out := adapt.Outcome{Verdict: adapt.Served, Latency: seconds(now - r.sent), Cost: int64(r.cost), Signals: r.said, Began: r.began}
	if r.refused {
		out.Verdict, out.OverQuota = adapt.Throttled, true
	} else if r.abandoned {
		out.Verdict = adapt.Abandoned
	}
	if f.w.Tenants > 0 {
		tenant := "team-" + strconv.Itoa(r.tenant)
		out.CallerHash, out.Scope = adapt.HashCaller(tenant, ""), (&adapt.Request{Tenant: tenant}).Scope()
	}
	f.observer.End(out)
}
