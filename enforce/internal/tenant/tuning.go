package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
)

// The constants that tune a fair class. A name that ends in Parts divides: 4 means a quarter.
// A large request costs LargestCost, or what the request at hand costs if that is more.
// docs/internals/fairness.md names the test that fails without each rule.

// The window is how far a tag may fall behind the front, and so what an idle tenant saves up.
const (
	// It is a round's progress and this part more, because a batch may come a little late.
	windowMarginParts = 4
	// Three strides of the front are added, or one request of a light tenant would cut off
	// the lag of a heavy one.
	windowStrides = 3
	// So many large requests are added too, so that random arrivals lose nothing.
	windowRequests = 9
	// A tenant is far behind from so many strides. Busy tenants take turns at the front, and
	// stay closer than that.
	farBehindStrides = 4
	// A tenant that is refused this far into its window is about to lose some of its part.
	deprivedParts = 3
	// One admission moves the front by at most so many strides, or a spare token would cancel
	// a debt or a penalty.
	pushStrides = 2
	// A weight that grows by more than this factor leaves a stride and a pace that are far too large.
	reweighFactor = 4
)

// What the front has measured loses this part of itself in a round.
const (
	speedDecayParts  = 2  // quickly: the pace of busy tenants is measured anew in each round
	strideDecayParts = 8  // large requests may be some rounds apart
	peakDecayParts   = 16 // and so may the batches of small tenants
)

// The reserve is what a request must leave in the class's bucket.
const (
	// At the front it starts from so many large requests, for small tenants that arrive together,
	reserveRequests = 4
	// or from this part of a large bucket, for the first batch of a tenant that nobody expects.
	reserveLeastParts = 32
	// It leaves room above it for so many requests that arrive close together, but no more
	// than half of a small bucket,
	headroomRequests = 6
	// and at least this part of a large one.
	headroomParts = 8
	// A lead adds at most so many large requests, and leaves this part of the room above unused.
	leadRequests, leadSpareParts = 6, fullParts / headroomParts
	// No reserve reaches into this last part of a bucket. Above it, a bucket counts as full.
	fullParts = bucket.NearFullParts
	// This part of the reserve lasts beyond the grade, to order the tenants that are far behind.
	tailParts = 32
)

// A class lends nothing for so many rounds after one with a refusal began. A busy tenant's
// batches may be more than a round apart.
const lendPauseRounds = 3

// The trim corrects the reserve by what it did in the last round.
const (
	// It adds at most so many large requests, which is what chance adds to the others' peak.
	trimRequests = 3
	// Refusals of tenants far behind add up to this part of the bucket, so one flood does not fill it.
	missedParts = 8
	// It fades while the class earns so many buckets, so it outlasts the pauses between batches.
	trimDecayBuckets = 16
	// Retry-After is at least a second. A bucket of a second and this part more fills while a client sleeps.
	sleepMarginParts = 2
	// There, the reserve rises by this part of the bucket after a tenant was deprived.
	sleepRaiseParts = 6
)

// In a deep bucket, a tenant leaves nothing more after shortRun requests in a row. After longRun,
// it leaves the reserve of the front but for this part, which still orders the tenants.
const shortRun, longRun, runSpareParts = 2, 4, 8

// Tokens are held for a request only if it needs more than this part of the bucket. Smaller
// requests have the reserve.
const holdParts = reserveRequests

// holdGrace allows for a Retry-After that is rounded up to seconds, and for the network.
const holdGrace = int64(time.Second + 250*time.Millisecond)

// Repeats and retries.
const (
	// A sender that hammers pays this part more. That outweighs what a client misses while it
	// sleeps for whole seconds.
	feeParts = 4
	// A sender hammers once its refused repeats exceed so many times its tenant's part. A few
	// parallel calls to one URL stay below that.
	freeRepeats = 4
	// A client that has waited is remembered for so many rounds, which outlasts retryHorizon.
	waitingRounds = 16
	// A sender can save up so many windows of its retry budget, for the refusals of one batch.
	retryWindows = 4
	// Retries are spread over this time, which most clients will wait,
	retryHorizon = int64(10 * time.Second)
	// or over the time that the node takes to earn so many of them.
	horizonRequests = 4
	// Retries come sooner than their rate by this part of their gap, so that the rate is used
	// even if some clients give up.
	retryEarlyParts = 3
	// Slow ones come hardly sooner: the bucket stores what is not used, and a client has few attempts.
	retryEarlyMax = int64(20 * time.Millisecond)
	// A longer gap would only make clients give up.
	retryGapMax = int64(time.Minute)
)

// The order of one tenant's requests, in parts of a window.
const (
	// A tenant with one flow has three priorities to fit in its window. A repeat counts as one lower.
	priorityParts = 3
	// With several flows, each has a lag of up to half a window either way. High and low
	// requests begin so many eighths from normal ones, and their lags count for a part, so that
	// no lag of theirs makes up for the priority.
	highEighths, highLagParts = 5, 3
	lowEighths, lowLagParts   = 4, 2
	// A batch uses up the lag of every level at once. So many times the lag still lasts for half a round.
	innerLagGain = 2
)
