package keylimit

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Sums provides plain cluster-wide counters for a frontend that applies its own limits, namely the
// replacement for envoyproxy/ratelimit. A sum accepts every addition and returns its total. The
// total is exact if additions arrive one at a time and the sum's owner responds within Wait.
type Sums struct {
	// Wait is how long to wait for a sum's owner node. It is slightly above Tuning.Wait, the
	// longest round trip that requests wait for.
	Wait time.Duration
	// Added counts the calls of Add.
	Added atomic.Int64

	counter *Counter
	secret  Secret
	admin   SumsAdmin // may be nil
	former  *Former   // may be nil
	k0, k1  uint64
	counted []hasher // for the former hash secrets under which counts still exist
	entry   Entry    // in shadow mode, so that a refused charge does not cancel the other charges
}

// MaxAdd is the maximum cost of one charge on a sum. It is far above every limit.
const MaxAdd = count.MaxLimit >> 6

// NewSums returns the sums that are stored in c. wait must be the counter's Tuning.Wait.
func NewSums(c *Counter, s Secret, wait time.Duration) *Sums {
	sums := &Sums{Wait: wait + wait/5, counter: c, secret: s, entry: Entry{Limit: policy.Limit{Shadow: true}}}
	// Derive the hash keys from the empty name, which no key limit can have.
	sums.k0, sums.k1 = s.hashKeys("")
	return sums
}

// SumsAdmin provides overrides for the keys of sums, and records their refusals.
type SumsAdmin interface {
	Overrides
	Refusals
	// HasOverrides must be much cheaper than hashing a key.
	HasOverrides() bool
}

// Attach sets the source of overrides and the recorder of refusals. Call it before the sums are
// published.
func (s *Sums) Attach(admin SumsAdmin) { s.admin = admin }

// SetFormer sets the former hash secrets. Call it before the sums are published.
func (s *Sums) SetFormer(f *Former) {
	s.former = f
	for i, h := range f.hashers("", "") {
		if f.secrets[i].HasCounts {
			s.counted = append(s.counted, h)
		}
	}
}

// HasOverrides reports whether any key has an override. s may be nil.
func (s *Sums) HasOverrides() bool { return s != nil && s.admin != nil && s.admin.HasOverrides() }

// Describe returns an Entry for a limit that the listener enforces itself. The entry can hash keys,
// look up their overrides and report refusals. It must not be used to create charges.
func (s *Sums) Describe(l policy.Limit) *Entry {
	setting := Environment{Secret: s.secret, Former: s.former}
	if s.admin != nil {
		setting.Overrides, setting.Refusals = s.admin, s.admin
	}
	return NewLimits([]policy.Limit{l}, setting).Entries[0]
}

// Scope returns the digest of a limit's name and the hash secret. It equals the [Entry.Scope] of
// the entry that Describe returns for that limit.
func (s *Sums) Scope(name string) uint32 { return s.secret.Scope(name) }

// Inspect reads the total of each charge's sum without adding to it. It reports whether all owners
// responded.
func (s *Sums) Inspect(ctx context.Context, charges []Charge) bool {
	return s.counter.Inspect(ctx, charges)
}

// Sums returns the current sums, or nil if no frontend needs them or the node cannot count yet. A
// request must call it once and use that result throughout.
func (s *Service) Sums() *Sums {
	if s == nil {
		return nil
	}
	return s.sums.Load()
}

// SetSums publishes the sums. nil removes them.
func (s *Service) SetSums(sums *Sums) { s.sums.Store(sums) }

// NewCharge returns a zero-cost charge on the named sum, which expires after the duration left. A
// name must always be used with the same period. The limit is not enforced here, and has only two
// effects: a sum above half of it is not evicted from a full table, and a sum above it is estimated
// locally during a flood of requests.
func (s *Sums) NewCharge(name []byte, limit int64, period, left time.Duration) (ch Charge) {
	ch.ID, ch.Entry = siphash.Hash(s.k0, s.k1, name)|1, &s.entry
	// Counts are assigned to the same window if their expiry times differ by at most a small
	// fraction of Period. With a period of a second, the clock skew between nodes would exceed that
	// tolerance, so use at least a minute.
	ch.Rule = count.Rule{Sum: true, Limit: max(1, limit), Period: max(period, time.Minute), WindowLeft: left}
	for i := range s.counted {
		ch.addFormerID(s.former.reader, s.counted[i].hash(name)|1, false)
	}
	return ch
}

// Add adds each charge's cost to its sum. The charges must refer to distinct sums. If an owner has
// not responded by the deadline `by`, the total is estimated, and the cost is still counted.
func (s *Sums) Add(ctx context.Context, by time.Time, charges []Charge) {
	s.Added.Add(1)
	s.decide(ctx, by, charges)
}

// decide ignores a cancellation, which would leave the costs uncounted.
func (s *Sums) decide(ctx context.Context, by time.Time, charges []Charge) {
	if respondBy := BeforeResponse(ctx); !respondBy.IsZero() && respondBy.Before(by) {
		by = respondBy
	}
	s.counter.Decide(&WaitContext{Context: context.Background(), Until: by}, charges)
}

// Subtract lowers the charge's sum by units, but not below 0. The caller must then call Add, whose
// total includes the subtraction.
func (s *Sums) Subtract(ctx context.Context, ch *Charge, units int64) {
	if ch.former == nil {
		s.subtract(ch.Request, units)
		return
	}
	// The sum has one part under each hash secret. No part can go below 0, so read each part to
	// find out how much can be subtracted from it.
	parts := ch.appendReads(nil)
	s.decide(ctx, time.Now().Add(s.Wait), parts)
	for i := range parts {
		n := min(units, parts[i].Total())
		s.subtract(parts[i].Request, n)
		units -= n
	}
	s.subtract(ch.Request, units)
}

func (s *Sums) subtract(by replication.Request, units int64) {
	c := s.counter
	by.Cost = -units
	c.mu.Lock()
	c.core.Correct(c.nowLocked(), &by, count.AnyShard)
	c.mu.Unlock() // does not wake the goroutine that sends packets, so that this refund and the following Add can share a packet
}

// Total returns the sum after an Add.
func (ch *Charge) Total() int64 { return ch.Rule.Capacity() - ch.Remaining }
