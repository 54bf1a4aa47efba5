package membership

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Each gossip row lists the newest row that its publisher has received from every node, so removal
// needs no separate vote. If a member's rows list the same row of a silent node for longer than a
// lease lasts, all leases that this member granted have expired. If that holds for a majority at
// the same time, the silent incarnation has ended, even if its rows arrive later.
//
// A node's last rows often reach only a few members, and are passed on to the others seconds later. A
// lease is measured from when its row was sent. So such a row does not restart the wait, which
// continues from when this node first saw that any member had the row.

// suspectTicks is how long a node may be silent before evidence is collected. The delay only saves work. It
// adds to the time of a removal, and so limits how fast a cluster can lose machines.
const suspectTicks = 2

// silence collects the evidence that an unreachable node's membership lease has expired. It applies
// to one incarnation of that node.
type silence struct {
	incarnation uint64
	own         *ledger.Row // the silent node's newest row at this node
	since       int64       // a time by which own had been sent, and incarnation was known
	reports     map[ledger.NodeID]report
}

// report records which row of the unreachable node is the newest that one member has received, and
// a time by which that row had been sent. It applies to one incarnation of the member.
type report struct {
	incarnation uint64
	heard       ledger.Heard
	since       int64
}

// sentBy returns the earliest time by which the silent node is known to have sent the row with the given
// sequence number, or now if the evidence has no such row or later one.
func (s *silence) sentBy(now int64, seq uint64) int64 {
	at := now
	if s.own != nil && s.own.Inc == s.incarnation && s.own.Seq >= seq {
		at = s.since
	}
	for _, r := range s.reports {
		//mutant:silence-proved/late-row set true at 2
		if r.heard.Inc == s.incarnation && r.heard.Seq >= seq {
			at = min(at, r.since)
		}
	}
	return at
}

// continues reports whether the evidence stays valid now that row is the silent node's newest row at
// this node, and if so records the row.
func (s *silence) continues(now int64, incarnation uint64, row *ledger.Row) bool {
	switch {
	case s.incarnation != incarnation:
		return false
	case s.own == row:
		return true
	case s.own == nil || row == nil || s.own.Inc != incarnation || row.Inc != incarnation:
		return false
	}
	sent := s.sentBy(now, row.Seq)
	s.own, s.since = row, max(s.since, sent)
	return sent < now
}

// Ignores reports whether a gossip row should be treated as lost, because its sender's membership
// lease has expired and the sender does not receive this node's rows. A node that can send but not
// receive would otherwise never be removed, and would block every config change. A node whose own
// start is unconfirmed ignores no rows, so that nodes with expired leases can find each other.
//
// It also ignores an impaired member that is due for removal, until a row says that it has recovered.
func (m *Manager) Ignores(row *ledger.Row) bool {
	if !m.node.Epoch.Auto || row.Node == m.node.ID {
		return false
	}
	if m.impaired[row.Node].ignores(row) {
		return true
	}
	if n, _ := parseState(row.Tagged.Part(ledger.TagMembership)); !n.has(fenced) {
		return false
	}
	_, hears := m.node.Ledger.EchoOf(row)
	return !hears && m.node.Ledger.Standing().Proved && !m.outliving()
}

// mayDeclare reports whether this node may declare others dead, which requires that it knows every
// roster that may be in force.
func (m *Manager) mayDeclare() bool { return m.node.Ledger.MayForce() && !m.base.Less(m.first) }

// dead updates the evidence, and returns by node name the incarnations that have provably ended but
// are not yet declared dead.
func (m *Manager) dead(now int64) map[string]uint64 {
	led, before := m.node.Ledger, m.silent
	m.silent = map[ledger.NodeID]*silence{}
	dead := map[string]uint64{}
	for _, id := range led.Concerned() {
		if id == m.node.ID {
			continue
		}
		if led.Active() == m.node.Epoch.ID && m.node.Epoch.Position(id) < 0 {
			continue // the node has already left the roster, and only an outdated peer still lists it
		}
		incarnation, s := max(led.HighestOf(id), 1), before[id]
		if m.node.Epoch.Forced[id] >= incarnation {
			continue
		}
		if s == nil || !s.continues(now, incarnation, led.PeerRow(id)) {
			if age := led.Age(now, id); age >= 0 && age < min(int64(m.node.Live)/2, suspectTicks*int64(m.node.Tick)) {
				continue
			}
			s = &silence{incarnation, led.PeerRow(id), now, map[ledger.NodeID]report{}}
		}
		m.silent[id] = s
		m.gather(now, id, s)
		if m.ended(now, s) {
			dead[m.node.Dir.Name(id)] = incarnation
		}
	}
	return dead
}

