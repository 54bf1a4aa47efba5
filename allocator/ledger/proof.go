package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrIncarnation says that Restart was given an incarnation that is not above
// every one known of this node's name.
var ErrIncarnation = errors.New("incarnation is not above the highest known")

// bootstrap starts the first life of a node in a new cluster: the operator has stated
// that no memory is missing and nothing is lent.
func (l *Ledger) bootstrap() {
	l.proved, l.acked = true, true
	l.activate()
}

// resume starts a life with the former one's memory. Its ceilings count once the
// quarantine is over and the node is proved.
//
// The ceilings are dropped if the former life had not activated its epoch
// (rule "no-carry-over"). The witnesses may have acknowledged a lower sibling epoch that
// forces the former life out, and their old rows could still activate it. That cannot
// happen if the parent has one or two members, since neither can be forced out.
func (l *Ledger) resume(s *Stored, now int64) {
	d := l.cfg.Directory
	clear(l.wait)
	for _, name := range s.Wait {
		l.wait.add(d.Intern(name))
	}
	for _, name := range s.LentTo {
		id := d.Intern(name)
		l.lent.add(id)
		l.formerLent = append(l.formerLent, id)
	}
	l.grow()
	for _, f := range s.Floors {
		id := d.Intern(f.Node)
		l.grow()
		l.peers[id].floor = f.Incarnation
	}
	//mutant:no-carry-over/stored set true
	carried := s.Active == s.Epoch || l.parent.has(l.cfg.Self) && l.parent.count() <= 2
	for _, c := range s.Ceilings {
		if b := l.bookNamed(c.Budget); b != nil && carried {
			b.ceiling = min(c.Ceiling, l.base(b))
		}
	}
	l.act, l.strayed, l.replaceable = s.Active, s.Strayed, s.Replaceable
	l.recovering = s.Recovering
	//mutant:quarantine/own-term drop
	l.quarTerm = s.Term
	l.beginQuarantine(now)
	l.resumeVotes(s.Votes, now)
	if l.aloneConcerned() {
		l.confirm(Heard{Inc: s.Incarnation}) // there is nobody to ask
	}
}

// Restart begins a new life in the same process after Merge returned [OwnNameHigher]. inc
// must be above HighestOwn. The new life keeps the epoch but counts as having no memory:
// it is in quarantine, and gets its base back only by activation.
func (l *Ledger) Restart(now int64, inc uint64) error {
	if inc <= l.ownHigh || inc > MaxIncarnation {
		return fmt.Errorf("restart as %d over %d: %w", inc, l.ownHigh, ErrIncarnation)
	}
	l.inc, l.seq, l.ownHigh = inc, 0, inc
	l.cfg.Stored = nil
	l.superseded, l.acked, l.proved, l.recovering = false, false, false, true
	l.act, l.strayed = EpochID{}, true
	l.log, l.last = publishLog{}, nil
	for i := range l.peers { // keep only which lives have ended
		l.peers[i] = peer{floor: l.peers[i].floor}
	}
	l.books = l.books[:l.listed]
	for _, b := range l.books {
		fresh := newBook(b.name, len(b.demand), len(l.peers))
		fresh.index, fresh.grain = b.index, b.grain
		copy(fresh.demand, b.demand)
		*b = *fresh
	}
	for _, y := range l.layouts {
		l.bind(y)
	}
	l.adoptedAt = now
	l.formerLent, l.shortcut = nil, false
	l.beginQuarantine(now)
	l.startVotes(now)
	l.changed()
	return nil
}

// beginQuarantine starts the wait for a former life's loans (rule "quarantine").
func (l *Ledger) beginQuarantine(now int64) {
	//mutant:quarantine set false
	l.quarantine = true
	l.startedAt = now
	l.quarTerm = max(l.quarTerm, l.cfg.Term)
}

// lengthenQuarantine allows for a former life that lent for a longer term: no
// borrower uses a loan for longer than its own term, which its rows carry.
func (l *Ledger) lengthenQuarantine(term time.Duration) {
	if l.quarantine {
		//mutant:quarantine/own-term drop
		l.quarTerm = max(l.quarTerm, term)
	}
}

func (l *Ledger) quarantineEnd() int64 { return l.startedAt + l.leaseWait(l.quarTerm) }

// tryEndQuarantine ends it when the former life's loans have expired, or when every
// borrower named on disk has dropped them (rule "short-quarantine").
func (l *Ledger) tryEndQuarantine(now int64) {
	if !l.quarantine || l.cannotSave || now < l.quarantineEnd() && !l.formerLoansDropped() {
		return
	}
	l.quarantine = false
	l.formerLent, l.shortcut = nil, false
	l.changed()
}

func (l *Ledger) formerLoansDropped() bool {
	return l.shortcut && !slices.ContainsFunc(l.formerLent, l.mayUseFormerLoan)
}

// mayUseFormerLoan reports whether k has yet to show that it merged a row of this life.
func (l *Ledger) mayUseFormerLoan(k NodeID) bool {
	var h Heard
	if p := &l.peers[k]; p.row != nil && p.row.Inc >= p.floor {
		h = p.row.heardOf(l.cfg.Self)
	}
	//mutant:short-quarantine set # && $0.Epoch().Position($1) >= 0
	return h.Inc != l.inc || h.Seq == 0
}

