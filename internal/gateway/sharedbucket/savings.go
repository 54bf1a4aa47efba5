package sharedbucket

import (
	"slices"
	"time"
)

// This part is the border between the buckets of a joint budget, in package enforce, and the
// part of the core that moves tokens between nodes. Amounts are micro-units, and instants are
// nanoseconds of the lease clock.

// ReserveRequests is how many typical calls a fair tenant may have to leave in a small joint bucket.
const ReserveRequests = 6

// Depth returns for how long a joint budget with a period saves up its rate. The origin's bucket has
// the whole period, and the rest covers requests that overtake each other on their way there.
func Depth(period time.Duration) time.Duration { return period - min(period/20, 3*time.Second) }

// Buckets are those of one budget at one node. They are safe for concurrent use.
type Buckets interface {
	// SetRoom sizes them, and returns when every later decision obeys that. Tokens above the new
	// size are dropped. r must not change afterwards; nil sizes them by their rate again.
	SetRoom(now int64, r *Room)
	// Level returns what a class holds, or with -1 the budget, and the most that it can hold.
	// Tokens are negative in debt.
	Level(now int64, class int) (tokens, size int64)
	// Rate returns what a class earns in a second.
	Rate(now int64, class int) int64
	// Withdraw takes out at most some tokens for a class, leaves floor, and returns what it took.
	Withdraw(now int64, class int, maximum, floor int64) int64
	// Deposit adds the tokens that fit. They add to the bound, unless they were withdrawn elsewhere.
	Deposit(now int64, class int, tokens int64)
	// Spilled returns the refunds of a class that did not fit, since the last call.
	Spilled(class int) int64
	// Want returns what the requests of a class have lacked.
	Want(now int64, class int) Want
	// Advise tells the decisions of a class how things stand.
	Advise(class int, a Advice)
}

// Room is the size of a node's buckets.
type Room struct {
	Own   int64   // the node's part, less what it has lent; may be negative
	Parts []int64 // by class: what it has of the node's part, whatever its rate
	Held  []Held  // borrowed
	Least int64   // the size below which no bucket with a rate falls
}

// Held is room that ends at an instant, even if the control loop is paused.
type Held struct{ Room, Until int64 }

// Equal reports whether both are the same. Either may be nil.
func (r *Room) Equal(o *Room) bool {
	if r == nil || o == nil {
		return r == o
	}
	return r.Own == o.Own && r.Least == o.Least && slices.Equal(r.Parts, o.Parts) && slices.Equal(r.Held, o.Held)
}

// Want is what the refused requests of a class need in the bucket. The zero value is nothing.
type Want struct {
	Short int64 // for a request that was refused just now
	// Claim is for the largest call that was refused and is expected back, and Claims counts
	// such calls.
	Claim, Claims int64
}

// Advice is what decisions cannot know by themselves.
type Advice struct {
	Whole   int64         // the limit of a period, as written; no call may be larger
	Period  time.Duration // of that limit
	Most    int64         // the most room that this node can get
	Rate    int64         // what the class can expect to get in a second, at least
	All     int64         // what all nodes together earn in a second
	Earmark int64         // the tokens that smaller calls leave for the claim
	Dry     bool          // no peer had tokens to give
	Lasting bool          // this node has been short for more than a moment
}
