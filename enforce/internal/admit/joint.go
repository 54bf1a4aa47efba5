package admit

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/gateway/sharedbucket"
)

// The buckets of a joint budget must contain a call's whole estimate, as the origin's bucket must.
// A large call also leaves something for small ones. If it is refused, it places a claim: the node
// fetches tokens and room from its peers, and smaller calls leave an earmark that grows with time.
// So neither kind can starve the other.

const (
	// A large call leaves this part of its cost in the bucket.
	leaveParts = 8
	// A call wants a bucket that is larger by this part: for what it leaves, and for the order of
	// fair tenants.
	headroomParts = 4
	// A call places a claim if it costs so many typical ones.
	claimRequests = 4
	// A refusal counts as a present need for shortFor. Waiting requests look again sooner.
	shortFor = int64(300 * time.Millisecond)
	// A claim outlasts the Retry-After of its call by claimGrace.
	claimGrace = int64(3 * time.Second)
	// fetchWaitMax is how long a call may wait for tokens that are on their way.
	fetchWaitMax = 2 * time.Second
)

// deficit is what one class of a joint budget lacks. Its fields are not updated together: they
// decide who waits, and never how much is admitted.
type deficit struct {
	advice            atomic.Pointer[sharedbucket.Advice]
	short, shortUntil atomic.Int64
	claim, claimUntil atomic.Int64 // the call's micro-units
	claims            atomic.Int64
}

func (w *deficit) claimed(now int64) int64 {
	if now >= w.claimUntil.Load() {
		return 0
	}
	return w.claim.Load()
}

// record records a refusal, unless a much smaller call was just refused too. A flood mostly reads.
func (w *deficit) record(now, micro int64) {
	left, short := w.shortUntil.Load()-now, w.short.Load()
	if left <= 0 || micro < short || left < shortFor-shortFor/16 && micro <= claimRequests*short {
		w.short.Store(micro)
		w.shortUntil.Store(now + shortFor)
	}
}

// SharedBuckets is the buckets of a limiter as the core sees them.
type SharedBuckets Limiter

// SharedBuckets returns the limiter's sharedbucket.Buckets.
func (l *Limiter) SharedBuckets() sharedbucket.Buckets { return (*SharedBuckets)(l) }

// SetRoom implements sharedbucket.Buckets.
func (s *SharedBuckets) SetRoom(now int64, r *sharedbucket.Room) { s.buckets.SetCapacity(now, r) }

// Rate implements sharedbucket.Buckets.
func (s *SharedBuckets) Rate(now int64, class int) int64 { return int64(s.buckets.At(now).Rate(class)) }

// Withdraw implements sharedbucket.Buckets.
func (s *SharedBuckets) Withdraw(now int64, class int, maximum, floor int64) int64 {
	return s.buckets.At(now).Withdraw(class, maximum, floor)
}

// Deposit implements sharedbucket.Buckets.
func (s *SharedBuckets) Deposit(now int64, class int, tokens int64) {
	s.buckets.At(now).Deposit(class, tokens)
}

// Spilled implements sharedbucket.Buckets.
func (s *SharedBuckets) Spilled(class int) int64 { return s.buckets.Spilled(class) }

// Level implements sharedbucket.Buckets.
func (s *SharedBuckets) Level(now int64, class int) (tokens, size int64) {
	v := s.buckets.At(now)
	return min(v.Tokens(class), v.Tokens(bucket.Budget)), v.Size(class)
}

// Want implements sharedbucket.Buckets.
func (s *SharedBuckets) Want(now int64, class int) (out sharedbucket.Want) {
	w := &s.deficits[class]
	if now < w.shortUntil.Load() {
		out.Short = sizeFor(w.short.Load())
	}
	out.Claim, out.Claims = sizeFor(w.claimed(now)), w.claims.Load()
	return out
}

func sizeFor(micro int64) int64 { return micro + micro/headroomParts }

// Advise implements sharedbucket.Buckets.
func (s *SharedBuckets) Advise(class int, a sharedbucket.Advice) {
	if was := s.deficits[class].advice.Load(); was == nil || *was != a {
		s.deficits[class].advice.Store(new(a))
	}
}

// HasSharedBucket reports whether the budget is joint, so that a refusal may be worth a short wait.
func (l *Limiter) HasSharedBucket() bool { return l.buckets.Shared() }

// AccumulatesSlowly reports whether a call of some units places a claim, and may need longer than a small
// call should wait behind it.
func (l *Limiter) AccumulatesSlowly(class int, units int64) bool {
	if !l.HasSharedBucket() || !l.Has(class) || units < claimRequests*l.buckets.Largest() {
		return false
	}
	advice := l.deficits[class].advice.Load()
	return advice != nil && units > advice.All/bucket.Unit*int64(fetchWaitMax/time.Second)
}

// need is what a valid ticket asks of a joint bucket, in micro-units.
type need struct {
	*sharedbucket.Advice
	cost, ahead int64 // taken
	left        int64 // what must stay besides
}

func (n *need) call() int64 { return n.cost + n.ahead }

// need returns a zero Advice before the core has given any.
func (t *Ticket) need(now int64) need {
	w := &t.Limiter.deficits[t.Request.Class]
	n := need{Advice: w.advice.Load(), cost: t.Request.Cost * bucket.Unit}
	if n.Advice == nil {
		n.Advice = &sharedbucket.Advice{Whole: bucket.MaxCost * bucket.Unit}
	}
	// What no bucket here could hold becomes a debt.
	maximum := n.Most / (headroomParts + 1) * headroomParts
	if n.ahead = min(bucket.BoundCost(t.Extra), max(maximum-n.cost, 0)/bucket.Unit) * bucket.Unit; n.ahead > 0 {
		n.left = n.call() / leaveParts
	}
	if claim := w.claimed(now); !meets(n.call(), claim) && !t.tenant.FarBehind() {
		n.left = max(n.left, min(n.Earmark, claim+claim/leaveParts))
	}
	return n
}

