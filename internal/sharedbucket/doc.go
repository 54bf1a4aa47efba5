// Package sharedbucket makes the token buckets that all nodes have for one budget act as a single
// bucket. Package core runs an [Account] for each budget and carries its messages. Package enforce
// implements [Buckets].
//
// # Model
//
// Each node owns a part of the shared bucket's capacity, in proportion to its base, and stores tokens
// in it. A node that lacks tokens sends a Request to its peers (request.go). Each peer withdraws stored
// tokens from its bucket and returns them in a Grant (grant.go). For tokens that do not fit into its
// own capacity, the node also borrows capacity for one [Term] at a time. Rates move between nodes by
// loans; this package moves only stored tokens and capacity.
//
// Two policies decide what to ask for and what to give. By default the bucket holds one burst, for
// bursts of small requests such as a web page (burst.go), or for a large one (claim.go). For calls to a language model it holds
// about one period ([Depth]), like the provider's own bucket, and one call may need most of it.
//
// In a bucket that holds a period, a refused call counts as demand with its full size. A tenant that misses
// its cache on purpose gets ahead by the calls that it sends before the first miss is known. A canary's limit
// applies only at the canary node, and a rollback does not undo its spending.
//
// Such a bucket starts full at a bootstrap, and so at every start of a single node without a data directory. A node
// that restarts cleanly earns no tokens for its downtime. One that leaves a cluster with automatic membership loses its tokens.
//
// forgone.go keeps the tokens that a lowered rate withholds. message.go has the wire format, and
// buckets.go the interface to package enforce. There, and in rule names, capacity is called "room".
// docs/internals/protocol.md states the rules, and docs/reference/demand.md and
// docs/reference/shared-buckets.md the resulting behaviour.
//
// # Invariants
//
//   - A token is in at most one place. It leaves the donor's bucket before the grant is sent, a
//     duplicate request gets the same grant, and the requester accepts one grant per request (rules
//     "grant-once" and "grant-exact").
//   - The donor withholds the capacity that it lent, and the capacity of the tokens in transit, for
//     longer than the requester may use either (rules "shrink-first", "capacity-expires" and
//     "grant-expires"). So the tokens stored at all nodes and in transit never exceed the sum of the
//     nodes' own capacities.
//   - Messages may be lost, delayed, duplicated or reordered. That can lose tokens, but never
//     creates any.
//
// # Example of a bucket that holds a period
//
// Nodes A, B and C share 180,000 tokens per minute, or 1,000 per second each. The depth is 57 s, so
// each owns a capacity of 57,000. B and C are idle and full. A is empty, and refuses a call of
// 20,000 tokens.
//
// A requests enough to fill its bucket: 28,500 from each peer. B withdraws 28,500 tokens, shrinks
// its bucket by the same amount so that it cannot refill while they are in transit, and sends the
// grant. C does the same. A deposits the tokens and admits the call. Its next request acknowledges
// the grants, and B and C restore their capacity. Without an acknowledgement, they restore it after
// 2.25 s, when A can no longer accept the grants.
//
// A call of 80,000 tokens needs a bucket a quarter larger than its cost: 100,000. So A also borrows
// 21,500 of capacity from each peer, along with tokens to fill it. A renews that capacity every
// half second while it is needed. If A is paused, the borrowed capacity and the tokens in it expire
// 2 s after the last request, before the peers reuse it.
//
// # Units and concurrency
//
// Amounts are micro-units, and times are nanoseconds of the lease clock. One goroutine owns an
// Account.
package sharedbucket
