// Package enforce admits or refuses requests, using only the local node's share of a budget.
//
// Programs use it through package limit. Apart from the types that limit exposes, its API may change at any time.
//
// A [Limiter] enforces one budget. The node sets its share through [Limiter.Schedule], and measures demand
// from its [Counts]. [Limiter.Decide] admits or refuses a request, and [Reason] lists the outcomes. A
// [Request] can name a tenant, which may have its own rate limit ([TenantConfig]) or a fair share
// ([tenant.FairConfig]). [DecideAll] charges several budgets atomically, and [AdjustAll] corrects costs that
// are known only afterwards. The package's Example shows the caller's loop.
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
//     bucket.DeepRequests.
//   - Buckets start empty, and no change of the share grants a fresh burst.
//   - A refused request takes no tokens. Outside fair classes, it has no effect on new requests.
//
// # The steps of a decision
//
// A frontend fills in a [Ticket] for each budget that the request draws on, and the tickets go through four steps:
//
//  1. Resolve looks up the request's class, its tenant, and the record of
//     an earlier refusal if the request is a retry.
//  2. Check tests every limit of every ticket without taking tokens, so a
//     call that one budget refuses costs the other budgets nothing. A call
//     with a single ticket skips this step.
//  3. Take charges the tenant, the class and the budget. If one of them
//     refuses, the others are refunded and the ticket records the cause.
//  4. Count records the outcome in the demand counters, in the tenant's
//     fair position, and in the table of early retries.
//
// The frontend keeps the tickets, to obtain the limit to report to the client, and to adjust or
// refund the cost.
//
// # Reading order
//
//   - ticket.go: the four steps.
//   - tenant/tenant.go: tenant lookup, and the tenant's own buckets.
//   - tenant/reserve.go: the tokens that a tenant of a fair class must leave for other tenants.
//   - bucket/take.go: the tokens of class and budget.
//   - after.go: Retry-After, quotas, refunds and corrections.
//   - binding.go: the choice of the limit that is reported to the client.
//
// all.go runs the same steps for several tickets. wait.go and fetch.go let a request wait for
// tokens from peers, and shared.go connects the limiter to that exchange. period.go replaces check and take for a
// bucket that holds a period. completed.go charges costs that are reported without a prior admission. fastpath.go is
// for speed only: it decides the common cases without a ticket, with the same results.
//
// # Where a limit that needs another node belongs
//
// Between check and take. After check, a request that this node refuses anyway causes no message.
// Before take, no tokens are held while the response is in flight. Resolve would look up the node's
// local part of such a limit, and check would report a shortage with a dedicated cause. This
// package never blocks, so the frontend would wait for the response, count nothing meanwhile, and
// restart the tickets. Take would then charge the fetched tokens together with the tenant's bucket.
//
// # Where a request waits
//
// In the frontend, after count. A refused ticket holds no tokens, and its cause shows whether waiting can help.
// [Wait] makes the decisions of a wait, and package tokenwait blocks a goroutine for it. The request is counted once,
// with its final outcome; until then it is demand as part of its queue (backlog.go). In shadow mode, a copy of the ticket
// waits in place of the request (shadow.go).
//
// # Concurrency
//
// A Limiter is safe for concurrent use. A Ticket has one owner. No decision blocks, only a request
// that begins to wait allocates, and the package reads no clock, starts no goroutine and does no I/O.
package enforce
