package allowance

import (
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/bucket"
)

// table is the state of one calendar window of one allowance.
type table struct {
	StoredTable
	id            uint64
	budget        *Budget // nil unless the window is open
	adoptedAmount int64   // the amount in the adopted epoch; see followAmount
	totals        totals

	purse     bucket.Purse
	issued    int64 // units spent, plus those that requests may spend now (the purse)
	inherited int64 // units counted as spent by earlier incarnations

	votes   map[uint64]vote // the latest report on this table from each node
	matched map[uint64]bool // the nodes whose table has at some time been equal to this one
	agreed  agreement       // as of the current step
	// synced is set once a majority has had the same table as this process. The table then includes
	// the units that this node reserved before it restarted.
	synced   bool
	claimed  bool // this incarnation has written a claim
	voted    bool // a peer has voted on this table since the last step
	withdraw bool // the claim must be lowered to Granted

	demandState
	handover
	correcting   bool // a correction made at this node has not reached a majority
	due, differs bool // a peer needs this table's digest (due), or the table's claims (differs)
	nextClaim    int  // index of the next claim to gossip; claims are sent in rotation
}

// vote is a peer's latest report on a table.
type vote struct {
	digest   uint64
	complete bool
	spent    int64 // for display
}

// agreement summarizes which members have the same table as this node.
type agreement struct {
	all      bool // all members of the roster in force
	majority bool // all members, or a majority whose tables are complete
	others   int  // number of agreeing members, excluding this node
}

func newTable(s StoredTable) *table {
	t := &table{StoredTable: s, id: s.key(), issued: s.Mark, inherited: s.Mark, votes: map[uint64]vote{}, matched: map[uint64]bool{}}
	t.counted, t.initialized = s.Mark, s.Granted > 0
	return t
}

func (t *table) spent() int64 { return min(max(t.issued-t.purse.Left(), 0), unitsMax) }

func (m *membership) digest(t *table) uint64 {
	if t.totals.digest != 0 && t.totals.digestRoster == m.roster {
		return t.totals.digest
	}
	var d xxhash.Digest
	d.ResetWithSeed(m.roster)
	var scratch [8 + 2*binary.MaxVarintLen64]byte
	for _, c := range t.Claims {
		_, _ = d.Write(c.append(scratch[:0]))
	}
	t.totals.digest, t.totals.digestRoster = d.Sum64(), m.roster
	return t.totals.digest
}

func (m *membership) countVotes(t *table) (a agreement) {
	digest := m.digest(t)
	same := 0
	complete := 0
	t.votes[m.self] = vote{digest, t.Complete, t.spent()}
	for node := range m.peers.members {
		if v, ok := t.votes[node]; ok && v.digest == digest && m.peers.staying[node] {
			t.matched[node] = true
			same++
			if v.complete {
				complete++
			}
			if node != m.self {
				a.others++
			}
		}
	}
	a.all = same == len(m.peers.members) && m.settled()
	a.majority = a.all || 2*complete > len(m.peers.members)
	return a
}

// settled reports whether the roster is in force and no roster change is pending.
func (m *membership) settled() bool { return m.sinceUnder == m.roster && m.adopted == nil }

// hasAllTables reports whether, for every member of the current roster, this table has at some time
// been equal to that member's table. It then contains all their claims. The members need not all
// agree at the same time, which busy nodes may never do.
func (m *membership) hasAllTables(t *table) bool {
	for node := range m.peers.members {
		if !t.matched[node] {
			return false
		}
	}
	return m.settled()
}

// confirm lets the node spend the units that it has reserved (claimed), once enough members have an
// identical copy of table t.
func (b *Tracker) confirm(t *table) {
	t.agreed = b.countVotes(t)
	if !t.Complete && b.hasAllTables(t) {
		t.Complete = true
		t.due = true
		b.unsaved = true
	}
	if !t.agreed.majority {
		return
	}
	t.synced, t.correcting = true, false
	own := t.claimOf(b.self)
	if own.Units <= t.Granted || t.free() < 0 || t.withdraw {
		return
	}
	// A node that is about to be removed cannot know which members will stay, so all members must
	// confirm its claim.
	//mutant:tables-before-removal/rises set true at 2
	if own.Version >= t.floor() && (t.agreed.all || !b.withdrawing) {
		t.Granted = own.Units
		b.unsaved = true
	}
}

// claim sets the node's own claim to units. It also rewrites an unchanged claim whose version is
// below the compaction floor (fold.go).
//
// The first version that a process writes is taken from the wall clock. An earlier process may have
// sent higher versions to only a few peers before losing its state, and the new version must exceed
// those too.
func (b *Tracker) claim(t *table, units int64, wall time.Time) {
	own := t.claimOf(b.self)
	old := own.Version != 0 && own.Version < t.floor()
	if old && !t.agreed.majority {
		return // the old claim may already be part of a compacted sum that has not arrived, so a new one could count twice
	}
	if !old && units == own.Units {
		return // nothing has changed
	}
	version := max(own.Version+1, t.floor())
	if !t.claimed {
		version = max(version, millis(wall))
	}
	t.claimed = true
	b.write(t, Claim{Node: b.self, Version: version, Units: units})
}

// write merges a claim that this node has made, and schedules it for saving and sending.
func (b *Tracker) write(t *table, c Claim) {
	if t.merge(c) {
		t.agreed = agreement{}
		t.due = true
		b.unsaved = true
		t.differs = t.differs || c.Node != b.self
	}
}

func millis(wall time.Time) uint64 { return uint64(max(wall.UnixMilli(), 0)) }

// mergeClaims merges claims that were made by other nodes or by an earlier incarnation.
func (b *Tracker) mergeClaims(t *table, claims []Claim) {
	var sums bool // whether a foreign claim, correction or other special claim has changed
	for _, c := range claims {
		if t.folded(c) || !t.merge(c) {
			continue
		}
		b.unsaved = true
		sums = sums || !c.ofNode()
		if c.Node == b.self {
			t.inherit(c.Units)
		}
	}
	if sums {
		b.dropFolded(t)
		t.yieldIfOverdrawn()
	}
}

// yieldIfOverdrawn gives back this node's reserved but unspent units if the reservations (claims)
// of all nodes exceed the allowance. That happens if an operator's correction, or counts from
// another bootstrap of the cluster, arrive after this node's claim was confirmed.
func (t *table) yieldIfOverdrawn() {
	if t.free() < 0 && t.Granted > t.spent() {
		t.lower(0)
		t.withdraw = true
	}
}

// inherit counts as spent all units that this node reserved before it lost its state, because it no
// longer knows how many of them it used.
func (t *table) inherit(units int64) {
	t.lower(0)
	t.issued += units - t.inherited
	t.counted += units - t.inherited
	t.inherited = units
	t.Granted = units
	t.Mark = units
}

// lower gives up the node's granted but unspent units, except for keep units.
func (t *table) lower(keep int64) {
	t.issued -= t.purse.Trim(keep)
	t.Granted = min(t.Granted, max(t.issued, t.spent()+keep))
	t.Mark = min(t.Mark, max(t.Granted, t.spent()))
}

// fund refills the purse, the local counter that requests spend from. The total issued to the purse
// may exceed neither the units that peers have confirmed for this node nor the bound that is saved
// on disk (Mark).
func (t *table) fund() {
	t.purse.Trim(t.issued) // discard refunds for requests of the previous window
	if more := min(t.Granted, t.Mark) - t.issued; more > 0 {
		t.issued += more
		t.purse.Add(more)
	}
}
