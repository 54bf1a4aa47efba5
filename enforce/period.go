package enforce

import (
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// In a shared bucket that holds a period, as for a language model, a call passes only if this
// node's part contains the call's entire estimated cost, because the origin applies the
// same rule to its own bucket. A large call must also leave some tokens for small calls. A refused
// large call places a claim on future tokens: the node fetches tokens and bucket capacity from its
// peers, and smaller calls must leave an earmarked amount that grows over time. So neither kind of
// call can starve the other.
//
// In a fair class, a tenant that has received less than others in the last period is behind. One fair
// queue would hold its call until the tokens are there, so the call waits instead of being refused,
// and the tenants that are not behind must leave those tokens. Such a queue would also serve a call at
// once if it fits into its tenant's share of the last seconds, whatever that tenant received before.
// That call leaves only the earmarked tokens, and may wait too.
//
// Only the reverse proxy delays a call while the node fetches tokens. Other frontends refuse it, and the
// fetched tokens serve the next one. Early retries get no lower priority, unless the class is fair. A call
// is refused as over-limit if it needs more than a period's limit, not counting tokens that are only
// forecast, or a prompt that may be cached.

const (
	// A large call is admitted only if 1/leaveParts of its cost remains in the bucket afterwards,
	// for small calls.
	leaveParts = 8
	// A call needs a bucket whose size exceeds the call's cost by 1/headroomParts of that cost. The
	// extra space is for the tokens that the call must leave for small calls and for other tenants
	// of a fair class.
	headroomParts = 4
	// A refused call counts as large if it costs at least claimRequests typical calls. Future
	// tokens are then set aside for it (a claim), so that small calls cannot starve it.
	claimRequests = 4
	// shortFor is how long after a refusal the class is considered short of tokens. Queued requests
	// retry at shorter intervals, so the shortage lasts as long as they wait.
	shortFor = int64(300 * time.Millisecond)
	// The tokens that are set aside for a refused large call (its claim) are released claimGrace
	// after the call's Retry-After.
	claimGrace = int64(3 * time.Second)
	// callWaitMax is how long a call may wait for tokens that are being fetched from peers.
	callWaitMax = 2 * time.Second
	// turnWaitMax is how long a call may wait for its tenant's share. Load balancers close a connection
	// that is silent for a minute.
	turnWaitMax = 50 * time.Second
)

// deficit records the tokens that the refused calls of one class need from a shared bucket. Its
// fields are not updated together as one atomic operation. That is safe because they affect only
// which call waits, never how much is admitted.
type deficit struct {
	advice            atomic.Pointer[sharedbucket.Advice]
	short, shortUntil atomic.Int64
	claim, claimUntil atomic.Int64 // a waiting large call's cost in micro-units, and when its reservation expires
	claims            atomic.Int64
	standings         atomic.Pointer[func(tenant string) sharedbucket.Standing]
	owed, owedUntil   atomic.Int64 // the micro-units for the largest waiting call of a tenant that is behind
}

func (w *deficit) claimed(now int64) int64 {
	if now >= w.claimUntil.Load() {
		return 0
	}
	return w.claim.Load()
}

// record stores the cost of a refused call, unless a much smaller call was also just refused. It
// avoids needless writes, so that a flood of refusals causes little contention.
func (w *deficit) record(now, micro int64) {
	left, short := w.shortUntil.Load()-now, w.short.Load()
	switch {
	case left <= 0: // the stored cost has expired
	case micro < short: // a smaller call takes precedence
	case left < shortFor-shortFor/16 && micro <= claimRequests*short: // a similar call renews a record that has begun to age
	default:
		return
	}
	w.short.Store(micro)
	w.shortUntil.Store(now + shortFor)
}

func sizeFor(micro int64) int64 { return micro + micro/headroomParts }

// HoldsPeriod reports whether the budget's shared bucket holds about one period of its limit, so
// that the rules in this file apply.
func (l *Limiter) HoldsPeriod() bool { return l.buckets.HoldsPeriod() }

// PeriodLimit returns the units that the ticket's budget allows in one period, or 0 unless its bucket
// holds a period.
func (t *Ticket) PeriodLimit() int64 {
	if !t.Limiter.HoldsPeriod() || !t.valid() {
		return 0
	}
	if advice := t.Limiter.deficits[t.Request.Class].advice.Load(); advice != nil {
		return advice.Whole / bucket.Unit
	}
	return 0
}

// size returns the units for which the ticket counts in its tenant's fair share, and as demand.
func (t *Ticket) size() int64 {
	if t.Extra == 0 || !t.Limiter.HoldsPeriod() {
		return t.Request.Cost
	}
	return bucket.BoundCost(t.Request.Cost + t.Extra)
}

func (t *Ticket) standing() sharedbucket.Standing {
	of := t.Limiter.deficits[t.Request.Class].standings.Load()
	if of == nil || !t.tenant.Fair() {
		return sharedbucket.Standing{}
	}
	return (*of)(tenant.Label(t.Request.Name))
}

// keepPlace makes other tenants leave the tokens for a call that is the first of its queue, if it is
// their turn to wait. Requiring a lag at this node too keeps a new flood from shutting out an older
// one for most of a period.
func (t *Ticket) keepPlace(now int64) {
	if !t.Limiter.HoldsPeriod() || !t.why.Shortage() || !t.tenant.Lags() {
		return
	}
	w, n := &t.Limiter.deficits[t.Request.Class], t.need(now)
	if micro := sizeFor(n.call()); n.behind && (now >= w.owedUntil.Load() || micro >= w.owed.Load()) {
		w.owed.Store(micro)
		w.owedUntil.Store(now + shortFor)
	}
}

// AccumulatesSlowly reports whether a call of the given cost is so large that a shared bucket sets
// future tokens aside for it, and the entire cluster needs longer than callWaitMax to earn that
// cost. Small calls should not queue behind such a call.
func (l *Limiter) AccumulatesSlowly(class int, units int64) bool {
	if !l.HoldsPeriod() || !l.Has(class) || units < claimRequests*l.buckets.Largest() {
		return false
	}
	advice := l.deficits[class].advice.Load()
	return advice != nil && units > advice.All/bucket.Unit*int64(callWaitMax/time.Second)
}

// need holds the amounts that a valid ticket requires from a shared bucket, in micro-units.
type need struct {
	*sharedbucket.Advice
	cost, ahead int64 // taken from the bucket: the base cost, and the prepaid part of Ticket.Extra
	left        int64 // must remain in the bucket afterwards
	// behind is that of the tenant's standing, and withinShare means that the call fits into its spare units.
	behind, withinShare bool
}

func (n *need) call() int64 { return n.cost + n.ahead }

// need computes the ticket's requirements. Until the core has provided an Advice, it assumes that
// the bucket cannot grow.
func (t *Ticket) need(now int64) need {
	w := &t.Limiter.deficits[t.Request.Class]
	n := need{Advice: w.advice.Load(), cost: t.Request.Cost * bucket.Unit}
	if n.Advice == nil {
		n.Advice = &sharedbucket.Advice{Whole: bucket.MaxCost * bucket.Unit, Most: t.Limiter.buckets.At(now).Size(t.Request.Class)}
	}
	// If the estimated cost exceeds the largest bucket that this node can obtain, the excess is not
	// charged in advance. It becomes a debt when the cost is corrected.
	maximum := n.Most / (headroomParts + 1) * headroomParts
	if n.ahead = min(bucket.BoundCost(t.Extra), max(maximum-n.cost, 0)/bucket.Unit) * bucket.Unit; n.ahead > 0 {
		n.left = n.call() / leaveParts
	}
	standing := t.standing()
	n.behind, n.withinShare = standing.Behind, t.size() <= standing.Spare
	// The share of a tenant that was alone is unknown until the next tick.
	if now < w.owedUntil.Load() && !n.behind && !n.withinShare && !standing.Alone {
		n.left = max(n.left, w.owed.Load())
	}
	if claim := w.claimed(now); !meets(n.call(), claim) && !t.tenant.FarBehind() {
		n.left = max(n.left, min(n.Earmark, claim+claim/leaveParts))
	}
	return n
}

// meets reports whether a call may use the tokens that were set aside for a refused large call of
// cost claim. To qualify, it must cost at least seven eighths of claim.
func meets(call, claim int64) bool { return call >= claim-claim/leaveParts }

// required returns the micro-units that a bucket of the given size must contain for the ticket to
// pass.
func (t *Ticket) required(n *need, now, size int64) int64 {
	above := n.ahead + n.left
	if t.tenant.Fair() && !n.withinShare {
		return above + t.tenant.Required(now, size-above)
	}
	return above + n.cost
}

// sharedPayer returns the class that can pay for the ticket in a shared bucket, and the tokens that
// this class must keep if it is a lender. If no class can pay, it returns the cause.
func (t *Ticket) sharedPayer(v bucket.View, n *need, spent func(k int) int64) (from int, kept int64, why cause.Cause) {
	r := &t.Request
	switch {
	case n.cost+bucket.BoundCost(t.Extra-t.Guessed)*bucket.Unit > n.Whole:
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

// recordDeficit records a refused ticket's cost, so that the node fetches tokens from its peers.
// For a large call, it also places a claim, which earmarks future tokens for that call.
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

// takeFromShared is takeClass for a budget with a shared bucket.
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
		if v.Leased() { // the tokens are in per-core leases that cannot be recalled right now
			return -1, cause.Class
		}
	}
}

// shortfall returns the micro-units that the ticket's class lacks to admit it.
func (t *Ticket) shortfall(v bucket.View, n *need) int64 {
	class := t.Request.Class
	size := max(v.Size(class), sizeFor(n.call()))
	return max(t.required(n, v.Now(), size)-min(v.Tokens(class), v.Tokens(bucket.Budget)), 0)
}

// sharedWait estimates the time until a shared bucket could admit the ticket. It does not rely on
// the node's current refill rate alone, because a node whose bucket is full is assigned almost no
// rate.
func (t *Ticket) sharedWait(v bucket.View, n *need) time.Duration {
	rate := max(int64(v.Rate(t.Request.Class)), n.Rate)
	if sizeFor(n.call()) > v.Size(t.Request.Class)/2 { // peers contribute tokens to a call this large
		rate = max(rate, n.All/2)
	}
	if rate == 0 {
		return bucket.NoToken
	}
	return time.Duration(wide.MulDiv(t.shortfall(v, n), int64(time.Second), rate, int64(max(n.Period, time.Second))))
}

// FetchWait returns how long after its arrival a refused call may wait for tokens that peers have
// stored, or that will soon be earned. It is 0 unless the bucket holds a period. It is also 0 if the
// node has a sustained shortage and its peers have no tokens, except for a tenant of a fair class
// that has received far less than its share.
//
// A call waits much longer if its tenant is behind or within its share. So does one of unsure size, because
// the calls before it are likely to return most of their tokens within seconds, which no Retry-After could foresee.
func (t *Ticket) FetchWait(now int64) time.Duration {
	if !t.Limiter.HoldsPeriod() || !t.valid() {
		return 0
	}
	lacksTokens := t.why.Shortage() || t.why == cause.NoShare
	if !lacksTokens {
		return 0
	}
	if left, paused := t.Limiter.origin.Pause(now); paused && left > callWaitMax {
		return 0
	}
	t.refreshTenant(false)
	n := t.need(now)
	if t.Unsure || n.behind || n.withinShare {
		return max(min(n.Period, turnWaitMax), callWaitMax)
	}
	earnedSoon := t.shortfall(t.Limiter.buckets.At(now), &n) <= n.All*int64(callWaitMax/time.Second)
	if !n.Dry { // peers may have tokens
		return callWaitMax
	}
	if earnedSoon && (!n.Lasting || t.tenant.FarBehind()) {
		return callWaitMax
	}
	return 0
}
