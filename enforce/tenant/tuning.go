package tenant

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
)

// These constants tune a fair class. A constant whose name ends in Parts is a divisor: 4 means a
// quarter. A "large request" costs LargestCost, or the current request's cost if that is higher.
// docs/internals/fairness.md names the test that fails without each rule.

// The window is the furthest that a tenant's service counter (tag) may fall behind that of the
// most-served tenants (the front). It limits the extra service that an idle tenant can accumulate.
const (
	// A tenant may fall behind by the service that the most-served tenants get in one round, plus
	// 1/windowMarginParts of that service, because its batch of requests may arrive slightly late.
	windowMarginParts = 4
	// A tenant may also fall behind by this many strides. A stride is the largest recent advance of
	// virtual time by one request. Without this margin, one request of a low-weight tenant would
	// erase service that a high-weight tenant is owed.
	windowStrides = 3
	// A tenant may also fall behind by this many large requests, so that random gaps between its
	// requests cost it none of its fair share.
	windowRequests = 9
	// A tenant counts as far behind if it lags this many strides (largest recent steps) behind the
	// most-served tenants. Busy tenants take turns being served, so their lag stays smaller than
	// that.
	farBehindStrides = 4
	// A tenant that is refused although its lag has reached 1/deprivedParts of the maximum (the
	// window) counts as deprived. Lag beyond the maximum is discarded, so the tenant is about to
	// lose some of its fair share.
	deprivedParts = 3
	// One admission advances the front (the class's virtual time) by at most this many strides
	// (largest recent steps). Otherwise a tenant with a debt or penalty could cancel it with one
	// admission, because virtual time would jump forward by the entire debt.
	pushStrides = 2
	// If a tenant's weight grows by more than this factor, the estimates of how fast virtual time
	// advances (stride and speed) are far too large, and are rescaled.
	reweighFactor = 4
)

// The estimates in type front decay: in each measurement round, an estimate loses 1/n of its value,
// where n is its constant below.
const (
	speedDecayParts  = 2  // fast, because the front's speed is measured again in every round
	strideDecayParts = 8  // slower, because large requests may be several rounds apart
	peakDecayParts   = 16 // slowest, because the batches of low-traffic tenants may be several rounds apart too
)

// The reserve is the tokens that a request must leave in the class's bucket, for tenants that have
// received less service.
const (
	// A most-served tenant must leave at least this many large requests' worth of tokens, for
	// low-traffic tenants that arrive at the same time.
	reserveRequests = 4
	// In a large bucket, a most-served tenant must also leave at least 1/reserveLeastParts of the
	// bucket's size, for a new tenant's first batch of requests.
	reserveLeastParts = 32
	// The tokens reserved for other tenants never fill the bucket: space for this many requests
	// stays unreserved, so that a busy tenant can save up for requests that arrive close together.
	// In a small bucket, that space is at most half of the bucket.
	headroomRequests = 6
	// In a large bucket, at least 1/headroomParts of the size stays unreserved.
	headroomParts = 8
	// A tenant that has received more than its fair share must leave extra tokens in the bucket, up
	// to the cost of leadRequests large requests. At least 1/leadSpareParts of the bucket space
	// above the normal reserve stays free.
	leadRequests, leadSpareParts = 6, fullParts / headroomParts
	// No reserve extends into the top 1/fullParts of a bucket. A bucket filled to that level counts
	// as full.
	fullParts = bucket.NearFullParts
	// Even tenants that have received far less than their fair share must leave some tokens, up to
	// 1/tailParts of the normal reserve, so that the least-served among them goes first.
	tailParts = 32
)

// contendedRounds is the number of rounds for which a class lends no tokens to other classes, and
// begins no new busy period, after it has refused a request. They are counted from the start of that
// round. One round is not enough, because a busy tenant's batches may be more than a round apart.
const contendedRounds = 3

