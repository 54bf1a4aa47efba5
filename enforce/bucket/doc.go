// Package bucket implements the token buckets of one budget at one node. It deals with rates and
// classes only. Package admit calls it for each request, and package tenant adds fairness on top.
//
// Its API may change at any time.
//
// Start at take.go, which checks and takes tokens. group.go and segment.go turn a share into
// buckets, and depth.go sizes them. tenant_rate.go, allowance.go and shared.go add per-tenant
// rates, long-window allowances and shared buckets. stripe.go, lease.go, refusal_cache.go and
// prepaid.go are for speed only; skip them at first.
//
// # Model
//
// A [Group] has one token bucket for the budget and one for each class. A decision charges both a
// class and the budget, or neither. A bucket contains min(C-U, cap) tokens. The credit C is the
// integral of its rate over time, and the atomic counter U is the credit that was spent or has
// overflowed. C is computed from the time and an immutable segment (an interval of constant rates),
// so no timer refills the buckets. A new share only changes the slope of C, so tokens carry over
// and no update grants a fresh burst.
//
// A share arrives as a step-down schedule, with one segment for each step. Decisions advance to the
// next segment themselves, so a loan from a peer expires on time even if the control loop is
// paused.
//
// # Borrowing between classes
//
// A class with too few tokens may charge another class's bucket instead of its own, starting with
// the class of lowest priority. The lender must remain half full, and so must hold the request's
// cost plus half its size. A lower borrower must leave more, so a higher one is served first. No rate moves and nothing is repaid, so a lender that becomes busy
// immediately has half its burst and its entire rate.
//
// For example, classes A and B each have 100 units/s and a burst of one second, and all buckets are
// full: 100 tokens in each class and 200 in the budget. A is idle and B is flooded. B admits 100
// requests from its own bucket and 50 from A's, which leaves 50 tokens in A and 50 in the budget.
// From then on B admits 200/s: its own rate, plus every token that A earns above 50. When A's
// traffic returns, A can admit 50 requests at once and 100/s afterwards. While A uses its entire
// rate, its bucket does not rise above 50, so B is back to 100/s.
//
// # Units
//
// Costs are integer units (a request, a byte). Rates, credit and caps are in micro-units (1 unit =
// 1,000,000). Time is int64 nanoseconds of the lease clock (CLOCK_BOOTTIME). Credit wraps around at
// 2^64 and is only ever compared by signed difference; segments are short enough that a difference
// stays under 2^63.
//
// # Invariants
//
//   - Credit rounds down: in any interval a bucket gives at most rate x time + cap, to within one
//     micro-unit (a millionth of a request).
//   - A bucket starts empty, because a restarted node must not add a second burst to the one that
//     its previous incarnation may just have granted. Only [Group.Transfer] and [View.Deposit] add
//     tokens.
//   - A bucket whose rate is 0 stores no tokens, unless it has capacity in a shared bucket of one
//     burst. After the end of its schedule, no bucket stores any.
//   - A refused request takes no tokens.
//   - In any window of w seconds the admitted cost is at most rate*w + rate*burst, plus one request
//     where rate*burst is below one request. In a deep bucket, rate*burst counts as at least
//     DeepRequests. With a shared bucket, the node's bucket capacity replaces rate*burst
//     (shared.go).
//
// # Concurrency
//
// Everything is safe for concurrent use. A decision waits for no lock and allocates nothing;
// changes of the share block only each other.
package bucket