// missesMember reports whether this node reaches a majority, but has received nothing from some
// member for the duration of a lease.
func (m *Manager) missesMember(now int64) bool {
	limit := int64(m.changes.Document().Auto.RemoveAfter)
	for _, s := range m.silent {
		if limit > 0 && now-s.since >= limit {
			return m.reachesMajority(now)
		}
	}
	return false
}

func (m *Manager) reachesMajority(now int64) bool {
	return m.majority(func(id ledger.NodeID) bool { return m.node.Ledger.Live(now, id) })
}

func (m *Manager) gather(now int64, silent ledger.NodeID, s *silence) {
	for _, r := range m.rosters {
		for _, id := range r.members {
			row := m.node.Ledger.WholeRow(id)
			if row == nil || id == silent {
				continue
			}
			var heard ledger.Heard
			if int(silent) < len(row.Heard) {
				heard = row.Heard[silent]
			}
			//mutant:silence-proved set false at 2
			if was := s.reports[id]; was.incarnation != row.Inc || was.heard != heard {
				since := now // an earlier incarnation of the member may have acknowledged any row
				if was.incarnation == row.Inc && was.heard.Inc == s.incarnation && heard.Inc == s.incarnation && heard.Seq > was.heard.Seq {
					since = max(was.since, s.sentBy(now, heard.Seq))
				}
				s.reports[id] = report{row.Inc, heard, since}
			}
		}
	}
}

// ended reports whether there was a time at which the silent incarnation provably had no lease
// (rules "silence-proved" and "silence-majority").
func (m *Manager) ended(now int64, s *silence) bool {
	longest := m.longestRemoveAfter()
	if longest == 0 {
		return false
	}
	//mutant:silence-proved/early set # / 2
	wait := int64(longest+m.cfg.Guard) + (int64(longest)/1_000_000+1)*m.cfg.EpsPPM // rule "drift-margin"
	left := s.since + wait - now
	if left < int64(m.node.Live)/2 && left > -int64(m.node.Live) {
		m.node.Urgent = true // the proof needs a round trip with each member, which takes seconds between idle nodes
	}
	if left > 0 {
		return false
	}

	// For each member, find a time at which it had still received nothing new from the silent node.
	// If the member's row acknowledges a row of this node, the send time of the acknowledged row is
	// such a time.
	instant, from := now, map[ledger.NodeID]int64{m.node.ID: s.since + wait}
	if s.own == nil || s.own.Inc != s.incarnation || s.own.Epoch.Less(m.base) {
		from[m.node.ID] = max(s.since, m.baseAt) + wait // the silent node may hold a lease from an earlier roster
	}
	for id, r := range s.reports {
		row := m.node.Ledger.WholeRow(id)
		if row == nil || row.Epoch != m.node.Epoch.ID { // a row under another epoch may omit the silent node
			continue
		}
		if sent, ok := m.node.Ledger.EchoOf(row); ok && sent >= r.since+wait {
			instant = min(instant, sent)
			from[id] = r.since + wait
		}
	}
	counts := func(id ledger.NodeID) bool {
		at, ok := from[id]
		return ok && at <= instant
	}
	//mutant:silence-majority set true at 2
	return counts(m.node.ID) && m.majority(counts)
}

// longestRemoveAfter returns the longest remove_after of the rosters, or 0 if one of them allows no removal.
func (m *Manager) longestRemoveAfter() (longest time.Duration) {
	for _, r := range m.rosters {
		if r.removeAfter == 0 {
			return 0
		}
		longest = max(longest, r.removeAfter)
	}
	return longest
}

// majority reports whether the predicate counts is true for more than half of the members of each
// roster (rule "every-roster").
func (m *Manager) majority(counts func(ledger.NodeID) bool) bool {
	//mutant:every-roster set #[:1]
	for _, r := range m.rosters {
		n := 0
		for _, id := range r.members {
			if counts(id) {
				n++
			}
		}
		//mutant:silence-majority/half set #1 < #2
		if 2*n <= len(r.members) {
			return false
		}
	}
	return true
}
