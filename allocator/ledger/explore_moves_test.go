package ledger

import (
	"fmt"

	"github.com/subak-io/subak/allocator"
)

// kind is the type of a move. Counterexamples print these names.
type kind uint8

const (
	tick    kind = iota // real time advances by one step
	publish             // node runs Control and Settle, publishes, lowers its data plane, saves and sends
	replace             // like publish, but a full queue drops its newest row instead of its oldest
	settle              // node runs Control and Settle without publishing
	// Node "to" receives a row from "node": it adopts the row's epoch, merges the row, runs Control
	// and updates its rate limiters.
	hear
	hearRaw   // like hear, but the receiver pauses before it runs Control
	hearCopy  // like hear, but with the copy of the row that is made for that one receiver
	hearTrial // like hear, but the receiver only registers the row's epoch and does not adopt it
	learn     // node receives an epoch without a row
	crash     // node's process dies
	reboot    // node restarts, under its stored epoch or any epoch that exists
	operate   // an operator edits the configuration at node
	leave     // node begins a planned stop; used only in a world's initial moves
)

// move is one transition of the model checker, such as a publication, a delivery or a crash.
type move struct {
	kind     kind
	node, to NodeID
	arg      uint8 // index of a demand, a queued row, an epoch or an edit
}

// newestMail is the queue position that selects the newest in-flight row.
const newestMail = 255

// moves appends every move that may be possible in s. applyMove rejects the impossible ones.
func (w *smallWorld) moves(s *worldState, dst []move) []move {
	dst = append(dst, move{kind: tick})
	for i := range NodeID(w.nodes) {
		dst = w.movesOf(s, i, dst)
	}
	for k := range w.edits {
		if s.edited>>k&1 == 0 {
			dst = append(dst, move{kind: operate, node: w.edits[k].by, arg: uint8(k)})
		}
	}
	return dst
}

func (w *smallWorld) movesOf(s *worldState, i NodeID, dst []move) []move {
	p := s.actors[i]
	if p == nil {
		for e := range w.epochs {
			if w.epochExists(s, e) && (s.disk[i] == nil || e == 0) {
				dst = append(dst, move{kind: reboot, node: i, arg: uint8(e)})
			}
		}
		return dst
	}
	full := false
	for j := range w.nodes {
		full = full || w.mail > 1 && s.mail[i][j][w.mail-1] != nil
		for k, r := range s.mail[j][i] {
			if r == nil {
				continue
			}
			dst = append(dst, move{hear, NodeID(j), i, uint8(k)})
			if w.pauses {
				dst = append(dst, move{hearRaw, NodeID(j), i, uint8(k)})
			}
			if w.copies {
				dst = append(dst, move{hearCopy, NodeID(j), i, uint8(k)})
			}
			if w.trials && p.l.Epoch().ID.Less(r.Epoch) {
				dst = append(dst, move{hearTrial, NodeID(j), i, uint8(k)})
			}
		}
	}
	for d := range w.wants[i] {
		dst = append(dst, move{kind: publish, node: i, arg: uint8(d)})
		if full {
			dst = append(dst, move{kind: replace, node: i, arg: uint8(d)})
		}
		if w.pauses {
			dst = append(dst, move{kind: settle, node: i, arg: uint8(d)})
		}
	}
	for e := range w.epochs {
		if w.epochExists(s, e) && p.l.Epoch().ID.Less(w.epochs[e].ID) {
			dst = append(dst, move{kind: learn, node: i, arg: uint8(e)})
		}
	}
	if s.crashes > 0 && w.mayCrash(s, p) {
		dst = append(dst, move{kind: crash, node: i})
	}
	return dst
}

// epochExists reports whether epoch e has been created yet.
func (w *smallWorld) epochExists(s *worldState, e int) bool {
	if e == 0 {
		return true
	}
	for k, x := range w.edits {
		if x.epoch == e {
			return s.edited>>k&1 == 1
		}
	}
	return false
}

// mayCrash reports whether p may crash without violating the protocol's fault assumption. The
// assumption is that every membership roster in force has another member that either has its
// persisted state or has been confirmed by peers (proved) since it lost that state.
func (w *smallWorld) mayCrash(s *worldState, p *actor) bool {
	rosters := []*Epoch{p.l.Epoch(), w.epochs[s.greatest]}
	if k := w.index(p.l.Active()); k != 255 {
		rosters = append(rosters, w.epochs[k])
	}
	for _, e := range rosters {
		ok := false
		for _, m := range e.Roster {
			d, q := s.disk[m.ID], s.actors[m.ID]
			ok = ok || d != nil && !d.Recovering || q != nil && q != p && q.l.incarnation.Proved() && !q.l.incarnation.Superseded()
		}
		if !ok {
			return false
		}
	}
	return true
}

