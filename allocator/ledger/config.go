package ledger

import (
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Bounds on received and configured values. They are low enough that neither a sum nor an increment
// overflows.
const (
	// MaxRate bounds every amount and every sum of amounts in a row or epoch.
	MaxRate allocator.Rate = model.MaxRate // 1 << 62
	// MaxSeq bounds sequence numbers, so that one bad row cannot exhaust them.
	MaxSeq uint64 = 1 << 62
	// MaxIncarnation bounds incarnation numbers, so that one bad row cannot exhaust them.
	MaxIncarnation uint64 = 1<<63 - 1
	// MaxTerm is the maximum duration of a loan.
	MaxTerm = 10 * time.Minute
	// MinEpsPPM is the smallest allowance for clock drift, in parts per million. It covers two
	// clocks that are slewed in opposite directions by rho = 500 ppm each: (1+rho)/(1-rho) - 1,
	// rounded up.
	MinEpsPPM = 1001
)

// Config configures a [Ledger].
type Config struct {
	// Self is this node's ID in Directory.
	Self NodeID
	// Inc is the incarnation number of this process: 1 to MaxIncarnation, never used before under
	// this node name (see [NewIncarnation]), and above Stored.Incarnation.
	Inc uint64
	// Term is how long a loan lasts without renewal: above 0, at most MaxTerm. A longer term
	// tolerates longer message loss, but the capacity of a dead borrower or a restarted lender is
	// idle for about one term.
	Term time.Duration
	// Live is the liveness window. A peer counts as live if its last row arrived within the window
	// and acknowledged a row that this node sent within it. Usually equal to Term.
	Live time.Duration
	// EpsPPM is how much longer than Term a lender waits, in parts per million,
	// for clocks that run at different rates: MinEpsPPM to 1,000,000.
	EpsPPM int64
	// Guard is a fixed safety margin for the resolution of timers: a borrower stops using a loan
	// this much early, and the lender waits this much longer. It is 0 or more, and at most half of
	// Term.
	Guard time.Duration
	// Bootstrap is the operator's confirmation that this is the first start of the entire cluster,
	// so this node has no earlier incarnation. It is ignored when Stored is present. If it is set
	// wrongly, the cluster can exceed the budget. The only node of a one-node cluster without a
	// disk sets it at every start, which is safe because that node has no peer to which it could
	// have lent.
	Bootstrap bool
	// Doubt makes a node wait out the restart quarantine even if Bootstrap is set, in case the
	// bootstrap flag was left in a systemd unit file by mistake. A wrong Bootstrap then does harm
	// only if the config epoch has changed since the real first start.
	Doubt bool
	// Durable is set if the caller writes Stored to disk before it sends rows.
	Durable bool
	// Stored is the state that the previous incarnation persisted, or nil.
	Stored *Stored
	// QuickRestart is set if the incarnation that saved Stored was [Ledger.Continuable] so recently
	// that no operator can have declared it dead. The node then needs no peer to confirm the restart
	// (rule "quick-restart").
	QuickRestart bool
	// Directory maps node names to IDs. It is shared with the wire codec.
	Directory *Directory
}

// Validate returns all errors of the configuration, joined.
func (c Config) Validate() error {
	var errs []error
	reject := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	reject(c.Directory == nil, "directory is missing")
	reject(c.Directory != nil && (c.Self < 0 || int(c.Self) >= c.Directory.Len()), "self %d is not in the directory", c.Self)
	reject(c.Inc == 0 || c.Inc > MaxIncarnation, "incarnation %d is outside 1 to %d", c.Inc, MaxIncarnation)
	reject(c.Term <= 0 || c.Term > MaxTerm, "term %v is outside 0 to %v", c.Term, MaxTerm)
	reject(c.Live <= 0 || c.Live > MaxTerm, "live window %v is outside 0 to %v", c.Live, MaxTerm)
	reject(c.EpsPPM < MinEpsPPM || c.EpsPPM > 1_000_000, "drift allowance %d ppm is outside %d to 1000000", c.EpsPPM, MinEpsPPM)
	reject(c.Guard < 0 || c.Guard > c.Term/2, "guard %v is outside 0 to half the term", c.Guard)
	if s := c.Stored; s != nil {
		reject(c.Inc <= s.Incarnation, "incarnation %d is not above the stored %d", c.Inc, s.Incarnation)
		errs = append(errs, s.validate())
	}
	return errors.Join(errs...)
}
