package sharedbucket

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/queue"
)

// This file defines the interface between a node's token buckets, in package enforce, and the
// [Account] that moves tokens between nodes. Amounts are micro-units, and times are nanoseconds of
// the lease clock.

// ReserveRequests is the number of typical calls that a fair tenant may have to leave for other
// tenants in a small shared bucket.
const ReserveRequests = 6

// Depth returns the size of a shared bucket as a duration: the bucket holds the tokens that the
// limit allows in that time. The result is slightly less than the limit's period, whereas the
// origin's own bucket holds a full period's tokens. The difference is a margin for requests that
// are reordered on their way to the origin.
func Depth(period time.Duration) time.Duration { return period - min(period/20, 3*time.Second) }

// Buckets is the token buckets of one budget at one node. It is safe for concurrent use.
type Buckets interface {
	// SetRoom sets the buckets' capacity, and returns once every later decision obeys it. Tokens
	// above the new size are dropped. r must not change afterwards; nil sizes the buckets by their
	// rate again.
	SetRoom(now int64, r *Capacity)
	// Level returns the tokens and the size of a class's bucket, or of the budget's for class -1.
	// Tokens are negative in debt.
	Level(now int64, class int) (tokens, size int64)
	// Spendable returns the tokens that a class could spend now, including those of other classes.
	Spendable(now int64, class int) int64
	// Grantable returns the most that Withdraw could remove for a class.
	Grantable(now int64, class int) int64
	// Rate returns the micro-units that a class earns per second.
	Rate(now int64, class int) int64
	// Withdraw removes up to maximum tokens for a class, leaves at least floor, and returns the
	// amount removed.
	Withdraw(now int64, class int, maximum, floor int64) int64
	// Deposit adds as many of the tokens as fit into a class's bucket. The tokens must have been
	// withdrawn at another node; otherwise they let the cluster exceed its limit. It adds
	// nothing if now is stale, so that a decision has already been made after one of the capacity's
	// Deadlines that now has not reached.
	Deposit(now int64, class int, tokens int64)
	// Spilled returns the refunded tokens that did not fit into a class's bucket since the last
	// call.
	Spilled(class int) int64
	// Want returns the tokens that the refused requests of a class need.
	Want(now int64, class int) TokenDemand
	// SetObtainable passes the largest bucket that a class with a claim can collect at present.
	SetObtainable(class int, size int64)
	// Advise passes the state of the cluster to the admission decisions of a class.
	Advise(class int, a Advice)
	// SetStandings passes a function that describes the named tenant of a fair class. It must be safe for
	// concurrent use.
	SetStandings(class int, of func(tenant string) Standing)
	// Waiting returns the units of a class that wait for fetched tokens now, and those that have
	// ever waited.
	Waiting(class int) (now, total int64)
	// WaitingPreferred returns the waiting units of a fair class that do not just add to the backlog of
	// one of its most-served tenants.
	WaitingPreferred(class int) int64
	// ShortestWait returns the shortest time that any request of a class was allowed to wait, since the
	// class's queue was last empty. It returns 0 if the queue is empty now.
	ShortestWait(class int) time.Duration
	// AllowWaiting sets how many units of a class may wait for fetched tokens.
	AllowWaiting(class int, limit WaitLimit)
	// SetCold lets every request wait, at a node that has just started and cannot estimate its supply yet.
	SetCold(cold bool)
	// SetShortage passes the set of classes whose demand in the cluster exceeds what they get.
	SetShortage(now int64, classes uint64)
	// Watch makes the limiter raise s after every change to its counters or queues, and when a proxy
	// asks for a quota. nil ends that. The result is false if some changes would not raise s.
	Watch(s *Signal) bool
	// Arrive begins a request that waits as it would at a frontend. It is for simulators.
	Arrive(now int64, a Arrival) Attempt
}

// WaitLimit is how many units of a class may wait for fetched tokens at once. The zero value lets
// no request wait.
type WaitLimit struct {
	All    int64
	Behind int64 // applies to the tenants of a fair class that have received far less than their share
	// Earned is the part of both limits whose tokens take a second to earn. A request that
	// cannot wait that long finds the limits lower.
	Earned int64
	Batch  int64 // how many units such a tenant may receive at once and still count as behind
	// Stored is an upper bound on the micro-units that peers could send.
	Stored int64
	// Largest is the largest bucket that the node can obtain, in micro-units, or 0 for that of the whole cluster.
	Largest int64
	Wakeup  *Wakeup // is triggered when a request begins to wait; may be nil
}