// applyMove applies m to a copy of s. possible is false if m cannot happen in s. broken names an
// invariant that the move itself violated. The cache, known, may be nil.
func (w *smallWorld) applyMove(s *worldState, m move, known *moveCache) (n worldState, possible bool, broken string) {
	n = *s
	switch m.kind {
	case tick:
		n.t++
		return n, true, ""
	case crash:
		n.continuable[m.node] = w.quickRestarts && s.actors[m.node].l.Continuable()
		n.actors[m.node] = nil
		n.crashes--
		return n, true, ""
	case reboot:
		w.begin(&n, m.node, w.epochs[m.arg], false)
		w.dropDeadMail(&n)
		return n, true, ""
	}
	who := m.node
	if m.kind >= hear && m.kind <= hearTrial {
		who = m.to
	}
	if s.actors[who] == nil {
		return n, false, ""
	}
	possible, broken = w.turn(&n, who, m, known)
	if possible {
		w.dropDeadMail(&n)
	}
	return n, possible, broken
}

// turn applies move m to the process of the node given by who, and takes the result from the cache
// if possible.
func (w *smallWorld) turn(n *worldState, who NodeID, m move, known *moveCache) (possible bool, broken string) {
	before := n.actors[who]
	q := cacheKey{before, n.t, m, nil}
	if m.kind >= hear && m.kind <= hearTrial {
		q.row = n.deliveredRow(m)
		q.m.arg = 0
	}
	if r, ok := known.lookup(q); ok {
		r.apply(w, n, who, m)
		return r.possible, ""
	}
	disk, lives := n.disk[who], n.incarnations[who]
	p := before.clone()
	n.actors[who] = p
	possible = w.act(n, p, m)
	if p.l.Active() != before.l.Active() && possible {
		return true, w.activated(n, p)
	}
	if m.kind != operate && n.incarnations[who] == lives {
		r := cachedResult{possible: possible, p: p}
		if n.disk[who] != disk {
			r.disk = n.disk[who]
		}
		if m.kind == publish || m.kind == replace {
			r.sent = p.l.last
		}
		known.store(q, r)
	}
	return possible, ""
}

// act applies move m to process p.
func (w *smallWorld) act(n *worldState, p *actor, m move) bool {
	now := w.clock(int(p.l.cfg.Self), n.t)
	switch m.kind {
	case publish, replace, settle:
		if p.l.incarnation.Superseded() {
			return false
		}
		w.settlePass(p, now, w.wants[m.node][m.arg])
		if m.kind == settle {
			w.install(n, p, now)
			return true
		}
		r := p.l.Publish(now, 0)
		if r.Seq > maxPathSeq {
			panic("the path is too long for the explorer's sequence numbers")
		}
		w.install(n, p, now)
		w.persist(n, p)
		w.send(n, r, m.kind == replace)
		return true
	case hear, hearRaw, hearCopy, hearTrial:
		return w.receive(n, p, now, n.deliveredRow(m), m.kind)
	case learn:
		if p.l.Adopt(now, w.epochs[m.arg]) != nil {
			return false
		}
		w.pass(n, p, now)
		return true
	case leave:
		p.l.Leave()
		return true
	case operate:
		return w.operate(n, p, now, int(m.arg))
	}
	panic(fmt.Sprintf("unknown kind of move %d", m.kind))
}

// deliveredRow returns the row that m delivers, or nil.
func (s *worldState) deliveredRow(m move) *Row {
	box := &s.mail[m.node][m.to]
	if m.arg != newestMail {
		return box[m.arg]
	}
	for k := mailKept - 1; k > 0; k-- {
		if box[k] != nil {
			return box[k]
		}
	}
	return box[0]
}

// copyFor is the copy of r that is made for one peer.
func copyFor(r *Row, to NodeID) *Row {
	c := *r
	c.Heard, c.Only = nil, &Entry{to, r.heardOf(to)}
	return &c
}

// settlePass runs the steps that precede publishing: Control, SetDemand and Settle.
func (w *smallWorld) settlePass(p *actor, now int64, want allocator.Rate) {
	p.l.Control(now)
	p.l.SetDemand(0, []allocator.Rate{want})
	var v View
	p.l.View(now, 0, &v)
	p.l.Settle(now, 0, targets(&v))
}

