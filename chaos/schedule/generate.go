package schedule

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/sim"
)

// adversary chooses the actions for a world. It can read the world's entire state.
type adversary struct {
	w      *world
	rng    sim.Rand
	params params
	up     [maxNodes]uint64 // links that are up, by sender
}

// newAdversary returns the adversary of a seed and its world, before the first step.
func (o Options) newAdversary(seed uint64, mode chaos.Mode, p *Profile, log *chaos.LogTail) *adversary {
	ad := &adversary{rng: sim.NewRand(seed ^ 0x5bd1e995*uint64(mode+1))}
	ad.w = o.newWorld(seed, mode, p.Name, chooseSetup(&ad.rng, p, mode), log)
	ad.params = chooseParams(&ad.rng, p, mode)
	ad.begin()
	return ad
}

// begin creates the first epoch and starts all nodes.
func (ad *adversary) begin() {
	var base epochSpec
	base.members = ad.w.members
	for u := range ad.w.budgets {
		base.limits[u] = someRate(&ad.rng)
		base.classes[u] = ad.w.classes[u]
	}
	g := ad.w.makeEpoch(&ad.rng, 0, nil, base)
	ad.w.greatest = g
	ad.w.limit()
	for i := range ad.w.nodes {
		how := late
		if ad.w.members>>i&1 == 1 {
			how = firstTime
		}
		ad.w.start(ledger.NodeID(i), g, ad.rng.Uint64()&^1, how, ad.w.doubt)
	}
	ad.rewire(100)
}

// do assigns the next ID to an action and executes it.
func (ad *adversary) do(a Action) {
	a.ID = ad.w.nextID + 1
	ad.w.act(a)
}

// params holds the values that one seed drew from a Profile.
type params struct {
	table          [1024]Move // maps ten random bits to a move, in proportion to the weights
	old            int
	links          []int
	passMax        int64
	idle           int
	roster         int
	budget         int
	force          int
	concurrentEdit int
	spreadUpdates  int
	back           int
	regress        int
	unsent         int
	heal           bool
	opening        func(*adversary)
	heavy          int
	ghosts         bool
}

func chooseParams(rng *sim.Rand, p *Profile, mode chaos.Mode) params {
	h := params{
		old: sim.Pick(rng, p.Old...), links: p.Links, passMax: int64(sim.Pick(rng, p.PassMax...)) * 1e6, idle: sim.Pick(rng, p.Idle...),
		roster: sim.Pick(rng, p.Roster...), budget: sim.Pick(rng, p.Budget...), force: sim.Pick(rng, p.Force...), concurrentEdit: sim.Pick(rng, p.ConcurrentEdit...),
		spreadUpdates: sim.Pick(rng, p.Rush...), back: sim.Pick(rng, p.Back...), regress: sim.Pick(rng, p.Regress...), unsent: sim.Pick(rng, p.Unsent...),
		heal: rng.Chance(sim.Pick(rng, p.Heal...)), heavy: sim.Pick(rng, p.Heavy...), opening: p.Opening, ghosts: p.Weights[replaces] > 0,
	}
	weights := p.Weights
	switch {
	// Ignore the mode if this profile replaces hung processes. The modes below add restarts, which
	// are unsafe while a replaced process is still running.
	case weights[replaces] > 0:
	case mode == chaos.ForcedRemoval:
		h.force = max(h.force, 70)
		weights[crashes] = max(weights[crashes], 10)
		weights[edits] = max(weights[edits], 12)
	case mode == chaos.FastQuarantine:
		weights[bounces] = max(weights[bounces], 8)
		h.regress = 0
	}
	total := 0
	for _, x := range weights {
		total += x
	}
	sum, at := 0, 0
	for k, x := range weights {
		sum += x
		for end := sum * len(h.table) / total; at < end; at++ {
			h.table[at] = Move(k)
		}
	}
	return h
}

// run executes the given number of steps, or stops at the first violation.
func (ad *adversary) run(steps int) {
	if ad.params.opening != nil {
		ad.params.opening(ad)
	}
	for ad.w.step < int64(steps) && ad.w.failed == nil {
		hasAbsences := ad.w.Takeover && !ad.params.ghosts
		if hasAbsences && (ad.w.step == 0 || ad.rng.IntN(150) == 0) { // at the start, and then every 150 steps on average
			absence(ad)
		}
		ad.w.step++
		ad.turn(ad.params.table[ad.rng.Uint64()>>54])
	}
	if ad.params.heal && ad.w.failed == nil {
		ad.do(Action{Kind: Heal})
	}
}

