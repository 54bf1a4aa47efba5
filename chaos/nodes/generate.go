package nodes

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// generator builds a random plan. Each plan uses only a few kinds of fault, so that long sequences
// of those kinds are likely (Groce et al., Swarm Testing, ISSTA 2012).
type generator struct {
	*rand.Rand
	plan      *Plan
	faults    []func() (undo []Step)
	disks     []Action    // the disk faults that may hit a stopped node
	members   history.Set // the machines that are not scaled in
	free      history.Set // the machines not affected by any current fault
	snapshots bool        // whether the operator saves and restores snapshots
	// mostDown is the maximum number of machines that one fault stops, kills or pauses.
	mostDown int
}

func newGenerator(seed uint64) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(seed, 40)), plan: &Plan{Seed: seed, MonthEndsIn: 15 * 24 * time.Hour}}
}

// Generate returns the plan of a seed, for a cluster in virtual time.
func Generate(seed uint64) *Plan {
	g := newGenerator(seed)
	p := g.plan
	p.Setup = history.Setup{Nodes: pick(g.Rand, 1, 1, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 5), Mode: history.Refuse, Disks: g.IntN(4) > 0}
	if p.Nodes > 1 {
		p.Auto, p.SeedsByName = g.IntN(2) == 0, g.IntN(2) == 0
		p.Mode = pick(g.Rand, history.Refuse, history.Refuse, history.Regroup, history.Witness)
	}
	scales := p.Auto && g.IntN(4) == 0
	if scales {
		p.Nodes = pick(g.Rand, 3, 4, 4, 5)
	}
	if g.IntN(12) == 0 {
		p.MonthEndsIn = g.between(15*time.Second, 45*time.Second)
	} else if p.Nodes > 1 && seed%skewEvery == skewEvery-1 { // at the end of a month, a skew would put a request into either month
		p.Skew = []time.Duration{-15 * time.Minute, 15 * time.Minute, -26 * time.Hour}[seed/skewEvery%3]
	}
	if seed%machinesEvery == 0 && seed%votersEvery != 0 {
		g.machines()
		return p
	}
	g.faults = g.kinds()
	g.mostDown = p.Nodes
	g.members = p.All()
	if p.Disks {
		g.disks = some(g.Rand, []Action{LoseDisk, OldDisk, DamageDisk}, g.IntN(3))
	}
	g.snapshots = g.IntN(5) == 0
	g.settle()
	if p.Nodes == 3 && seed%votersEvery == 0 {
		g.votersInTurn()
		return p
	}
	long := g.IntN(10) == 0
	episodes := pick(g.Rand, 1, 1, 1, 2, 2, 3)
	if long { // the long episode is expensive, so earlier episodes first build up state for it to affect
		episodes = 3 + g.IntN(2)
	}
	for i := range episodes {
		if scales && i < 2 {
			g.scale()
		}
		g.episode(long && i == episodes-1)
	}
	g.rush()
	if p.MonthEndsIn < time.Minute && g.IntN(3) == 0 { // a month's figures are final a minute after its end
		g.wait(time.Minute)
		g.settle()
	}
	p.Steps[len(p.Steps)-1].Wait = 0
	return p
}

// GenerateRoutine returns a plan of deploys, scaling and pauses that lasts at least as long as given.
func GenerateRoutine(seed uint64, length time.Duration) *Plan {
	g := newGenerator(seed)
	p := g.plan
	p.Setup = history.Setup{Nodes: 5, Auto: true, Mode: history.Refuse, Disks: true}
	p.SeedsByName = true
	p.Lasts = length
	g.mostDown, g.members = 1, p.All()
	g.settle()
	for range length / (20 * time.Second) { // more rounds than fit
		g.scale()
		g.single(g.deploy)
		g.single(g.pause)
		g.single(g.pause)
	}
	g.rush()
	return p
}

// rush lets half of the faults hit a burst of requests.
func (g *generator) rush() {
	for i, s := range g.plan.Steps {
		if slices.Contains([]Action{Stop, Kill, ScaleIn, Pause, Cut, CutIn, CutOut}, s.Action) {
			g.plan.Steps[i].Rush = g.IntN(2) == 0
		}
	}
}

