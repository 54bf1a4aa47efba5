package ledger

import "slices"

// withTakeover turns takeover on in all config epochs that the world has so far. ppm is the part of
// each base that may be taken over, in parts per million.
func (w *smallWorld) withTakeover(ppm int64) {
	for _, e := range w.epochs {
		e.Budgets[0].Takeover, e.Budgets[0].SoftPPM = true, ppm
	}
}

// withoutC appends initial moves in which time passes and only a and b exchange rows.
func (w *smallWorld) withoutC(steps int) {
	for range steps {
		w.start = append(w.start, move{kind: tick})
		for _, from := range []NodeID{a, b, a} {
			w.start = append(w.start, move{kind: publish, node: from}, move{hear, from, a + b - from, newestMail})
		}
	}
}

func votingTrio(name, shows string, ppm int64) *smallWorld {
	w := newSmallWorld(name, 3, shows)
	w.epoch(1, 1, -1, 1, 1, 1)
	w.withTakeover(ppm)
	w.disks = [maxNodes]bool{true, true, true}
	w.steady(a)
	w.meet(4, a)
	return w
}

func worldOfATie() *smallWorld {
	w := newSmallWorld("tie", 2, "two nodes with takeover; a has two votes, and takes b's soft part when it does not hear b")
	w.epoch(1, 1, -1, 1, 1)
	w.withTakeover(500_000)
	w.steady(a)
	w.meet(4, a)
	return w.depths(6, 24)
}

func worldOfVotes() *smallWorld {
	w := votingTrio("votes", "a and b have just taken over c's soft part; c may be heard again; one crash", 500_000)
	w.crashes = 1
	w.withoutC(3)
	return w.depths(4, 14)
}

func worldOfAHandover() *smallWorld {
	w := votingTrio("handover", "c has begun a planned stop with a loan out; one crash, after which it may return", 0)
	w.crashes = 1
	w.start = append(w.start, move{kind: leave, node: c}, move{kind: publish, node: c}, move{hear, c, a, newestMail}, move{kind: publish, node: a},
		move{hear, a, c, newestMail}, move{kind: publish, node: c})
	return w.depths(6, 14)
}

// withCStopped appends initial moves in which c hands over and stops.
func (w *smallWorld) withCStopped() {
	w.crashes++
	w.start = append(w.start, move{kind: leave, node: c})
	w.meet(3, a)
	w.start = append(w.start, move{kind: crash, node: c})
}

func worldOfMaintenance() *smallWorld {
	w := votingTrio("maintenance", "c has handed over and may return; an edit moves a's base to c; one more crash", 0)
	w.epoch(2, 7, 0, 0, 1, 2).Scales = true
	w.withTakeover(0)
	w.edit(a)
	w.crashes = 1
	w.withCStopped()
	return w.depths(4, 14)
}

func worldOfRetiring() *smallWorld {
	w := votingTrio("retiring", "c has handed over, and may return at once; a declares it dead, and lists it again", 0)
	w.epoch(2, 7, 0, 2, 1, -1).Forced = map[NodeID]uint64{c: 1}
	w.edit(a)
	w.epoch(3, 7, 0, 1, 1, 1)
	w.edit(a)
	w.withTakeover(0)
	w.amends, w.quickRestarts = true, true
	w.withCStopped()
	return w.depths(4, 14)
}

func worldOfAStuckChange() *smallWorld {
	w := votingTrio("stuck", "a and b use c's soft part; c changes the weights and turns takeover off; one quick restart", 500_000)
	w.epoch(2, 7, 0, 1, 1, 1).Roster[1].Weight = 2
	w.edit(c)
	w.quickRestarts = true
	w.crashes = 1
	w.withoutC(3)
	return w.depths(4, 14)
}

func worldOfNewVoters() *smallWorld {
	w := votingTrio("voters", "a and b use c's soft part, and an edit removes b, which leaves a and c with a tie", 500_000)
	w.epoch(2, 7, 0, 1, -1, 2).Roster[1].Weight = 2
	w.withTakeover(500_000)
	w.edit(a)
	w.withoutC(3)
	w.start = append(w.start, move{kind: operate, node: a})
	return w.depths(4, 14)
}

func worldOfALoweredLimit() *smallWorld {
	w := votingTrio("lowered", "a and b use c's soft part, and an edit lowers c's base; one crash before it is active", 500_000)
	w.epoch(2, 7, 0, 1, 1, 0)
	w.withTakeover(500_000)
	w.edit(a)
	w.crashes = 1
	w.withoutC(3)
	// The edit is a move of the search, because the whole budget is in use only before it.
	return w.depths(5, 15)
}

func (x *encoder) takeover(now int64, l *Ledger) {
	v, t := mirrorsOf(l).voter, mirrorsOf(l).tenure
	x.flag(v.nodes != nil)
	if v.nodes == nil {
		return
	}
	for _, is := range []bool{t.leaving, v.votesUnknown, t.returning, t.handedOver} {
		x.flag(is)
	}
	x.left(now, v.formerEnd)
	if l.AwaitsVotes() {
		x.age(now, l.chain.AdoptedAt(), 3*x.w.longest)
	}
	for _, r := range t.rosters {
		x.epoch(r.epoch.ID)
	}
	x.byte(255)
	for k := range t.nodes {
		c, n := &v.nodes[k], &t.nodes[k]
		x.age(now, c.echo, 2*x.w.longest)
		x.flag(c.gone)
		x.flag(c.left)
		x.byte(byte(len(n.goneVotes)), byte(len(n.leftVotes)))
		for _, end := range slices.Concat([]int64{c.goneFrom, c.aliveFrom, n.supports}, n.goneVotes, n.leftVotes) {
			x.left(now, end)
		}
	}
}

func (x *encoder) storedVotes(s *StoredVotes) {
	x.flag(s != nil)
	if s == nil {
		return
	}
	x.flag(s.Forgotten)
	x.flag(s.InForce)
	x.flag(s.Returning)
	for _, name := range slices.Concat(s.Gone, []string{"/"}, s.Left, []string{"/"}) {
		x.buf = append(x.buf, name...)
	}
}
