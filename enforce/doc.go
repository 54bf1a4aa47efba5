// Package enforce admits or refuses requests, using only the local node's share of a
// budget.
//
// A [Limiter] enforces one budget. The node gives it a share by [Limiter.SetSchedule], and
// reads its [Counts] into an [Estimator] to learn the demand. [Limiter.Decide] admits or
// refuses, and [Reason] lists the outcomes. A [Request] can name a tenant, which may have a
// bound ([TenantConfig]) or a fair part ([FairConfig]). [DecideAll] charges several budgets or
// none, and [AdjustAll] corrects costs that are known afterwards.
//
// A door turns one kind of request into decisions. It finds the limiter through [Limits],
// which the node supplies. The doors are the subpackages gate (reverse proxy, forward-auth),
// envoy (RLS), envoy/quota (RLQS) and limit (Go programs). Package answer writes HTTP refusals
// and their headers.
//
// # Promises
//
// Costs are whole units (a request, a byte). Time is int64 nanoseconds of the lease clock
// (CLOCK_BOOTTIME). There is one token bucket for the budget and one for each class, and a
// decision charges both or neither.
//
//   - In any window of w seconds the admitted cost is at most rate*w + rate*burst, plus one
//     request where rate*burst is below one request. With [Leeway].Deep, rate*burst counts
//     as at least DeepRequests.
//   - Buckets begin empty, and no change of the share grants a fresh burst.
//   - Refused work takes no token, and outside fair classes changes nothing for new requests.
//
// # Concurrency
//
// A Limiter is safe for concurrent use; an Estimator is not. Decide waits for no lock and
// allocates nothing; SetSchedule calls exclude each other only. The package reads no clock,
// starts no goroutine and does no I/O.
//
// # Where to look
//
// This package only checks configurations and forwards. The work is done under internal/:
//
//   - admit: the way of a request. Start here.
//   - tenant: a tenant's bound, fair standing and account.
//   - repeat: requests that come back before their Retry-After.
//   - bucket: shares, buckets and lending.
//   - carve: rates that Envoys enforce themselves.
//   - meter: from counters to demand.
package enforce