// scale adds an episode that shrinks the cluster for good, or one that brings machines back with the
// disks that they left with, or both. Machine 0 stays, because it is the founder.
func (g *generator) scale() {
	if g.members.Len() > 1 && (g.members == g.plan.All() || g.IntN(2) == 0) {
		g.free = g.members &^ 1
		for n := 1 + g.IntN(g.free.Len()); n > 0; {
			nodes := g.take(min(n, pick(g.Rand, 1, 1, 2)))
			g.add(Step{Action: ScaleIn, Nodes: nodes, Wait: g.between(0, 2*time.Second)})
			g.members = g.members &^ nodes
			n = n - nodes.Len()
		}
		g.settle()
		if g.IntN(3) == 0 {
			return
		}
	}
	g.free = g.plan.All() &^ g.members
	nodes := g.take(1 + g.IntN(g.free.Len()))
	g.members |= nodes
	g.add(Step{Action: ScaleOut, Nodes: nodes, Wait: 9 * time.Second}) // a node reports absent holders after 10 s
	g.settle()
}

// single adds an episode with one fault.
func (g *generator) single(fault func() []Step) {
	g.free = g.members
	undo := fault()
	g.wait(g.between(time.Second, 3*time.Second))
	g.add(undo...)
	g.settle()
}

// One plan in skewEvery has a node with a wrong clock.
const skewEvery = 7

// A plan for three nodes uses votersInTurn if its seed is a multiple of votersEvery.
const votersEvery = 40

// votersInTurn pauses or partitions nodes one after another, so that each misses some updates to
// the counts of strict key limits. Then one node loses its persisted state while another stays
// unreachable for over a minute. Purely random plans contain this sequence once in a thousand, and
// then rarely with the right nodes.
func (g *generator) votersInTurn() {
	separate := func() []Step {
		g.free = g.plan.All()
		return pick(g.Rand, g.pause, g.partition)()
	}
	for range 3 {
		undo := separate()
		g.wait(g.between(3*time.Second, 10*time.Second))
		g.add(undo...)
		g.settle()
	}
	undo, victim := separate(), g.take(1)
	g.add(Step{Action: Kill, Nodes: victim})
	if g.plan.Disks {
		g.add(Step{Action: LoseDisk, Nodes: victim})
	}
	g.wait(g.duration())
	g.add(Step{Action: Start, Nodes: victim, Wait: g.between(90*time.Second, 130*time.Second)})
	g.add(undo...)
	g.add(Step{Action: Settle, Choice: g.Uint64()})
}

// kinds picks the kinds of fault for a plan: routine events only, unplanned failures only, or a
// random few of all kinds.
func (g *generator) kinds() []func() []Step {
	switch n := g.IntN(5); {
	case g.plan.Nodes == 1:
		return []func() []Step{g.crash, g.crash, g.restart, g.restart, g.fullDisk}
	case n == 0:
		return []func() []Step{g.deploy, pick(g.Rand, g.restart, g.pause)}
	case n == 1:
		return []func() []Step{g.crash, pick(g.Rand, g.pause, g.partition)}
	}
	all := []func() []Step{g.crash, g.crash, g.restart, g.deploy, g.pause, g.partition, g.oneWay, g.lossy, g.rotateKey, g.fullDisk, g.stopInTurn}
	if g.plan.Mode != history.Witness { // with a witness, the nodes bootstrap a new cluster without an operator
		all = append(all, g.foundAgain)
	}
	return some(g.Rand, all, 2+g.IntN(2))
}

// GenerateShort returns a plan of about half a minute for three real processes on one network.
func GenerateShort(seed uint64) *Plan {
	g := newGenerator(seed)
	p := g.plan
	p.Setup = history.Setup{Nodes: 3, Auto: g.IntN(2) == 0, Mode: history.Refuse, Disks: true}
	g.mostDown = 2
	g.members = p.All()
	g.disks = []Action{LoseDisk}
	g.settle()
	for _, fault := range some(g.Rand, []func() []Step{g.crash, g.pause, g.restart}, 3) {
		g.single(fault)
	}
	g.rush()
	return p
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// some returns up to n of the choices, in a random order.
func some[T any](r *rand.Rand, choices []T, n int) []T {
	r.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
	return choices[:min(n, len(choices))]
}

func (g *generator) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(g.Int64N(int64(most-least)))).Round(10 * time.Millisecond)
}