// tryProve proves this node once enough witnesses under the current epoch know this life
// (rule "proof"). Any later epoch needs a witness's acknowledgement, which then reports
// this life. The node also learns from its witnesses which lives have ended.
func (l *Ledger) tryProve(now int64) {
	if l.proved || l.cannotSave {
		return
	}
	witnesses := l.withoutReplaced(l.witnessesHere())
	if alone := l.aloneInPair(now) && l.formerRosterKnows(witnesses); !alone && !l.enoughWitnesses(witnesses) {
		return
	}
	for k := range witnesses {
		if !witnesses[k] {
			continue
		}
		for x, h := range l.peers[k].full.Heard {
			if NodeID(x) != l.cfg.Self {
				l.raiseFloor(NodeID(x), h.Inc)
			}
		}
	}
	l.proved, l.recovering, l.memoryOld = true, false, false
	l.changed()
}

// witnessesHere are the members of the current epoch and of its parent that vouch.
func (l *Ledger) witnessesHere() (w nodeSet) {
	for k := range l.peers {
		id := NodeID(k)
		//mutant:witness-quorum/outsider set true at 2
		if id != l.cfg.Self && (l.position[id] >= 0 || l.parent.has(id)) && l.witnesses(id) {
			w.add(id)
		}
	}
	return w
}

// witnesses reports whether k vouches for this life. Its newest row may be a copy for one
// peer, which omits the other lives, so its newest whole row must vouch too.
func (l *Ledger) witnesses(k NodeID) bool {
	return l.vouches(l.peers[k].row) && l.vouches(l.peers[k].full)
}

func (l *Ledger) vouches(r *Row) bool {
	//mutant:witness-remembers set true at 2
	return l.knowsThisLife(r) && !r.Recovering
}

// knowsThisLife reports whether r is under the current epoch and has heard of this life.
func (l *Ledger) knowsThisLife(r *Row) bool {
	return r != nil && r.Epoch == l.cur.ID && r.heardOf(l.cfg.Self).Inc == l.inc
}

// enoughWitnesses is rule "witness-quorum". It requires a quorum of the epoch's members,
// who must acknowledge any child, and of the parent's, who must acknowledge any sibling.
// The first is enough once the epoch is active somewhere: all concerned are then past its
// lower siblings, and carry its roster into the wait sets of higher ones.
func (l *Ledger) enoughWitnesses(witnesses nodeSet) bool {
	//mutant:former-roster set false at 2
	if !l.quorumOf(l.roster(), witnesses) || !l.formerRosterKnows(witnesses) {
		return false
	}
	for k := range witnesses {
		if witnesses[k] && l.showsActive(l.peers[k].full) {
			return true
		}
	}
	return l.act == l.cur.ID || l.quorumOf(l.parent, witnesses)
}

// showsActive reports whether a row under the current epoch shows that its publisher has
// activated it: its wait set omits a node that the epoch removes.
func (l *Ledger) showsActive(r *Row) bool {
	for k := range l.parent {
		if l.parent[k] && l.position[k] < 0 && len(r.Extra) > 0 && !slices.Contains(r.Extra, NodeID(k)) {
			return true
		}
	}
	return false
}

// quorumOf reports whether enough members of a roster are among the witnesses. All the
// other members are always enough.
//
// A node with memory and its witnesses must together be half of the roster, because a
// forced removal covers fewer than half. Otherwise one could cover the former life and
// every witness, and no remaining node would know of this life. A node outside the roster
// does not count itself.
//
// A node without memory needs a strict majority. If it had been a witness itself, that
// majority contains the node it vouched for or another of that node's witnesses.
//
// A node with memory needs no witness if it is the only member, or one of two under an
// inactive epoch: no change could have been made without it. A node without memory is
// never proved alone, because it may have forgotten a larger roster.
func (l *Ledger) quorumOf(roster, witnesses nodeSet) bool {
	total := roster.count()
	others := total
	if roster.has(l.cfg.Self) {
		others--
	}
	switch {
	case others == 0:
		return !l.recovering
	case !l.recovering && others < total && total <= 2 && l.act != l.cur.ID:
		return true
	}
	have := 0
	for k := range witnesses {
		//mutant:witness-quorum/outsider set true at 2
		if witnesses[k] && roster.has(NodeID(k)) {
			have++
		}
	}
	//mutant:witness-quorum set 1 at 2
	return have >= min(l.quorum(total, others), others)
}

func (l *Ledger) quorum(roster, others int) int {
	if l.recovering {
		//mutant:witness-remembers/none-needed set 0
		return roster/2 + 1
	}
	//mutant:proof set 0
	return max(1, others-roster/2)
}

// aloneConcerned reports that nobody else takes part in the current epoch.
func (l *Ledger) aloneConcerned() bool {
	for k, in := range l.closure() {
		if in && NodeID(k) != l.cfg.Self {
			return false
		}
	}
	return true
}

// Control takes the steps that time and merged rows allow: proof, end of quarantine,
// acknowledgement, activation. Call it after merging and at [Ledger.NextEvent]. Only
// Control raises the usable ceiling.
func (l *Ledger) Control(now int64) {
	if l.superseded {
		return
	}
	l.tryProve(now)
	l.tryEndQuarantine(now)
	l.controlTakeover(now)
	l.tryAck(now)
	l.tryActivate(now)
	l.tryDropFormerRoster()
}
