package ledger

import (
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// Outcome says what became of a row given to [Ledger.Merge].
type Outcome uint8

// The outcomes of Merge.
const (
	// Applied: the row is the newest of its node and took effect.
	Applied Outcome = iota
	// Stale: not newer than the row already merged.
	Stale
	// BelowFloor: of a life that is known to be over.
	BelowFloor
	// Malformed: breaks a bound or contradicts what this node knows of itself.
	Malformed
	// UnknownEpoch: newer, but its epoch's body is needed to read it. Give the
	// epoch to Adopt, then merge again.
	UnknownEpoch
	// OwnNameHigher: the row shows a later life of this name (rule "unique-life"), or an
	// earlier one that the state file does not know, which makes the file an old copy
	// ([Status].MemoryOld). The ledger enforces and publishes nothing until Restart.
	OwnNameHigher
	// Unsaved: of a life not known before, which cannot be remembered at present
	// (see [Ledger.Hold]). It counts as lost.
	Unsaved
)

// String names the outcome for logs and metrics.
func (o Outcome) String() string {
	names := [...]string{"applied", "stale", "below-floor", "malformed", "unknown-epoch", "own-name-higher", "unsaved", "unknown"}
	return names[min(o, Unsaved+1)]
}

// Merge applies a row received at lease-clock reading now, unless a row of its node that
// is at least as new has been applied (rule "newest-row"). The row may have been relayed,
// and may belong to any known epoch. The ledger keeps it, so it must not change.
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
	case r.Node == self: // an echo, or a row of a former life or of a second process
		if l.supersede(h) {
			return OwnNameHigher
		}
		return Stale
	case l.peers.Refuse(now, k, r.Inc):
		return BelowFloor
	case l.peers.Stale(k, h):
		return Stale
	case l.supersede(peers.Heard(r.heardOf(self))):
		return OwnNameHigher
	case l.disk.SavesFailing() && l.NewLife(r):
		return Unsaved
	}
	y := l.books.Layout(model.EpochID(r.Epoch))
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

// supersede stops this life, and reports so, if h shows that another has taken its place.
// It then has no own part, no loans and no rows.
func (l *Ledger) supersede(h peers.Heard) bool {
	if !l.incarnation.Supersede(h) {
		return false
	}
	l.books.DropBorrowed()
	return true
}

// raiseFloor notes that a life of k is known (kept on disk: a restarted node
// must not take up rows of a life that it knew to be over).
func (l *Ledger) raiseFloor(k int, inc uint64) {
	if inc > l.peers.Floor(k) {
		l.peers.SetFloor(k, inc)
		l.voter.NewIncarnation(k)
		l.disk.Changed()
	}
}

// PeerRow returns the newest merged row of k, nil if none in this life. It must
// not be changed.
func (l *Ledger) PeerRow(k NodeID) *Row { return unwrapRow(l.peers.Row(int(k))) }

// WholeRow returns the newest merged row of k that carries Heard, or nil. It must not be
// changed.
func (l *Ledger) WholeRow(k NodeID) *Row { return unwrapRow(l.peers.FullRow(int(k))) }

// Age returns how long ago at now the newest row of k was merged, -1 if none was
// in this life.
func (l *Ledger) Age(now int64, k NodeID) int64 {
	if l.peers.Row(int(k)) == nil {
		return -1
	}
	return now - l.peers.MergedAt(int(k))
}

// Live reports whether k takes part in the allocation: its newest row was merged
// within the live window, and that row heard a row of this life that was
// published within it. This node is live.
func (l *Ledger) Live(now int64, k NodeID) bool {
	l.grow()
	return k == l.cfg.Self || l.peers.Live(now, int(k))
}

// HighestOf returns the highest incarnation of k that this node knows of, 0 for
// none.
func (l *Ledger) HighestOf(k NodeID) uint64 {
	if k == l.cfg.Self {
		return l.incarnation.Highest()
	}
	return l.peers.Highest(int(k))
}

// EchoOf returns when this node published the row that r had heard. It knows that for
// rows of this life, for at least a term.
func (l *Ledger) EchoOf(r *Row) (published int64, ok bool) {
	return l.peers.Sent(peers.Heard(r.heardOf(l.cfg.Self)))
}
