// Package demand measures the demand of each class of a budget at one node, and decides which of its
// requests may wait for tokens from peers. Package share turns the demands of all nodes into rates,
// package sharedbucket fetches the tokens, and package enforce decides each request.
//
// The transcripts in testdata show the rules below on three nodes, and docs/reference/demand.md
// describes their effects for users.
//
// # Model
//
// Classes are listed from the highest priority down, and each has a reserve, which is its part of the
// limit. A class's base at a node is its reserve times the node's part of the weights. Its bucket there
// holds the base times the budget's burst, which is 1 s by default, or a twentieth of the period for a
// limit per minute, hour or day. Three equal nodes with 300/s and one class each have a base of 100/s and
// a bucket of 100 tokens. The buckets are full after a few seconds without traffic.
//
// Two things move between nodes. Rate follows demand, by loans: the allocation gives a class its reserve
// at whichever nodes demand it, and also what other classes leave. That takes a few round trips. Stored
// tokens are fetched from peers in one round trip, and serve a burst until then. Only a quarter of a
// bucket's size moves with its rate, so a node that has lent all of its rate can still store 75 of those
// 100 tokens. It earns no new ones until it demands rate again.
//
// # Admitted, waiting or refused
//
//  1. A request is admitted at once if the node has a token that no waiting request needs. A class that
//     has run out may also take tokens from the upper half of the other classes' buckets, both at the
//     node and at the peers that it fetches from. So during another class's flood, a class finds about
//     half of its tokens at every node, and a little less at one that has lent its rate.
//  2. Otherwise it is refused at once if its caller cannot wait, if it is an early retry, if its class
//     is flooded at this node, or if too many requests are waiting already.
//  3. Otherwise it waits, in order of arrival, for at most a second. It is refused if no token has
//     come by then.
//
// A request whose caller has asked to wait skips step 2, and waits until its own deadline.
//
// As many requests may wait as could be served in time. That is the sum of two parts:
//
//   - Half a second of the rate that the class could get at this node, but at least four requests. In
//     a cluster without other traffic, that rate is the whole limit.
//   - Half of the size of the class's buckets at the peers that get all of their demand or demand at
//     most their base, which includes idle peers. This part falls linearly to zero during the first two
//     seconds of a shortage.
//
// So of 500 simultaneous requests at one of the three nodes above, 100 are admitted at once, about
// 150 + 100 wait and are then admitted, and the others are refused at once.
//
// A class has a shortage at a node while any of its requests wait there, or while the allocation does
// not cover its demand and it has refused a request in the last second. After two seconds of shortage
// the class is flooded at that node, and any request then counts like a refusal, except in an overloaded
// fair class. The requests that are waiting continue to wait, but later ones that find no token are
// refused at once. Other classes, and the same class at other nodes, may still wait. The class may wait
// again at most 0.2 s after the shortage has ended. In a flooded class that tenants share fairly, a
// tenant that is far below its share may still wait.
//
// An overloaded fair class also has a shortage wherever a tenant asks for more than its share, even while
// fetched tokens serve that tenant. A client that sends one request at a time is refused after two seconds
// like any flood. It can escape that, and merely be slowed down to the limit, if it often pauses or changes
// nodes, or if the other nodes are flooded only by early retries. In a fair class, a tenant that is behind
// goes first with a burst of at most 80 requests at one node.
//
// An early retry, or repeat, is a request that its client sends again before the Retry-After of a
// refusal has elapsed. It never begins to wait, and it must leave the last quarter of the bucket to new
// requests. One request in each Retry-After interval counts as new, and so do those that were waiting
// already at the time of the refusal.
//
// A request whose caller has asked to wait is served in order at its node, and nodes with queues divide the
// class's rate as in a flood. If several nodes have queues, its refusal may come only at its deadline.
//
// A node's bucket is smaller for a few seconds after the node has gained its base, as after a restart. In a
// fair class, a tenant near its share can lose requests when a heavier tenant arrives.
//
// # Fetching
//
// A class that is not flooded fetches tokens for its waiting requests. It also fetches ahead, before
// any request waits, if its tokens and its rate would not cover as many requests in the next 100 ms as
// arrived in the last. It asks the nearest peers, each for at most half of that peer's bucket, and asks
// again while it lacks tokens. A peer that had too few is asked again after a quarter of the time that
// the callers can wait, but after at most 200 ms. A peer's grants of the last two seconds, of all classes,
// add up to at most three quarters of its bucket, and it grants nothing while requests of that class wait
// there.
//
// A flooded class only collects tokens from the top quarter of its peers' buckets, which would soon
// overflow. A peer that has lent all of its rate has none of those. Nothing is collected while demand
// follows the bucket level. During a flood, the first page at a node whose bucket is empty may wait longer
// than later ones.
//
// Nothing waits or is fetched on a single node, with a burst of 250 ms or less, at a node where a class
// has a cap, or if the limit is so low that the nodes take turns to get all of it (pace.Pooled). A
// budget whose shared bucket holds a period has other rules for both; see package sharedbucket.
//
// # Reasons for demand
//
// The rules apply in this order. Each raises the demand to the stated rate, unless it says "instead".
// The [Reason] is that of the last rule that changed the demand.
//
//	traffic         The rate of new requests, whether admitted, waiting or refused. It is averaged over
//	                about two seconds, but follows a large change at once.
//	waiting         Traffic, plus the rate that serves the requests that wait for peers in a quarter of
//	                a second. That addition does not fall until none of them is left.
//	refill          Traffic, plus half of the base that traffic leaves, from when the bucket is below a
//	                quarter until it is almost half full. It applies if the class has recently had
//	                requests, or a peer has asked for its tokens, unless that peer demands the whole
//	                limit. Only the larger of waiting and refill counts.
//	retries         Traffic plus early retries, up to the base.
//	refusal         The base, for a while after a refusal: in a slow budget, until an average node has
//	                earned four requests; in others for two ticks, if retries hold the spare rate.
//	queue           Traffic, plus the rate that serves a frontend's own queue (the wait setting, or Wait
//	                in Go) in a quarter of a second, up to the limit.
//	long-queue      The base, if that addition exceeds the traffic.
//	starting        The configured base, while requests are queued for the node's first share.
//
// Then retries and refusal extend to the base that the node's other classes do not demand. The early
// retries beyond that are gossiped apart from the demand, up to the limit, and get only rate that no new
// request in the cluster needs. If traffic and retries together exceed the limit, some retries are always
// gossiped, because they show that the class is overloaded.
//
// One of the next four rules applies if demand follows the bucket level. That is so in a budget whose
// shared bucket holds a period, in a slow budget with variable costs, and in a slow budget with a fair
// class while some node refuses requests.
//
//	bucket-full     Instead, almost nothing.
//	bucket-stocked  Instead, little more than the traffic, if the node has enough while peers are short.
//	no-base         A tiny rate, so that a node without a base can keep tokens from peers.
//	bucket-filling  The base.
//
// The last two rules apply to every budget.
//
//	debt            The base, or the rate that repays a negative balance in a second if that is more.
//	leaving         Instead, nothing, while the node stops.
//
// Requests above a tenant's "each" are no demand. A paused connection counts with the rate that it sent before
// the pause, but not for a single tenant. A node that is short of CPU counts requests late, so its demand
// falls and then jumps.
//
// A budget is slow if its limit is written per minute, hour or day, and an average node earns fewer than
// five requests a second. Its traffic is averaged over the time in which such a node earns 15 requests.
// With turns, a node that refuses a request joins a queue, and the first node in it borrows the entire limit
// until it has one token. A new budget with turns starts with one token at one node.
// Without turns, its requests wait and fetch as any others, but only for the tokens that
// its peers have stated and that half a second earns.
//
// # Files, units and concurrency
//
// demand.go has the [Meter], class.go the estimates of one class, and rules.go the rules for demand.
// waitlimit.go decides who waits, burst.go what is fetched, and level.go has the rules for the bucket level.
// withheld.go counts paused connections, and stall.go compensates for a pause of the process. idle.go
// and sleep.go save work for budgets without traffic, and deferred.go between rare requests.
//
// A request counts with its cost in units. Times are nanoseconds of the lease clock, and a tick is the
// gossip interval, 200 ms by default. One goroutine owns a Meter.
package demand