// Wakeup lets a request wake the control loop while that reads its meters less often than usual.
type Wakeup struct {
	Wake      func() // must not block; may be nil
	armed     atomic.Bool
	triggered atomic.Bool
}

// Arm sets whether the next Trigger has an effect.
func (a *Wakeup) Arm(on bool) { a.armed.Store(on) }

// Trigger wakes the control loop if the wakeup is armed. a may be nil.
func (a *Wakeup) Trigger() {
	if a != nil && a.armed.Load() && a.armed.CompareAndSwap(true, false) {
		a.triggered.Store(true)
		if a.Wake != nil {
			a.Wake()
		}
	}
}

// Triggered reports whether the wakeup has been triggered since the last call.
func (a *Wakeup) Triggered() bool { return a.triggered.Load() && a.triggered.Swap(false) }

// Arrival is a simulated request. Tenant is the hash of Name, or 0 for no tenant.
type Arrival struct {
	Class    int
	Cost     int64
	Tenant   uint64
	Name     string
	Client   uint64        // identifies the sender's early retries; 0 for none
	Wait     time.Duration // how long it may wait
	Explicit bool          // its caller has asked to wait
}

// Attempt is a simulated request that may wait for fetched tokens.
type Attempt interface {
	// Try decides the request on arrival, or after GiveUp. Unless it is done, it then waits in a queue.
	Try(now int64) (admitted, done bool)
	// Retry decides the request as the first of its queue.
	Retry(now int64, depth queue.Depth) (admitted bool, next queue.AttemptResult)
	// GiveUp makes the next attempt the last one.
	GiveUp()
}

// Capacity is a node's capacity in a shared bucket: the size of its local buckets.
type Capacity struct {
	Own      int64              // the node's own capacity, minus the capacity that it has lent; may be negative
	Parts    []int64            // by class: the class's part of the node's own capacity, regardless of its current rate
	Borrowed []BorrowedCapacity // capacity borrowed from peers
	// Deadlines has the time at which each pending request for tokens expires; see Buckets.Deposit.
	Deadlines []int64
	MinSize   int64 // the minimum size of a bucket with a positive rate, if it holds a period
	// Whole, unless it is 0, is the size of the whole bucket, to which a size within [Rounding] of it is raised. The
	// peers' buckets are then smaller than one request, and the bound has a term for those.
	Whole int64
	// Burst is 0 for a bucket that holds a period. Otherwise the bucket's size also includes
	// the tokens that the node's current rate earns in the [RateDepth] of this time.
	Burst time.Duration
}

// BorrowedCapacity is bucket capacity borrowed from a peer. It expires at Until, even if the control loop is
// paused.
type BorrowedCapacity struct{ Amount, Until int64 }

// Equal reports whether both are the same. Either may be nil.
func (r *Capacity) Equal(o *Capacity) bool {
	if r == nil || o == nil {
		return r == o
	}
	return r.Own == o.Own && r.Burst == o.Burst && r.MinSize == o.MinSize && r.Whole == o.Whole && slices.Equal(r.Parts, o.Parts) &&
		slices.Equal(r.Borrowed, o.Borrowed) && slices.Equal(r.Deadlines, o.Deadlines)
}

// TokenDemand is the tokens that the refused requests of a class need in the bucket. The zero value means
// no shortage.
type TokenDemand struct {
	Short int64 // needed by a request that was just refused
	// Claim is the amount needed by the largest refused call that is expected to retry. Claims is
	// the number of such claims so far, so that a new claim can be told from an old one. In a bucket of one
	// burst, they are Claim and Served of [Need].
	Claim, Claims int64
}

// Advice is the cluster-wide state that admission decisions for a shared bucket need.
type Advice struct {
	Whole   int64         // the configured limit for one period; no call may be larger
	Period  time.Duration // the period of that limit
	Most    int64         // the maximum bucket capacity that this node can obtain
	Rate    int64         // the minimum rate that the class can expect, per second
	All     int64         // the combined rate of all nodes, per second
	Earmark int64         // the tokens that smaller calls must leave for the waiting large call (TokenDemand.Claim)
	Dry     bool          // no peer had tokens to give
	Lasting bool          // this node has a sustained shortage of tokens
}

// Standing compares a tenant with the others over all nodes, in a bucket that holds a period.
type Standing struct {
	// Behind means that it has received clearly less than some other tenant in the last period.
	Behind bool
	// Spare is the units by which its requests of the last seconds are below its fair share.
	Spare int64
	// Alone means that no other tenant was active at the last tick. It then has no share, and Spare is 0.
	Alone bool
}
