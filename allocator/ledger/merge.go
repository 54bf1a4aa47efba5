package ledger

import "github.com/subak-io/subak/allocator/ledger/internal/peers"

// Outcome is the result of passing a row to [Ledger.Merge].
type Outcome uint8

// The outcomes of Merge.
const (
	// Applied: the row is the newest of its node and took effect.
	Applied Outcome = iota
	// Stale: not newer than the row already merged.
	Stale
	// BelowFloor: the row is from an incarnation that is known to have ended.
	BelowFloor
	// Malformed: the row violates a bound or contradicts this node's own state.
	Malformed
	// UnknownEpoch: the row is new, but cannot be read without its config epoch. Pass the epoch to
	// Adopt, then merge again.
	UnknownEpoch
	// OwnNameHigher: the row mentions a later incarnation of this node (rule "unique-incarnation"). Or it
	// mentions an earlier incarnation that is newer than the state file, which shows that the file
	// is an outdated copy ([Status].MemoryOld). In both cases the ledger enforces and publishes
	// nothing until Restart.
	OwnNameHigher
	// Unsaved: the row is from a new incarnation of a peer, which cannot be recorded because saves
	// are failing (see [Ledger.Hold]). The row counts as lost.
	Unsaved
)

// String names the outcome for logs and metrics.
func (o Outcome) String() string {
	names := [...]string{"applied", "stale", "below-floor", "malformed", "unknown-epoch", "own-name-higher", "unsaved", "unknown"}
	return names[min(o, Unsaved+1)]
}

// Merge applies a row received at lease-clock time now, unless a row of the same node that is at
// least as new has been applied (rule "newest-row"). The row may have been relayed, and may belong
// to any known epoch. The ledger keeps r, so the caller must not modify it.
func (l *Ledger) Merge(now int64, r *Row) Outcome {
	l.grow()
	self, n := l.cfg.Self, l.peers.Len()
	switch {
	case l.incarnation.Superseded():
		return OwnNameHigher
	case r == nil || !r.wellFormed(n) || !r.isFor(self):
		return Malformed
	}
	k := int(r.Node)
	switch h := (peers.Heard{Inc: r.Inc, Seq: r.Seq}); {
	case r.Node == self: // this node's own row relayed back, or one of an earlier incarnation or a duplicate node
		if l.supersede(h) {
			return OwnNameHigher
		}
		return Stale
	case l.peers.Refuse(now, k, r.Inc):
		return BelowFloor
	case l.peers.Stale(k, h):
		return Stale
	case l.supersede(r.heardOf(self)):
		return OwnNameHigher
	case l.disk.SavesFailing() && l.NewLife(r):
		return Unsaved
	}
	y := l.books.Layout(r.Epoch)
	if y == nil {
		return UnknownEpoch
	}
	row := r.toPeerRow(self, y)
	if !r.fits(y.Epoch(), n) || !row.Ballot.WellFormed(y.Epoch()) {
		return Malformed
	}
	l.incarnation.Confirm(row.Echo.Inc)
	l.peers.Put(now, k, &row, r.Heard != nil)
	l.raiseFloor(k, r.Inc)
	l.voter.Merge(now, k, &row)
	l.lending.Apply(k, &row)
	l.incarnation.LengthenQuarantine(r.Term)
	return Applied
}

// supersede checks whether the row ID h shows that another incarnation of this node has replaced
// the current one. If so, it stops the current incarnation and returns true. The node then has no
// base and no loans, and publishes no rows.
func (l *Ledger) supersede(h peers.Heard) bool {
	if !l.incarnation.Supersede(h) {
		return false
	}
	l.books.DropBorrowed()
	return true
}

// raiseFloor records inc as the minimum accepted incarnation of node k, so that rows of earlier
// incarnations are rejected. The minimum is persisted, because those rows must still be rejected
// after this node restarts.
func (l *Ledger) raiseFloor(k int, inc uint64) {
	if inc > l.peers.Floor(k) {
		l.peers.SetFloor(k, inc)
		l.voter.NewIncarnation(k)
		l.disk.Changed()
	}
}

// PeerRow returns the newest row of k that this incarnation has merged, or nil. The caller must not
// modify it.
func (l *Ledger) PeerRow(k NodeID) *Row { return unwrapRow(l.peers.Row(int(k))) }

// WholeRow returns the newest merged row of node k that includes its acknowledgements of all nodes
// (the full Heard vector), or nil. The caller must not modify it.
func (l *Ledger) WholeRow(k NodeID) *Row { return unwrapRow(l.peers.FullRow(int(k))) }

// Age returns the nanoseconds since the newest row of k was merged, or -1 if this incarnation has
// merged none.
func (l *Ledger) Age(now int64, k NodeID) int64 {
	if l.peers.Row(int(k)) == nil {
		return -1
	}
	return now - l.peers.MergedAt(int(k))
}

// Live reports whether k takes part in the allocation: k's newest row was merged within the
// liveness window (Config.Live), and acknowledges a row that this incarnation published within that
// window. This node itself is always live.
func (l *Ledger) Live(now int64, k NodeID) bool {
	l.grow()
	return k == l.cfg.Self || l.peers.Live(now, int(k))
}

// HighestOf returns the highest known incarnation of k, or 0 if none is known.
func (l *Ledger) HighestOf(k NodeID) uint64 {
	if k == l.cfg.Self {
		return l.incarnation.Highest()
	}
	return l.peers.Highest(int(k))
}

// EchoOf returns the time at which this node published its own row that the peer's row r
// acknowledges. Publication times are kept only for rows of the current incarnation, for at least
// one loan term.
func (l *Ledger) EchoOf(r *Row) (published int64, ok bool) {
	return l.peers.Sent(r.heardOf(l.cfg.Self))
}