func (g *generator) add(steps ...Step) { g.plan.Steps = append(g.plan.Steps, steps...) }

func (g *generator) wait(d time.Duration) { g.plan.Steps[len(g.plan.Steps)-1].Wait += d }

// duration returns a random fault duration. It is usually shorter than membership.remove_after, and
// sometimes much longer.
func (g *generator) duration() time.Duration {
	if g.IntN(4) == 0 {
		return g.between(5*time.Second, 15*time.Second)
	}
	return g.between(50*time.Millisecond, 4*time.Second)
}

func (g *generator) settle() {
	g.add(Step{Action: Settle, Choice: g.Uint64(), Wait: g.between(time.Second, 3*time.Second)})
}

// episode adds overlapping faults, and then a step that waits for the cluster to settle. If long is
// set, the faults last longer than the nodes' one-minute timers.
func (g *generator) episode(long bool) {
	if g.plan.Disks && g.IntN(5) == 0 {
		g.wait(11 * time.Second) // long enough for the nodes to save their counts to disk
	}
	if slices.Contains(g.disks, OldDisk) {
		g.add(Step{Action: BackUp})
	}
	if g.snapshots {
		g.add(Step{Action: SaveSnapshot})
	}
	g.free = g.members
	var undos [][]Step
	wantsFault := func(left int) bool {
		needsExtra := long && len(undos) < 2 // a long episode gets one more attempt at overlapping faults
		return left > 0 || left == 0 && needsExtra
	}
	for n := pick(g.Rand, 1, 1, 1, 2, 2, 3); g.free != 0 && wantsFault(n); n-- {
		if undo := pick(g.Rand, g.faults...)(); undo != nil {
			undos = append(undos, undo)
			g.wait(g.duration())
		}
	}
	longBefore := -1
	if long && len(undos) > 0 {
		longBefore = g.IntN(len(undos))
	}
	for i, undo := range some(g.Rand, undos, len(undos)) {
		if i == longBefore {
			g.wait(g.between(75*time.Second, 130*time.Second))
		}
		g.add(undo...)
		if i < len(undos)-1 {
			g.wait(g.duration())
		}
	}
	g.settle()
	for g.snapshots && g.IntN(3) > 0 {
		g.add(Step{Action: RestoreSnapshot, Choice: g.Uint64(), Wait: g.between(0, time.Second)})
	}
}

// take picks up to n machines that no current fault affects, marks them as affected, and returns
// them.
func (g *generator) take(n int) (taken history.Set) {
	for _, machine := range some(g.Rand, slices.Collect(g.free.Each), n) {
		taken |= history.One(machine)
	}
	g.free &^= taken
	return taken
}

// victims picks the machines that a fault hits: usually one, less often a majority or all.
func (g *generator) victims() history.Set {
	return g.take(min(g.mostDown, pick(g.Rand, 1, 1, 1, 1, g.members.Len()/2+1, g.members.Len())))
}

func (g *generator) crash() []Step   { return g.down(Kill, g.victims()) }
func (g *generator) restart() []Step { return g.down(Stop, g.victims()) }

func (g *generator) down(how Action, nodes history.Set) []Step {
	g.add(Step{Action: how, Nodes: nodes})
	for machine := range nodes.Each {
		if len(g.disks) > 0 && g.IntN(3) > 0 {
			g.add(Step{Action: pick(g.Rand, g.disks...), Nodes: history.One(machine), Choice: g.Uint64()})
		}
	}
	return []Step{{Action: Start, Nodes: nodes}}
}

// deploy adds a rolling restart of the machines that no current fault affects.
func (g *generator) deploy() []Step {
	for machine := range g.free.Each {
		g.add(g.down(Stop, history.One(machine))...)
		g.add(Step{Action: AwaitReady, Nodes: history.One(machine), Wait: g.between(0, time.Second)})
	}
	return nil
}

