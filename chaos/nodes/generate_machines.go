package nodes

import (
	"slices"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// A plan has the faults of machines if its seed is a multiple of machinesEvery.
const machinesEvery = 6

// machines generates a plan around one fault of machines: a turnover, a hanging disk, a changed
// address or a blocked protocol. The fault occurs once alone, where its cost and its report can be
// judged, and in further episodes together with the usual faults.
func (g *generator) machines() {
	p := g.plan
	p.Nodes, p.Measured = max(p.Nodes, 3), true
	var alone func()
	var fault func() []Step
	switch p.Seed / machinesEvery % 4 {
	case 0:
		p.Nodes, p.Auto, p.Disks, p.SeedsByName, p.DefaultTiming = 5, true, false, true, true
		p.Mode = history.Refuse // a regrouping would hide that the roster has lost its majority
		alone, fault = g.turnoverAlone, func() []Step { return g.turnover(1 + g.IntN(2)) }
	case 1:
		p.Disks = true
		alone, fault = func() { g.sicken(g.hang, ExpectDiskAlarm) }, g.hang
	case 2:
		alone, fault = g.moveAlone, g.move
	default:
		alone, fault = func() { g.sicken(g.block, ExpectNetworkAlarm) }, g.block
	}
	g.faults = append(g.kinds(), fault, fault, pick(g.Rand, g.move, g.block))
	g.mostDown, g.members = p.Nodes, p.All()
	g.settle()
	for _, episode := range some(g.Rand, []func(){alone, func() { g.episode(false) }, func() { g.episode(false) }}, 3) {
		g.free = g.members
		episode()
	}
	g.rush()
	g.add(Step{Action: Measure})
}

// turnover replaces different machines one by one, as fast as the manual says that five nodes can
// sustain with the default timing.
func (g *generator) turnover(losses int) []Step {
	const every = 12 * time.Second
	for _, machine := range some(g.Rand, slices.Collect(g.free.Each), losses) {
		g.add(Step{Action: Replace, Nodes: history.One(machine), Wait: every})
	}
	return nil
}

func (g *generator) turnoverAlone() {
	g.turnover(g.members.Len())
	g.settle()
	g.add(Step{Action: Measure})
}

func (g *generator) hang() []Step {
	nodes := g.take(1)
	g.add(Step{Action: HangDisk, Nodes: nodes})
	return []Step{{Action: ThawDisk, Nodes: nodes}}
}

func (g *generator) block() []Step {
	nodes := g.take(1)
	g.add(Step{Action: pick(g.Rand, BlockUDP, BlockTCP), Nodes: nodes})
	return []Step{{Action: Unblock, Nodes: nodes}}
}

// move changes the address of a node. Where the seeds are addresses, the node gets its first one back,
// or no seed would be left after a few moves.
func (g *generator) move() []Step {
	nodes := g.take(1)
	g.add(Step{Action: Move, Nodes: nodes})
	if g.plan.SeedsByName {
		return []Step{}
	}
	return []Step{{Action: MoveBack, Nodes: nodes}}
}

func (g *generator) moveAlone() {
	undo := g.move()
	g.settle()
	g.add(Step{Action: Measure})
	if len(undo) > 0 {
		g.add(undo...)
		g.settle()
	}
}

// sicken adds an episode in which one machine has a lasting fault, and the operator looks at what it
// costs and at what the status says.
func (g *generator) sicken(fault func() []Step, expect Action) {
	undo := fault()
	sick := undo[0].Nodes
	g.add(Step{Action: Measure, Nodes: sick}, Step{Action: expect, Nodes: sick}, Step{Action: Measure, Nodes: sick})
	g.add(undo...)
	g.settle()
}