// turn executes one move at a random running process.
func (ad *adversary) turn(h Move) {
	p := ad.anyone()
	if p == nil {
		ad.revive()
		return
	}
	n := uint8(p.name)
	switch h {
	case publishes:
		ad.publishes(n)
	case rounds:
		ad.round(ad.names())
	case delivers:
		ad.deliverSomething()
	case waits:
		ad.do(Action{Kind: Pass, Arg: ad.rng.Int64N(ad.params.passMax)})
	case waitsLong:
		ad.do(Action{Kind: Pass, Arg: ad.rng.Int64N(3_000_000_000)})
	case wakes:
		ad.do(Action{Kind: Wake, Node: n, Arg: sim.Pick[int64](&ad.rng, 100, 100, 500, 2500) * 1_000_000})
	case demands:
		ad.demand(n)
	case rewires:
		ad.rewire(sim.Pick(&ad.rng, ad.params.links...))
	case skews:
		rho := sim.Rho(ad.w.eps)
		ad.do(Action{Kind: Skew, Node: n, Arg: sim.Pick(&ad.rng, 0, rho, -rho)})
	case pauses:
		ad.pauseOrResume(p)
	case freezes:
		ad.do(Action{Kind: sim.Pick(&ad.rng, Freeze, Thaw), Node: n})
	case fills:
		ad.do(Action{Kind: sim.Pick(&ad.rng, Fill, Empty, Empty), Node: uint8(ad.rng.IntN(ad.w.nodes))})
	case crashes:
		ad.crashOrRevive(n)
	case bounces:
		ad.bounce(n)
	case edits:
		ad.operators(n)
	case echoes:
		ad.echo(n)
	case replays:
		ad.replay()
	case amnesias:
		ad.do(Action{Kind: Crash, Node: n})
		ad.do(Action{Kind: Amnesia, Node: n, Arg: int64(ad.rng.Uint64() &^ 1)})
	case loses:
		ad.do(Action{Kind: Crash, Node: n})
		if !ad.diskLossLosesQuorum(n) {
			ad.do(Action{Kind: Lose, Node: n})
		}
		ad.startAgain(n)
	case scenes:
		scene(ad)
	case races:
		race(ad)
	case lenderDeaths:
		lenderDeath(ad, n)
	case namesakes:
		namesake(ad, n)
	case leavers:
		leaver(ad, n)
	case earlyEdits:
		earlyEdit(ad, n)
	case lapses:
		lapse(ad, n)
	case oblivions:
		oblivion(ad, n)
	case comebacks:
		comeback(ad, n)
	case shuffles:
		ad.shuffle()
	case replaces:
		ad.replaces()
	case pairs:
		ad.exchange(n, uint8(ad.rng.IntN(ad.w.nodes)))
	case recovers:
		if !ad.diskLossLosesQuorum(n) || ad.rng.Chance(20) {
			half := ad.some()
			ad.recoverAmong(n, half|ad.some())
		}
	case hides:
		hiddenRestart(ad)
	}
}

// find returns the first node for which fits returns true, searching cyclically from a random node.
func (ad *adversary) find(fits func(n uint8) bool) (n uint8, ok bool) {
	from := ad.rng.IntN(ad.w.nodes)
	for i := range ad.w.nodes {
		if n = uint8((from + i) % ad.w.nodes); fits(n) {
			return n, true
		}
	}
	return n, false
}

// anyone returns a random running process, or nil if there is none.
func (ad *adversary) anyone() *process {
	n, _ := ad.find(func(n uint8) bool { return ad.w.procs[n] != nil })
	return ad.w.procs[n]
}

func (ad *adversary) publishes(n uint8) {
	a := Action{Kind: Publish, Node: n}
	x := ad.rng.IntN(3000)
	if x < 1000 {
		a.Arg = LowerFirst
	}
	if x%1000 < ad.params.unsent {
		a.Arg |= int64(sim.Pick(&ad.rng, DieUnwritten, DieUnsent))
	}
	ad.do(a)
}

// names returns the set of all nodes or, in a cluster of more than 8, a random subset.
func (ad *adversary) names() uint64 {
	if ad.w.nodes <= 8 {
		return ad.everybody()
	}
	some := uint64(0)
	for range 6 {
		some |= 1 << ad.rng.IntN(ad.w.nodes)
	}
	return some
}

