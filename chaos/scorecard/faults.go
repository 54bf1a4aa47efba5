package main

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/engine"
)

// fault is what happens to the last node, or to the cluster, at faultAt. The zero value is none.
type fault string

const (
	crash     fault = "crash"
	partition fault = "partition" // the node is cut off from its peers, but not from its clients
	stop      fault = "stop"
	restart   fault = "restart" // it is down for a second, and gets requests again from readyAt on
	change    fault = "change"  // the limit rises by a millionth of a request
	loss      fault = "loss"    // 5 % of all packets
)

const (
	faultAt = lead + 2*time.Second
	readyAt = faultAt + 5*time.Second
)

func (f fault) inject(to *cluster) {
	w := to.world
	last := w.Hosts[len(w.Hosts)-1]
	switch f {
	case crash:
		to.at(faultAt, func() {
			to.lastIsOut = true
			last.Kill()
		})
	case partition:
		to.at(faultAt, func() { w.Net.Cut = func(a, b int) bool { return (a == last.ID) != (b == last.ID) } })
	case stop:
		to.at(faultAt, func() {
			to.lastIsOut = true
			last.Core.Leave(last.Reading(), last.WallMillis())
			last.Turn(last.Reading(), true)
		})
		to.at(faultAt+900*time.Millisecond, last.Kill)
	case restart:
		stop.inject(to)
		to.at(faultAt+time.Second, func() { last.Start(false) })
		to.at(readyAt, func() { to.lastIsOut = false })
	case change:
		to.at(faultAt, func() { raiseLimit(w) })
	case loss:
		to.at(faultAt, func() { w.Net.Loss = 50_000 })
	}
}

func raiseLimit(w *engine.World) {
	h := w.Hosts[0]
	d := *h.Core.Document()
	d.Budgets = slices.Clone(d.Budgets)
	spec := &d.Budgets[0].Spec
	spec.Classes = slices.Clone(spec.Classes)
	spec.Budget++
	spec.Classes[0].Reservation++
	_, err := h.Core.Apply(h.Reading(), h.WallMillis(), core.Change{Document: &d})
	if err != nil {
		w.Fail("change", "%v", err)
	}
	h.Turn(h.Reading(), true)
}
