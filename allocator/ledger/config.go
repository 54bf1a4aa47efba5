package ledger

import (
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Bounds on foreign and configured values. They leave room so that no sum or
// successor wraps.
const (
	// MaxRate bounds every amount and every sum of amounts in a row or epoch.
	MaxRate allocator.Rate = model.MaxRate // 1 << 62
	// MaxSeq bounds sequence numbers, so that one bad row cannot use them up.
	MaxSeq uint64 = 1 << 62
	// MaxIncarnation bounds incarnations for the same reason.
	MaxIncarnation uint64 = 1<<63 - 1
	// MaxTerm is the longest lease.
	MaxTerm = 10 * time.Minute
	// MinEpsPPM is the smallest allowance for clock drift: two clocks that are
	// each slewed by 500 ppm, (1+rho)/(1-rho) rounded up.
	MinEpsPPM = 1001
)

// Config configures a [Ledger].
type Config struct {
	// Self is this node's number in Directory.
	Self NodeID
	// Inc is this life's incarnation: 1 to MaxIncarnation, never used before by
	// this name (see [NewIncarnation]); above Stored.Incarnation.
	Inc uint64
	// Term is the lease length of loans, above 0, at most MaxTerm. A longer term
	// rides out longer message loss; a dead borrower's or a restarted lender's
	// capacity is idle for about that long.
	Term time.Duration
	// Live is how long a node counts as present after its last row, both ways.
	// Usually equal to Term.
	Live time.Duration
	// EpsPPM is how much longer than Term a lender waits, in parts per million,
	// for clocks that run at different rates: MinEpsPPM to 1,000,000.
	EpsPPM int64
	// Guard is the fixed part of that wait, for the grain of timers: the
	// borrower stops this much early and the lender waits this much longer.
	// 0 or more, below half of Term.
	Guard time.Duration
	// Bootstrap is the operator's statement that this is the first start of the
	// whole cluster: no earlier life of this name exists. It is ignored when
	// Stored is present. Setting it wrongly breaks the budget. A single node
	// without a disk is started with it each time: it has nobody to lend to, so
	// a former life left nothing behind.
	Bootstrap bool
	// Doubt makes a bootstrap wait for the quarantine too, in case the flag was left in a
	// unit file. A wrong Bootstrap then does harm only if the epoch has changed since.
	Doubt bool
	// Durable says that the caller writes Stored to disk before rows leave.
	Durable bool
	// Stored is the state of the former life, nil if there is none.
	Stored *Stored
	// Directory numbers the names; shared with the codec.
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