// round lets each node in the bit set who publish a gossip row, and delivers the rows over the
// links that are up.
func (ad *adversary) round(who uint64) {
	var sent [maxNodes]int32
	for n := range each(who) {
		if p := ad.w.procs[n]; p != nil && !p.paused {
			ad.do(Action{Kind: Publish, Node: n})
			sent[n] = ad.w.nextID
		}
	}
	ad.do(Action{Kind: Pass, Arg: ad.rng.Int64N(ad.params.passMax/3 + 1)})
	for n := range each(who) {
		if sent[n] != 0 {
			for to := range each(ad.up[n] &^ (1 << n)) {
				ad.deliverTo(sent[n], OwnBody, to)
			}
		}
	}
}

func (ad *adversary) deliverTo(message int32, body int64, to uint8) {
	if ad.w.procs[to] == nil {
		return
	}
	a := Action{Kind: Deliver, Node: to, Ref: message, Arg: body}
	x := ad.rng.Uint64()
	if x&3 != 0 {
		a.Then |= thenControl
	}
	if x>>2&3 != 0 {
		a.Then |= thenInstall
	}
	if x>>4&15 == 0 {
		a.Then |= learnOnly
	}
	if x>>8&15 == 0 {
		a.Then |= copyForOne
	}
	ad.do(a)
}

// deliverSomething delivers one random gossip row: either a recent one over a link that is up, or
// any that was ever sent.
func (ad *adversary) deliverSomething() {
	if len(ad.w.pool) == 0 {
		return
	}
	to := ad.rng.IntN(ad.w.nodes)
	var m *message
	if ad.rng.Chance(ad.params.old) {
		m = &ad.w.pool[ad.rng.IntN(len(ad.w.pool))]
	} else {
		m = &ad.w.pool[max(0, len(ad.w.pool)-1-ad.rng.IntN(2*ad.w.nodes))]
		if ad.up[m.row.Node]>>to&1 == 0 {
			return
		}
	}
	ad.deliverTo(m.id, ad.body(), uint8(to))
}

// body chooses the config epoch whose content accompanies a delivered gossip row. Usually it is the
// row's own epoch; sometimes it is none, or the epoch of a random node that relays the row.
func (ad *adversary) body() int64 {
	switch ad.rng.IntN(12) {
	case 0, 1, 2:
		if q := ad.anyone(); q != nil {
			return int64(ad.w.list.idOf(q.l.Epoch()))
		}
	case 3, 4:
		return NoBody
	}
	return OwnBody
}

// demand sets a random demand at node n for one budget. In a third of the calls it instead gives n
// demand for the entire budget and the other nodes none, so that they lend to n.
func (ad *adversary) demand(n uint8) {
	u := ad.rng.IntN(ad.w.budgets)
	limit := int64(ad.w.limits[u])
	if ad.rng.IntN(3) == 0 {
		for p := range ad.w.running {
			if d := ad.hotDemand(p, n, u); int64(p.demand[u]) != d {
				ad.do(Action{Kind: Demand, Node: uint8(p.name), Ref: int32(u), Arg: d})
			}
		}
		return
	}
	d := int64(0)
	if !ad.rng.Chance(ad.params.idle) {
		d = sim.Pick(&ad.rng, limit, limit/3, ad.rng.Int64N(limit+1), 2*limit)
	}
	ad.do(Action{Kind: Demand, Node: n, Ref: int32(u), Arg: d})
}

// rewire brings each link up with the given probability in percent. Links only guide the
// adversary's choice of deliveries, so this is not a recorded action.
func (ad *adversary) rewire(percent int) {
	for i := range ad.w.nodes {
		ad.up[i] = 1 << i
		for j := range ad.w.nodes {
			if ad.rng.Chance(percent) {
				ad.up[i] |= 1 << j
			}
		}
	}
}

// cut partitions the nodes into two random sides, and returns one side. A quarter of the partitions
// are one-way.
func (ad *adversary) cut() (side uint64) {
	side = ad.some()
	other := ad.everybody() &^ side
	if oneWay := ad.rng.IntN(4) == 0; oneWay {
		other = ad.everybody()
	}
	for i := range ad.w.nodes {
		ad.up[i] = other
		if side>>i&1 == 1 {
			ad.up[i] = side
		}
	}
	return side
}

func (ad *adversary) pauseOrResume(p *process) {
	n := uint8(p.name)
	switch {
	case p.paused && ad.rng.IntN(2) == 0:
		ad.do(Action{Kind: Watchdog, Node: n})
	case p.paused:
		ad.do(Action{Kind: Resume, Node: n})
	case ad.rng.IntN(2) == 0:
		ad.do(Action{Kind: Pause, Node: n})
	}
}