// meets reports whether a call is about as large as a claim.
func meets(call, claim int64) bool { return call >= claim-claim/leaveParts }

// required returns what a bucket of some size must contain for the ticket to pass.
func (t *Ticket) required(n *need, now, size int64) int64 {
	above := n.ahead + n.left
	if t.tenant.Fair() {
		return above + t.tenant.Required(now, size-above)
	}
	return above + n.cost
}

// sharedPayer returns the class that can pay, and what it keeps as a lender, or else a cause.
func (t *Ticket) sharedPayer(v bucket.View, n *need, spent func(k int) int64) (from int, kept int64, why cause.Cause) {
	r := &t.Request
	switch {
	case n.cost+bucket.BoundCost(t.Extra)*bucket.Unit > n.Whole:
		return -1, 0, cause.OverLimit
	case !v.Covers(r.Cost):
		return -1, 0, cause.Allowance
	}
	has := func(k int) int64 {
		if spent != nil {
			return min(v.Tokens(k)-spent(k), v.Tokens(bucket.Budget)-spent(bucket.Budget))
		}
		return min(v.Tokens(k), v.Tokens(bucket.Budget))
	}
	from = v.Payer(r.Class, func(k int, keeps int64) bool {
		kept = keeps
		return has(k)-keeps >= t.required(n, v.Now(), v.Size(k)-keeps)
	})
	switch {
	case from >= 0:
		return from, kept, cause.None
	case v.Rate(bucket.Budget) == 0:
		why = cause.NoShare
	case t.tenant.Fair() && has(r.Class) >= n.call()+n.left:
		why = cause.FairShare
	default:
		why = cause.Class
	}
	if !t.probing {
		t.recordDeficit(v, n)
	}
	return -1, 0, why
}

// recordDeficit tells the core what a refused ticket lacks.
func (t *Ticket) recordDeficit(v bucket.View, n *need) {
	l, now := t.Limiter, v.Now()
	w := &l.deficits[t.Request.Class]
	w.record(now, n.call())
	claim := w.claimed(now)
	if n.call() < claimRequests*l.buckets.Largest()*bucket.Unit || !meets(n.call(), claim) || t.tenant.Ahead() {
		return
	}
	if claim == 0 {
		w.claims.Add(1)
	}
	w.claim.Store(max(claim, n.call()))
	bucket.Raise(&w.claimUntil, now+int64(t.sharedWait(v, n))+claimGrace)
}

// takeFromShared is takeClass in a joint budget.
func (t *Ticket) takeFromShared(now int64) (from int, why cause.Cause) {
	l, n := t.Limiter, t.need(now)
	for {
		v := l.buckets.At(now)
		from, kept, why := t.sharedPayer(v, &n, nil)
		if v.Recall(t.Request.Class) {
			continue
		}
		if why != cause.None {
			return -1, why
		}
		if v.PayAhead(from, t.Request.Cost, n.ahead/bucket.Unit, kept+n.left) {
			t.ahead = n.ahead / bucket.Unit
			if w := &l.deficits[t.Request.Class]; w.claimed(now) > 0 && meets(n.call(), w.claim.Load()) {
				w.claimUntil.Store(0)
			}
			return from, cause.None
		}
		if v.Leased() { // the tokens are in leases that cannot be recalled just now
			return -1, cause.Class
		}
	}
}

// shortfall returns the micro-units that the ticket's class is short of.
func (t *Ticket) shortfall(v bucket.View, n *need) int64 {
	class := t.Request.Class
	size := max(v.Size(class), sizeFor(n.call()))
	return max(t.required(n, v.Now(), size)-min(v.Tokens(class), v.Tokens(bucket.Budget)), 0)
}

// sharedWait returns when the ticket could pass. The present rate says little: a full bucket has
// next to none.
func (t *Ticket) sharedWait(v bucket.View, n *need) time.Duration {
	rate := max(int64(v.Rate(t.Request.Class)), n.Rate)
	if sizeFor(n.call()) > v.Size(t.Request.Class)/2 { // peers add to it
		rate = max(rate, n.All/2)
	}
	if rate == 0 {
		return bucket.NoToken
	}
	return time.Duration(wide.MulDiv(t.shortfall(v, n), int64(time.Second), rate, int64(max(n.Period, time.Second))))
}

// FetchWait returns how long after its arrival a refused call may wait for tokens that peers have
// saved, or that are about to be earned. Where the node has long been short and its peers have
// nothing, only a fair tenant that is far behind waits.
func (t *Ticket) FetchWait(now int64) time.Duration {
	if !t.Limiter.HasSharedBucket() || !t.valid() || !t.why.Shortage() && t.why != cause.NoShare {
		return 0
	}
	if left, paused := t.Limiter.origin.Pause(now); paused && left > fetchWaitMax {
		return 0
	}
	t.refreshTenant(false)
	n := t.need(now)
	soon := t.shortfall(t.Limiter.buckets.At(now), &n) <= n.All*int64(fetchWaitMax/time.Second)
	if !n.Dry || soon && (!n.Lasting || t.tenant.FarBehind()) {
		return fetchWaitMax
	}
	return 0
}
