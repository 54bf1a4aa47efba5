package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
)

// These constants tune a fair class. A constant whose name ends in Parts is a divisor: 4 means a
// quarter. A "large request" costs LargestCost, or the current request's cost if that is higher.
// docs/internals/fairness.md names the test that fails without each rule.

// The window is the maximum lag of a tag behind the front. It limits the extra service that an idle
// tenant can accumulate.
const (
	// The window is the front's progress in one round plus 1/windowMarginParts of it, because a
	// batch may arrive slightly late.
	windowMarginParts = 4
	// The window also includes this many strides (largest recent steps of the front). Otherwise one
	// request of a low-weight tenant would truncate the lag of a high-weight tenant.
	windowStrides = 3
	// The window also includes this many large requests, so that a tenant with random arrivals
	// loses nothing.
	windowRequests = 9
	// A tenant counts as far behind at a lag of this many strides. Busy tenants take turns at the
	// front, and stay closer than that.
	farBehindStrides = 4
	// A tenant that is refused at a lag of 1/deprivedParts of its window or more is about to lose
	// some of its fair share.
	deprivedParts = 3
	// One admission advances the front by at most this many strides. Otherwise a single spare token
	// would cancel a tenant's debt or penalty.
	pushStrides = 2
	// If a tenant's weight grows by more than this factor, the stride and speed estimates are far
	// too large, and are rescaled.
	reweighFactor = 4
)

// Each estimate of the front decays by one part in this many per round.
const (
	speedDecayParts  = 2  // fast, because the front's speed is measured again in every round
	strideDecayParts = 8  // slower, because large requests may be several rounds apart
	peakDecayParts   = 16 // slowest, because the batches of low-traffic tenants may be several rounds apart too
)

// The reserve is the tokens that a request must leave in the class's bucket.
const (
	// At the front, the reserve is at least this many large requests, for low-traffic tenants that
	// arrive at the same time.
	reserveRequests = 4
	// The reserve at the front is also at least 1/reserveLeastParts of a large bucket, for the
	// first batch of a new tenant.
	reserveLeastParts = 32
	// The bucket keeps free space above the reserve for this many requests that arrive close
	// together, but no more than half of a small bucket.
	headroomRequests = 6
	// The free space above the reserve is at least 1/headroomParts of a large bucket.
	headroomParts = 8
	// A lead over the front raises the reserve by at most leadRequests large requests, and leaves
	// at least 1/leadSpareParts of the space above the reserve free.
	leadRequests, leadSpareParts = 6, fullParts / headroomParts
	// No reserve extends into the top 1/fullParts of a bucket. A bucket filled to that level counts
	// as full.
	fullParts = bucket.NearFullParts
	// 1/tailParts of the reserve still applies to tenants that are far behind, so that they too are
	// ordered by their lag.
	tailParts = 32
)

// lendPauseRounds is the number of rounds for which a class lends no tokens to other classes,
// counted from the start of a round with a refusal. A busy tenant's batches may be more than a
// round apart.
const lendPauseRounds = 3

// The trim is a feedback correction to the reserve, based on the refusals and overflow of the last
// round.
const (
	// The trim adds at most this many large requests, which covers the random variation in the
	// other tenants' peak demand.
	trimRequests = 3
	// In one round, refusals of tenants that are far behind raise the trim by at most 1/missedParts
	// of the bucket, so that one flood cannot reserve the entire bucket.
	missedParts = 8
	// The trim decays over the time in which the class earns this many full buckets, so it outlasts
	// the pauses between batches.
	trimDecayBuckets = 16
	// Retry-After is at least a second, so a bucket that holds up to 1 + 1/sleepMarginParts seconds
	// of its rate is assumed to fill while a refused client sleeps.
	sleepMarginParts = 2
	// In a bucket that fills while clients sleep, the reserve rises by 1/sleepRaiseParts of the
	// bucket after a tenant got less than its fair share.
	sleepRaiseParts = 6
)

// In a deep bucket, up to shortRun consecutive requests of one tenant do not raise its reserve.
// After longRun requests, the tenant must leave the same reserve as a tenant at the front, except
// for 1/runSpareParts of it, which still depends on the tenant's lag.
const shortRun, longRun, runSpareParts = 2, 4, 8

// holdParts limits holds to requests that need more than 1/holdParts of the bucket. Smaller
// requests are protected by the reserve.
const holdParts = reserveRequests

// holdGrace extends a hold on tokens to allow for network latency and for a Retry-After that is
// rounded up to seconds.
const holdGrace = int64(time.Second + 250*time.Millisecond)

// Early retries and retry scheduling.
const (
	// A sender that retries aggressively is charged 1/feeParts more. That outweighs the tokens that
	// a well-behaved client misses while it sleeps for whole seconds.
	feeParts = 4
	// A sender counts as aggressive once its refused early retries exceed this multiple of its
	// tenant's fair share. A few parallel calls to one URL stay below that.
	freeRepeats = 4
	// After a client obeys Retry-After, the fee on aggressive retries applies for this many rounds,
	// which is longer than retryHorizon.
	waitingRounds = 16
	// A sender can accumulate this many windows of unused retry budget, enough for the refusals of
	// one batch.
	retryWindows = 4
	// Retry times are spread over this duration, which most clients are willing to wait.
	retryHorizon = int64(10 * time.Second)
	// At low rates, retry times are instead spread over the time in which the node earns this many
	// requests.
	horizonRequests = 4
	// The gap between scheduled retries is shortened by 1/retryEarlyParts, so that the rate is
	// fully used even if some clients give up.
	retryEarlyParts = 3
	// The gap is shortened by at most this much. At low rates the bucket stores unused tokens, and
	// a client has few attempts to waste.
	retryEarlyMax = int64(20 * time.Millisecond)
	// retryGapMax caps the gap between scheduled retries, because a longer gap would only make
	// clients give up.
	retryGapMax = int64(time.Minute)
)

// These constants order the requests of one tenant, in fractions of a window.
const (
	// In a tenant with one flow, the three priorities are 1/priorityParts of a window apart. An
	// early retry counts as one priority lower.
	priorityParts = 3
	// With several flows, each flow has a lag of up to half a window in either direction. High and
	// low priority requests are offset from normal ones by highEighths and lowEighths of a window.
	// Their flow's lag is divided by highLagParts and lowLagParts, so that it cannot make up for
	// the priority.
	highEighths, highLagParts = 5, 3
	lowEighths, lowLagParts   = 4, 2
	// innerLagGain multiplies the lag of an inner level. A batch uses up the lag of every level at
	// once; with this factor, the lag still lasts for half a round.
	innerLagGain = 2
)
