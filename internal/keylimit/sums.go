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

// Sums is the counter for a door that brings its own limits and judges them itself. A sum takes
// whatever is added, and tells its total. The total is exact while additions come one at a time
// and the sum's home answers within Wait.
type Sums struct {
	// Wait is a little above the longest round trip to a near home.
	Wait time.Duration
	// Added counts the calls of Add.
	Added atomic.Int64

	counter *Counter
	secret  Secret
	admin   SumsAdmin // may be nil
	former  *Former   // may be nil
	k0, k1  uint64
	counted []hasher // of the former secrets that have counts
	entry   Entry    // in shadow mode, so that no claim turns the others away
}

// MaxAdd is the most that one claim adds. It is far above every limit.
const MaxAdd = count.MaxLimit >> 6

// NewSums returns the sums of a counter with that Tuning.Wait.
func NewSums(c *Counter, s Secret, wait time.Duration) *Sums {
	sums := &Sums{Wait: wait + wait/5, counter: c, secret: s, entry: Entry{Limit: policy.Limit{Shadow: true}}}
	// No key limit has the empty name.
	sums.k0, sums.k1 = s.hashKeys("")
	return sums
}

// SumsAdmin has the overrides and the refusals of the callers that sums count.
type SumsAdmin interface {
	Overrides
	Refusals
	// HasOverrides must be much cheaper than hashing a key.
	HasOverrides() bool
}

// Attach adds the overrides and refusals. Call it before the sums are put in force.
func (s *Sums) Attach(admin SumsAdmin) { s.admin = admin }

// SetFormer adds the former secrets. Call it before the sums are put in force.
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

// Describe returns an entry for a limit that its listener judges itself. The entry hashes keys, finds
// their overrides and reports their refusals. It is not for claims.
func (s *Sums) Describe(l policy.Limit) *Entry {
	setting := Environment{Secret: s.secret, Former: s.former}
	if s.admin != nil {
		setting.Overrides, setting.Refusals = s.admin, s.admin
	}
	return NewLimits([]policy.Limit{l}, setting).Entries[0]
}

// Scope returns the scope that Describe gives to a limit with this name.
func (s *Sums) Scope(name string) uint32 { return s.secret.Scope(name) }

// Inspect gives each claim its total, and adds nothing. It reports whether all totals have come.
func (s *Sums) Inspect(ctx context.Context, charges []Charge) bool {
	return s.counter.Inspect(ctx, charges)
}

// Sums returns nil unless a door needs them and the node can count. A request keeps to one result.
func (s *Service) Sums() *Sums {
	if s == nil {
		return nil
	}
	return s.sums.Load()
}

// SetSums puts sums in force; nil is none.
func (s *Service) SetSums(sums *Sums) { s.sums.Store(sums) }

// NewCharge returns a claim of cost 0 on the sum of a name, which is kept for the time left. The name
// must always come with the same period. The limit only says when the sum is worth keeping in a full
// table, and when a flood need not wait for its total.
func (s *Sums) NewCharge(name []byte, limit int64, period, left time.Duration) (ch Charge) {
	ch.ID, ch.Entry = siphash.Hash(s.k0, s.k1, name)|1, &s.entry
	// Lots are joined if their ends differ by a small part of the period, and clocks differ by more
	// than that part of a second.
	ch.Rule = count.Rule{Sum: true, Limit: max(1, limit), Period: max(period, time.Minute), Left: left}
	for i := range s.counted {
		ch.addFormerID(s.former, s.counted[i].hash(name)|1)
	}
	return ch
}

// Add adds each claim's cost. Their sums must differ. A total that has not come by the time `by`
// is estimated, and the cost is counted all the same.
func (s *Sums) Add(ctx context.Context, by time.Time, charges []Charge) {
	s.Added.Add(1)
	s.decide(ctx, by, charges)
}

func (s *Sums) decide(ctx context.Context, by time.Time, charges []Charge) {
	left := max(0, time.Until(by))
	by = by.Add(left / (responseTimeDivisor - 1)) // the part that Decide leaves for the way back
	if deadline, ok := ctx.Deadline(); !ok || by.Before(deadline) {
		ctx = deadlineContext{ctx, by}
	}
	s.counter.Decide(ctx, charges)
}

// deadlineContext tells a deadline, without the timer that context.WithDeadline would start for every call.
type deadlineContext struct {
	context.Context
	at time.Time
}

func (d deadlineContext) Deadline() (time.Time, bool) { return d.at, true }

// Subtract takes units from a claim's sum, down to 0. An Add must follow, and sees that.
func (s *Sums) Subtract(ctx context.Context, ch *Charge, units int64) {
	if ch.former == nil {
		s.subtract(ch.Request, units)
		return
	}
	// The sum has a part under each secret. None goes below 0, so the parts have to be read first.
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
	c.core.Correct(c.nowLocked(), &by, count.AnyLot)
	c.mu.Unlock() // it wakes nobody, so that both travel in one packet
}

// Total returns the sum after an Add.
func (ch *Charge) Total() int64 { return ch.Rule.Most() - ch.Remaining }
