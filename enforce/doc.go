// Package enforce admits or refuses requests, using only the local node's share of a budget.
//
// A [Limiter] enforces one budget. The node sets its share with [Limiter.SetSchedule], and feeds
// its [Counts] into an [Estimator] to measure demand. [Limiter.Decide] admits or refuses a request,
// and [Reason] lists the outcomes. A [Request] can name a tenant, which may have its own rate limit
// ([TenantConfig]) or a fair share ([FairConfig]). [DecideAll] charges several budgets atomically,
// and [AdjustAll] corrects costs that are known only afterwards. The package's Example shows the
// caller's loop.
//
// A frontend turns one kind of request into decisions. It finds the limiter through [Limits], which
// the node supplies. The frontends are the subpackages gate (reverse proxy, forward-auth), envoy
// (RLS), envoy/quota (RLQS) and limit (Go programs). Package answer writes HTTP refusals and their
// headers.
//
// # Guarantees
//
// Costs are integer units (a request, a byte). Time is int64 nanoseconds of the lease clock
// (CLOCK_BOOTTIME). There is one token bucket for the budget and one for each class, and a decision
// charges both or neither.
//
//   - In any window of w seconds the admitted cost is at most rate*w + rate*burst, plus one request
//     where rate*burst is below one request. With [Leeway].Deep, rate*burst counts as at least
//     DeepRequests.
//   - Buckets start empty, and no change of the share grants a fresh burst.
//   - A refused request takes no tokens. Outside fair classes, it has no effect on new requests.
//
// # Concurrency
//
// A Limiter is safe for concurrent use; an Estimator is not. Decide waits for no lock and allocates
// nothing; SetSchedule calls block only each other. The package reads no clock, starts no goroutine
// and does no I/O.
//
// # Where to look
//
// This package only validates configurations and forwards calls. The implementation is under
// internal/:
//
//   - admit: the steps of an admission decision. Start here.
//   - tenant: per-tenant buckets, fair scheduling and usage accounts.
//   - repeat: detection of retries that arrive before their Retry-After.
//   - bucket: token buckets, and borrowing between classes.
//   - delegation: rates delegated to proxies such as Envoy ("carving" in this package's API).
//   - meter: demand estimation from counters.
package enforce