// receive delivers a row, with the body of its epoch.
func (w *smallWorld) receive(n *worldState, p *actor, now int64, r *Row, as kind) bool {
	if r == nil {
		return false
	}
	e := w.epochs[w.index(r.Epoch)]
	if as == hearTrial {
		_ = p.l.Learn(e)
	} else {
		_ = p.l.Adopt(now, e)
	}
	if as == hearCopy {
		r = copyFor(r, p.l.cfg.Self)
	}
	got, pass := p.l.Merge(now, r), as != hearRaw
	if got == OwnNameHigher {
		n.incarnations[p.l.cfg.Self]++
		if err := p.l.Restart(now, uint64(n.incarnations[p.l.cfg.Self])); err != nil {
			panic(err)
		}
		w.persist(n, p)
		pass = true
	}
	if pass {
		w.pass(n, p, now)
	}
	return true
}

// operate applies configuration edit k if a real node would allow it. An edit that declares
// incarnations dead is applied only if those incarnations have really ended or handed over.
func (w *smallWorld) operate(n *worldState, p *actor, now int64, k int) bool {
	e := w.epochs[w.edits[k].epoch]
	onParent := p.l.MayEdit() && p.l.Epoch().ID == e.Parent
	amends := w.amends && p.l.Usable() && p.l.Active() == e.Parent
	if !onParent && !amends || len(e.Forced) > 0 && !p.l.MayForce() {
		return false
	}
	for id, inc := range e.Forced {
		if _, entirely := p.l.HasLeft(id); entirely && p.l.HighestOf(id) == inc {
			continue
		}
		if q := n.actors[id]; q != nil && q.l.Incarnation() <= inc || uint64(n.incarnations[id]) < inc {
			return false
		}
		if uint64(n.continued[id]) <= inc {
			if n.actors[id] != nil {
				return false // the node has not stayed stopped
			}
			n.continuable[id] = false
		}
	}
	n.edited |= 1 << k
	if p.l.Adopt(now, e) != nil {
		return false
	}
	w.pass(n, p, now)
	w.persist(n, p)
	return true
}

// pass runs Control and updates the data plane.
func (w *smallWorld) pass(n *worldState, p *actor, now int64) {
	p.l.Control(now)
	w.install(n, p, now)
}

// install updates the data plane from the ledger. An epoch counts as activated once the activating
// node enforces it and has saved it.
func (w *smallWorld) install(n *worldState, p *actor, now int64) {
	p.plane = p.l.Steps(now, 0, nil)
	if k := w.index(p.l.Active()); k != 255 && w.epochs[n.greatest].ID.Less(p.l.Active()) {
		w.persist(n, p)
		n.greatest = k
	}
}

func (w *smallWorld) persist(n *worldState, p *actor) {
	if i := p.l.cfg.Self; w.disks[i] && p.written != p.l.StoredVersion() {
		s := p.l.Stored()
		n.disk[i], p.written = &s, p.l.StoredVersion()
		p.l.Saved()
	}
}

// begin starts a process for node i, from its persisted state if it has one and otherwise under
// epoch e.
func (w *smallWorld) begin(n *worldState, i NodeID, e *Epoch, first bool) {
	cfg := w.config(i)
	cfg.Bootstrap = first
	if d := n.disk[i]; d != nil {
		cfg.Stored, e = d, w.epochs[w.index(d.Epoch)]
	}
	n.incarnations[i]++
	cfg.Inc = uint64(n.incarnations[i])
	cfg.QuickRestart = n.continuable[i]
	n.continuable[i] = false
	if !cfg.QuickRestart {
		n.continued[i] = n.incarnations[i]
	}
	if cfg.Inc >= maxIncarnations {
		panic("more incarnations than the explorer's masks hold")
	}
	now := w.clock(int(i), n.t)
	l, err := New(cfg, e, now)
	if err != nil {
		panic(err)
	}
	p := &actor{l: l}
	n.actors[i] = p
	if first {
		w.persist(n, p)
	}
	w.install(n, p, now)
}

// root returns the initial state of the search: the members of the first epoch are bootstrapped,
// the other nodes start without persisted state, and the world's initial moves are applied.
func (w *smallWorld) root() worldState {
	s := worldState{crashes: w.crashes}
	for i := range NodeID(w.nodes) {
		w.begin(&s, i, w.epochs[0], w.epochs[0].Position(i) >= 0)
	}
	for _, m := range w.start {
		n, possible, broken := w.applyMove(&s, m, nil)
		if broken != "" || !possible {
			panic(fmt.Sprintf("world %s: opening move %v: possible %v, %s", w.name, m, possible, broken))
		}
		s = n
	}
	return s
}