// stopInTurn stops the nodes one after another. The last serves alone for a while, and then stops or
// crashes, and may lose its disk.
func (g *generator) stopInTurn() []Step {
	all := g.free
	for g.free.Len() > 1 {
		g.add(Step{Action: Stop, Nodes: g.take(1), Wait: g.between(0, time.Second)})
	}
	g.wait(g.between(2*time.Second, 5*time.Second))
	last := g.take(1)
	g.add(Step{Action: pick(g.Rand, Stop, Kill), Nodes: last})
	if g.plan.Disks && g.IntN(3) > 0 {
		g.add(Step{Action: LoseDisk, Nodes: last})
	}
	return []Step{{Action: Start, Nodes: all}}
}

// fullDisk fills the disks of some nodes, or with an odd seed makes them hang. In half of the cases the
// nodes are then restarted.
func (g *generator) fullDisk() []Step {
	if !g.plan.Disks {
		return g.restart()
	}
	nodes := g.victims()
	fail, repair := FillDisk, FreeDisk
	if g.plan.Seed%2 == 1 {
		fail, repair = HangDisk, ThawDisk
	}
	g.add(Step{Action: fail, Nodes: nodes})
	if g.IntN(2) == 0 {
		return []Step{{Action: repair, Nodes: nodes}}
	}
	g.wait(g.duration())
	g.add(Step{Action: Stop, Nodes: nodes})
	return []Step{{Action: Start, Nodes: nodes}}
}

// pause pauses one node. The only member of a cluster is restarted instead, because the simulation
// suspends a node's key counter only when it sends to a peer.
func (g *generator) pause() []Step {
	if g.members.Len() == 1 {
		return g.restart()
	}
	nodes := g.take(1)
	g.add(Step{Action: Pause, Nodes: nodes})
	return []Step{{Action: Resume, Nodes: nodes}}
}

func (g *generator) lossy() []Step {
	g.add(Step{Action: DropPackets, Choice: g.Uint64()})
	return []Step{{Action: DropNone}}
}

func (g *generator) partition() []Step { return g.cut(Cut) }
func (g *generator) oneWay() []Step    { return g.cut(pick(g.Rand, CutOut, CutIn)) }

// cut disconnects a minority of the nodes from all other nodes or, less often, from just one other
// node.
func (g *generator) cut(how Action) []Step {
	if g.members.Len() == 1 {
		return g.pause()
	}
	nodes := g.take(1 + g.IntN(g.members.Len()/2))
	others := g.members &^ nodes
	if g.IntN(4) == 0 {
		others = history.One(pick(g.Rand, slices.Collect(others.Each)...))
	}
	g.add(Step{Action: how, Nodes: nodes, To: others})
	return []Step{{Action: Heal, Nodes: nodes, To: others}}
}

// rotateKey adds a rotation of the gossip key, unless a fault is in progress. An operator would not
// start a rotation during a fault.
func (g *generator) rotateKey() []Step {
	if g.free == g.members {
		g.add(Step{Action: RotateKey})
	}
	return nil
}

// foundAgain adds steps that destroy the cluster and bootstrap it again, unless a fault is in
// progress. The operator may overlook one machine, which boots later with its old disk.
func (g *generator) foundAgain() []Step {
	if g.free != g.members {
		return nil
	}
	g.free = 0
	if !g.plan.Disks || g.members != g.plan.All() || g.IntN(3) == 0 {
		g.add(Step{Action: FoundAgain, Nodes: g.members, Choice: g.Uint64()})
		return nil
	}
	late := history.One(1 + g.IntN(g.plan.Nodes-1)) // never machine 0, which bootstraps the cluster
	g.add(Step{Action: FoundAgain, Nodes: g.plan.All() &^ late, Choice: g.Uint64()}, Step{Action: AwaitReady, Nodes: g.plan.All() &^ late, Wait: 3 * time.Second})
	return []Step{{Action: Start, Nodes: late}}
}
