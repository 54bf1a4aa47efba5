package schedule

import (
	"slices"

	"github.com/subak-io/subak/internal/sim"
)

// An opening is a scripted sequence at the start of a run. Some counterexamples need six events in
// a specific order at specific nodes, which random search does not find. An opening executes those
// events with random roles, configuration and timing, and the profile continues from there. It uses
// only actions that the adversary could also choose at random.

// openings returns the profiles that target one specific counterexample, most of them with a
// scripted opening.
func openings(b Profile) []Profile {
	return []Profile{
		// A borrower hangs and is replaced by another process of its name.
		b.with("ghosts", 6, func(p *Profile) {
			p.Weights[replaces], p.Weights[demands] = 20, 60
			p.Nodes = []int{3, 3, 4, 4, 5}
			p.Members = []int{100}
			p.Unsent = []int{0}
			p.Force = []int{0}
			p.Budget, p.Heal = []int{0}, []int{0}
		}),
		// A node acknowledges an epoch and then loses its state (rule "stale-ack").
		b.with("stale-ack", 2, func(p *Profile) {
			p.Opening = staleAck
			p.Nodes = []int{5, 5, 6, 7}
			p.Members = []int{100}
			p.Disks = []int{0}
			p.Weights[waitsLong] = 0
		}),
		// A node receives gossip rows of a config epoch that it has stored but not adopted (rule
		// "exact-epoch").
		b.with("trial", 2, func(p *Profile) {
			p.Opening = trial
			p.Nodes, p.Members = []int{3, 4, 5}, []int{100}
			p.Weights[edits] = 10
		}),
		// The only peer that can confirm a restart joined in an epoch that has been superseded
		// (rule "no-carry-over").
		b.with("outside-word", 2, func(p *Profile) {
			p.Opening = outsideWord
			p.Nodes = []int{4, 5, 5, 6}
			p.Members = []int{66}
			p.Disks = []int{100}
		}),
		// The only peer that has confirmed a restart dies (rule "witness-quorum").
		b.with("lone-witness", 2, func(p *Profile) {
			p.Opening = loneWitness
			p.Nodes = []int{5, 5, 6}
			p.Members = []int{100}
			p.Disks = []int{100}
		}),
		// The only node that knows the active epoch dies (rule "force-by-member").
		b.with("sole-heir", 2, func(p *Profile) {
			p.Opening = soleMember
			p.Nodes = []int{3}
			p.Members = []int{100}
			p.Disks = []int{100}
		}),
		// A node is removed from the roster while it still uses borrowed capacity (rule
		// "short-quarantine").
		b.with("moved-out", 2, func(p *Profile) {
			p.Opening = movedOut
			p.Nodes = []int{3, 4, 5}
			p.Members = []int{100}
			p.Disks = []int{100}
			p.PassMax = []int{30, 100}
		}),
		// One edit builds on another that is not active (rule "active-parent").
		b.with("chained-edits", 2, func(p *Profile) {
			p.Opening = chainedEdits
			p.Nodes = []int{4, 4, 5}
			p.Members = []int{100}
			p.Disks = []int{100}
		}),
	}
}

// trial makes two operators edit the configuration concurrently, at nodes m and k. Node m stores
// k's epoch without adopting it, as it would during a canary trial, and then receives k's gossip
// rows under that epoch.
func trial(ad *adversary) {
	s := ad.shuffledNodes()
	m, k := s[0], s[1]
	rest := ad.everybody() &^ (1<<s[0] | 1<<s[1])
	ad.meet(ad.everybody(), 2)
	ad.do(Action{Kind: Edit, Node: m, Arg: int64(ad.rng.Uint64() >> 1)})
	ad.do(Action{Kind: Edit, Node: k, Arg: int64(ad.rng.Uint64() >> 1)})
	for range 2 {
		ad.meet(rest|1<<m, 2)
		ad.do(Action{Kind: Publish, Node: k})
		ad.do(Action{Kind: Deliver, Node: m, Ref: ad.w.nextID, Arg: OwnBody, Then: learnOnly | thenControl | thenInstall})
		ad.do(Action{Kind: Pass, Arg: ad.rng.Int64N(3_000_000_000)})
	}
}