// The trim is a feedback correction to the number of tokens reserved for low-traffic tenants. It
// rises when such tenants are refused, and falls when tokens overflow the bucket.
const (
	// The correction reserves extra tokens for at most this many large requests, which covers the
	// random variation in the other tenants' peak demand.
	trimRequests = 3
	// In one round, refusals of tenants that are far behind raise the reserved tokens by at most
	// 1/missedParts of the bucket, so that one flood cannot reserve the entire bucket.
	missedParts = 8
	// The correction to the reserve (the trim) decays over the time in which the class earns this
	// many full buckets. That is long enough for the correction to persist between a tenant's
	// batches.
	trimDecayBuckets = 16
	// A refused client waits at least a second, the minimum Retry-After. A bucket is assumed to
	// fill up during that wait if it holds at most 1 + 1/sleepMarginParts seconds' worth of tokens.
	sleepMarginParts = 2
	// This applies to a bucket that fills up while refused clients wait for their Retry-After.
	// After a round in which a tenant got less than its fair share, the reserve rises by
	// 1/sleepRaiseParts of the bucket.
	sleepRaiseParts = 6
)

// These constants apply to deep buckets (see run.go). Up to shortRun consecutive requests of one
// tenant do not raise the reserve that it must leave. After longRun requests, the tenant must leave
// almost the same reserve as a most-served tenant: only 1/runSpareParts of that reserve still
// depends on the tenant's lag.
const shortRun, longRun, runSpareParts = 2, 4, 8

// Tokens are earmarked for a refused request only if it costs more than 1/earmarkParts of the
// bucket. Smaller requests are protected by the reserve.
const earmarkParts = reserveRequests

// earmarkGrace is the maximum extra time for which tokens stay earmarked for a refused sender after
// they become available. It allows for network latency and for a Retry-After that is rounded up to
// whole seconds.
const earmarkGrace = int64(time.Second + 250*time.Millisecond)

// Early retries and retry scheduling.
const (
	// A sender that retries aggressively is charged 1/feeParts more against its fair share.
	// Retry-After is rounded up to whole seconds, so a client that obeys it misses some tokens; the
	// fee must outweigh that loss.
	feeParts = 4
	// A sender counts as aggressive once its refused early retries exceed this multiple of its
	// tenant's fair share. A few parallel calls to one URL stay below that.
	freeRepeats = 4
	// After a client obeys Retry-After, the fee on aggressive retries applies for this many rounds,
	// which is longer than retryHorizon.
	waitingRounds = 16
	// A sender can accumulate unused retry budget up to this multiple of the window (the maximum
	// lag). That is enough for the refusals of one batch of requests.
	retryWindows = 4
	// Retry times are spread over this duration, which most clients are willing to wait.
	retryHorizon = int64(10 * time.Second)
	// At low rates, retry times are spread over the time in which the node earns the tokens for
	// this many requests, if that is longer than retryHorizon.
	horizonRequests = 4
	// The gap between scheduled retries is shortened by 1/retryEarlyParts, so that the rate is
	// fully used even if some clients give up.
	retryEarlyParts = 3
	// The gap between scheduled retries is shortened by at most this duration. At low rates an
	// early retry time is not needed, since the bucket stores unused tokens, and it could waste one
	// of the client's few attempts.
	retryEarlyMax = int64(20 * time.Millisecond)
	// retryGapMax caps the gap between scheduled retries, because a longer gap would only make
	// clients give up.
	retryGapMax = int64(time.Minute)
)

// These constants order the requests of one tenant. Offsets are fractions of the window, the
// maximum lag in the fair order.
const (
	// If a tenant uses a single key and address, its three request priorities are ranked
	// 1/priorityParts of the window (the maximum lag in the fair order) apart. An early retry
	// counts as one priority lower.
	priorityParts = 3
	// In a tenant with several flows (keys and addresses), each flow has a lag of up to half a
	// window in either direction. High-priority requests are moved forward by highEighths eighths
	// of a window, and low-priority requests back by lowEighths eighths. For these requests the
	// flow's lag is divided by highLagParts or lowLagParts, so that the lag cannot outweigh the
	// priority.
	highEighths, highLagParts = 5, 3
	lowEighths, lowLagParts   = 4, 2
	// innerLagGain multiplies the lag of an inner level (such as an address) before it is added to
	// the level above (its key). A batch of requests uses up the lag of every level at once. With
	// this factor, the combined lag still covers half a round's worth of requests.
	innerLagGain = 2
)
