// Package quota implements Envoy's rate limit quota service (RLQS), version 3
// (envoy.service.rate_limit_quota.v3). Each Envoy decides requests locally, from token buckets that
// this node assigns and renews. The same planner serves nginx and HAProxy, which poll over HTTP
// (poll.go); proxy.go explains how they differ, asking.go which quotas they get, and steady.go how their
// idle classes stay out of polls.
//
// quota.go and stream.go are the I/O layer. planner.go, pool.go and sub.go decide the assignments,
// meter.go estimates demand, and plausibility.go caps implausible reports.
//
// # Model
//
// Each stream is one data plane. It reports what it admitted and refused in each of its buckets,
// and gets an assignment for each: a token bucket that it enforces until the assignment's time to
// live (TTL) expires, unless it is renewed. A bucket id is matched like a descriptor of the rate
// limit service, and belongs to one class of one budget. All buckets of a class form a pool.
// Assigned rates are delegated out of the class's share (enforce.Limiter.Carve), so Envoys and the
// node's other frontends together never exceed the share.
//
// # What a data plane may be spending
//
// There are no acknowledgements, so a data plane may be enforcing any assignment that has not
// expired. A subscription (one bucket of one stream) therefore counts as the highest rate sent to
// it within the last TTL, plus one percent, plus Transit. A lower rate is sent at once, but the
// difference goes to others only when the old assignment has expired. For example, with a TTL of 2
// s and a Transit of 250 ms, a cut from 100/s to 40/s frees 60/s about 2.27 s after the 100/s was
// last sent.
//
// The assignments of a lost stream also count until they expire. An Envoy that reconnects in time
// resumes them (resume.go), even after a restart of the node.
//
// Envoy reports every 5 s, and reopens a lost stream only with its next report. So assignments are
// renewed unprompted, and a batch that is late is planned again instead of ending the stream.
//
// # Tokens
//
// Envoy may start a changed bucket full, so those initial tokens must be paid for. A larger bucket
// is sent once its tokens have accrued from rate that was reserved but unused. A smaller bucket
// gets at most the tokens that will accrue under the old reservation. In any period, a subscription
// admits at most its reserved rate plus one bucket, which is an eighth of the budget's burst.
//
// # Shares
//
// A pool is split by max-min fairness over reported demand, in exact integers, among its data
// planes and the node's other frontends for that class. The remainder is shared in proportion to
// demand. Assignments change as little as possible. An Envoy's rate is rounded down to whole tokens
// per whole seconds, since Envoy truncates both.
//
// # Quotas of nginx and HAProxy
//
// These proxies ask the node about each request that finds no token. Such a proxy gets the rate that
// it has needed throughout the last 2 s, and up to twice its traffic if the node has tokens to spare.
// A quota takes along only the part of the node's bucket that follows a rate, usually a quarter
// (sharedbucket.RateDepth). A proxy gets no quota whose bucket would store less than two requests.
//
// # Limitations of RLQS
//
// Moving capacity between Envoys takes a report and a TTL, and meanwhile the rate that an Envoy
// holds is unavailable to others: classes do not lend each other tokens, and a recall of borrowed
// capacity waits until the Envoys' assignments have expired. Tenants are not limited inside an
// Envoy. The bound assumes that Envoys apply and expire assignments at most Transit late. An Envoy
// that was paused may apply an old assignment when it resumes, for one more TTL.
//
// # Concurrency and hostile clients
//
// The planner is pure: given the time and the reports, it returns what to send. One lock guards it.
// The number of streams, the buckets per stream and in total, and the size of a bucket id are
// bounded. Reported counts are bounded too, and time_elapsed is used only for the first report of a
// bucket, and then clamped.
package quota