// outsideWord scripts this sequence. Node a adds y to the roster, sends the edit to x and y, and
// loses its state; x crashes. The other nodes, which never received that edit, force x out and
// divide its base. Then x restarts with its persisted state, and only y is at x's epoch.
func outsideWord(ad *adversary) {
	s := ad.shuffledNodes()
	joiner := ad.outsider(0)
	if joiner == 0 {
		return
	}
	y := joiner - 1
	m := slices.DeleteFunc(s, func(n uint8) bool { return ad.w.members>>n&1 == 0 })
	if len(m) < 3 {
		return
	}
	a := m[0]
	b := m[1]
	x := m[2]
	staying := ad.w.members &^ (1 << x)
	ad.meet(ad.everybody(), 3)
	ad.do(Action{Kind: Edit, Node: a, Arg: int64(ad.rng.Uint64() >> 1), Then: joiner})
	ad.sendRow(a, y)
	ad.sendRow(a, x)
	ad.do(Action{Kind: Publish, Node: x})
	ad.do(Action{Kind: Crash, Node: x})
	ad.do(Action{Kind: Crash, Node: a})
	ad.do(Action{Kind: Lose, Node: a})
	ad.startUnder(a, 0)
	ad.meetForATerm(staying)
	ad.do(Action{Kind: Edit, Node: b, Ref: ForceOut | DropForced, Arg: int64(ad.rng.Uint64() >> 1)})
	ad.meet(staying, 2)
	ad.meetForATerm(staying)
	ad.startUnder(x, 0)
	ad.meetForATerm(1<<x | 1<<y)
}

// movedOut scripts this sequence. Node j borrows all it can, and an edit that j does not receive
// removes it from the roster. Then a lender restarts, and all nodes except j see the restart.
func movedOut(ad *adversary) {
	s := ad.shuffledNodes()
	lender, j := s[0], s[1]
	others := ad.everybody() &^ (1 << j)
	ad.meet(ad.everybody(), 2)
	ad.hot(j)
	ad.meet(ad.everybody(), 3)
	ad.do(Action{Kind: Edit, Node: lender, Arg: int64(ad.rng.Uint64() >> 1), Then: leaves + j})
	ad.meet(others, 2)
	ad.do(Action{Kind: Crash, Node: lender})
	ad.startUnder(lender, 0)
	ad.meet(others, 4)
}

// shuffledNodes returns all nodes in random order, for assigning roles.
func (ad *adversary) shuffledNodes() []uint8 {
	names := slices.Collect(each(ad.everybody()))
	for i := len(names) - 1; i > 0; i-- {
		j := ad.rng.IntN(i + 1)
		names[i], names[j] = names[j], names[i]
	}
	return names
}

// meet runs gossip rounds among the given nodes only.
func (ad *adversary) meet(who uint64, times int) {
	links := ad.up
	for i := range ad.w.nodes {
		ad.up[i] = 0
		if who>>i&1 == 1 {
			ad.up[i] = who
		}
	}
	for range times {
		ad.w.step++
		ad.round(who)
		for n := range each(who) {
			ad.do(Action{Kind: Control, Node: n})
		}
	}
	ad.up = links
}

// sendRow makes node from publish a gossip row, and delivers the row and its config epoch to node
// to.
func (ad *adversary) sendRow(from, to uint8) int32 {
	ad.do(Action{Kind: Publish, Node: from})
	row := ad.w.nextID
	ad.do(Action{Kind: Deliver, Node: to, Ref: row, Arg: OwnBody, Then: thenControl | thenInstall})
	return row
}

// meetForATerm lets a loan term pass while the given nodes gossip among themselves.
func (ad *adversary) meetForATerm(who uint64) {
	for range 12 {
		ad.do(Action{Kind: Pass, Arg: 300_000_000 + ad.rng.Int64N(200_000_000)})
		ad.meet(who, 1)
	}
}

// staleAck scripts this sequence. Node x acknowledges m's edit, loses its state, and restarts under
// the previous epoch. A majority that has not received the edit confirms the restart, and old rows
// let x activate the old epoch. Then the edit spreads, while m still holds x's stale
// acknowledgement.
func staleAck(ad *adversary) {
	s := ad.shuffledNodes()
	m := s[0]
	x := s[1]
	rest := ad.everybody() &^ (1<<s[0] | 1<<s[1])
	ad.meet(ad.everybody(), 3)
	old := ad.sendRow(m, x) // m's last row under the first epoch
	ad.do(Action{Kind: Edit, Node: m, Arg: int64(ad.rng.Uint64() >> 1)})
	for range 2 {
		ad.sendRow(m, x)
		ad.sendRow(x, m)
	}
	ad.do(Action{Kind: Crash, Node: x})
	ad.do(Action{Kind: Lose, Node: x})
	ad.startUnder(x, 0)
	ad.meetForATerm(rest | 1<<x)
	ad.do(Action{Kind: Deliver, Node: x, Ref: old, Arg: NoBody, Then: thenControl | thenInstall})
	ad.meet(rest|1<<x, 2)
	for range 3 {
		for n := range each(rest) {
			ad.sendRow(m, n)
			ad.sendRow(n, m)
		}
	}
}

// hideRestart restarts a node a with b as the only peer that sees the restart, and then kills b. It
// returns one of the remaining nodes, and the set of them all.
func hideRestart(ad *adversary) (c uint8, rest uint64) {
	s := ad.shuffledNodes()
	a, b := s[0], s[1]
	rest = ad.everybody() &^ (1<<s[0] | 1<<s[1])
	ad.meet(ad.everybody(), 3)
	ad.do(Action{Kind: Crash, Node: a})
	ad.startUnder(a, 0)
	ad.meetForATerm(1<<a | 1<<b)
	ad.do(Action{Kind: Crash, Node: b})
	return s[2], rest
}

// chainedEdits restarts a node so that only one peer sees the restart, and kills that peer. Two
// consecutive edits then force out the peer and the restarted node's previous incarnation. This
// tries to bypass the rule that fewer than half of the nodes may be forced out at once.
func chainedEdits(ad *adversary) {
	c, rest := hideRestart(ad)
	for range 2 {
		ad.do(Action{Kind: Edit, Node: c, Ref: ForceOut | DropForced | OnTop, Arg: int64(ad.rng.Uint64() >> 1)})
		ad.meet(rest, 1)
	}
	ad.meetForATerm(rest)
}

// loneWitness restarts a node so that only one peer sees the restart, and kills that peer. A single
// edit then forces out both the peer and the restarted node's previous incarnation.
func loneWitness(ad *adversary) {
	c, rest := hideRestart(ad)
	ad.do(Action{Kind: Edit, Node: c, Ref: ForceOut | DropForced, Arg: int64(ad.rng.Uint64() >> 1)})
	ad.meet(rest, 1)
	ad.meetForATerm(rest)
}

// soleMember scripts this sequence. An edit makes node a the only member. Node a activates the
// edit, and crashes before its peers see the activation. A second edit forces a out. Then a
// restarts, and as the sole member it needs no confirmation from a peer.
func soleMember(ad *adversary) {
	s := ad.shuffledNodes()
	a := s[0]
	b := s[1]
	c := s[2]
	ad.meet(ad.everybody(), 2)
	ad.do(Action{Kind: Edit, Node: b, Ref: Roster, Arg: removal(ad, 1<<b|1<<c)})
	ad.sendRow(b, c)
	ad.sendRow(c, a)
	ad.sendRow(b, a)
	ad.do(Action{Kind: Crash, Node: a})
	ad.do(Action{Kind: Edit, Node: c, Ref: ForceOut | DropForced | OnTop, Arg: int64(ad.rng.Uint64() >> 1)})
	ad.meetForATerm(1<<b | 1<<c)
	ad.startUnder(a, 0)
	ad.meetForATerm(1 << s[0])
}

// removal searches for a random seed (Action.Arg) with which a roster edit removes exactly the
// nodes in the set who. If it finds none, it returns an arbitrary seed.
func removal(ad *adversary, who uint64) (detail int64) {
	for range 256 {
		detail = int64(ad.rng.Uint64() >> 1)
		rng := sim.NewRand(uint64(detail))
		toggled := uint64(0)
		for range 1 + rng.IntN(2)*rng.IntN(2) {
			toggled ^= 1 << rng.IntN(ad.w.nodes)
		}
		if toggled == who {
			break
		}
	}
	return detail
}
