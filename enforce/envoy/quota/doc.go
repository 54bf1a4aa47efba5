// Package quota implements Envoy's rate limit quota service (RLQS), version 3
// (envoy.service.rate_limit_quota.v3). Each Envoy decides requests locally, from token buckets that
// this node assigns and renews. The same planner serves nginx and HAProxy, which poll over HTTP
// (poll.go); proxy.go explains how they differ, asking.go which quotas they get, and steady.go how their
// idle classes stay out of polls.
//
// Its API may change at any time.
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
// Assigned rates are delegated out of the class's share (delegation.Schedule.Delegate), so Envoys and the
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
// The node therefore decides light traffic, which is under 8 requests a second with the default burst,
// and the first 100 requests a second that a class borrows from other classes. When traffic moves
// elsewhere, a proxy's quota returns to the node in about 0.3 s. A killed proxy's quotas are reassigned
// after 2.3 s. A reload does not affect quotas; a new HAProxy process asks the node until it has some.
//
// # The protocol of nginx and HAProxy
//
// A proxy polls with POST /v1/quota?asks and Content-Type: application/json, and keeps only one poll in
// flight at a time. Here are a poll and its response:
//
//	{"holder":"0567c6d8cd518fd4","got":17,
//	 "buckets":[{"budget":"origin","class":"confirmed","admitted":120,"refused":31}]}
//
//	{"answer":18,"again":0.25,
//	 "buckets":[{"budget":"origin","class":"confirmed","cost":1,"rate":812.5,"burst":81.25,"ttl":2}]}
//
// A poll has these fields:
//
//   - holder is a random client ID. The client generates a new one whenever it creates the memory that
//     holds the buckets.
//   - got is the answer number of the latest response that the client has applied, initially 0. The node
//     then releases the quotas of earlier responses.
//   - last (optional) says that the client has stopped admitting requests, and returns these buckets.
//   - more (optional) says that this poll is one batch, and another with further buckets follows at once.
//     The node computes new rates only after the last batch. The client keeps a separate got for each batch.
//   - cost is the units that one request costs; default 1.
//   - admitted, refused and limited are units since the previous poll, even if that poll failed. limited
//     counts refusals by a tenant's own limit.
//   - asked is the units since the previous poll that found no token, and that the node decided.
//   - tenants (optional) lists the same counts per tenant, each with a name or with "rest":true.
//
// A response has these fields:
//
//   - rate and burst are the refill rate in units per second, and the bucket's size. A bucket starts empty,
//     and a change of these values adds no tokens.
//   - ttl is the quota's lifetime in seconds, measured from when the poll was sent. Stored tokens expire
//     with the quota.
//   - shadow says that the client should ask the node about every request, and refuse none by itself.
//   - again is the seconds until the next poll.
//   - full (optional) names the maximum that was reached, if buckets are missing for that reason.
//
// A response omits unknown budgets; see [Service.ServePoll] for unknown classes. A poll may contain at most
// 8 MiB, 16,384 buckets and 131,072 tenants. An error response has one line of text, and one of these statuses:
//
//   - 400: the poll is invalid.
//   - 403: the peer is untrusted, or a browser sent the poll cross-site.
//   - 421: Host is not an IP address, a name without a dot, or a name in admin.hosts.
//   - 503: the node is starting or stopping, or already has 1,024 proxies. A poll over 16 KiB also gets 503
//     while the polls in progress total 16 MiB.
//
// A client that omits ?asks declares that it decides every request by itself. It gets quotas for idle
// classes too. Its buckets hold the whole burst, but unless the node has just started, only after twice
// gossip.term. As long as such a client polls, its node exchanges no tokens with its peers, and raises the
// alarm "snippet".
//
// [gate.Gate.ServeAsk] describes how a proxy lets the node decide one request.
//
// # Sessions
//
// With a session, a client can leave idle buckets out of its polls. To begin one, it sends "session":0 in a
// poll with all buckets. In later polls, it sends the session of the response to that first poll:
//
//	{"holder":"0567c6d8cd518fd4","got":31,"session":19,"buckets":[]}
//
//	{"answer":32,"again":0.25,"buckets":[],"session":19,"renew":2}
//
// A session adds these fields:
//
//   - steady, in a quota, lets the client omit this bucket until it has counts to report, or gets a quota
//     for it that is not steady. A class becomes steady once it has had no request for 10 s.
//   - renew, in a response, is the new ttl of each bucket whose latest quota in this session was steady. It
//     applies after the response's quotas. If a poll has several batches, only the last response has it.
//   - session, in a response, has ended if it is missing, or differs from a nonzero session in the poll. The
//     client then begins a new one.
//   - got, in a bucket, optionally replaces the poll's got for this bucket, for a client whose batches vary.
//
// In a session, the response to a poll's last batch may have quotas for up to 24 buckets that the poll did
// not list. The client includes those buckets in later polls.
//
// # Limitations of RLQS
//
// Moving capacity between Envoys takes a report and a TTL, and meanwhile the rate that an Envoy
// holds is unavailable to others: classes do not lend each other tokens, and a recall of borrowed
// capacity waits until the Envoys' assignments have expired. Tenants are not limited inside an
// Envoy. The bound assumes that Envoys apply and expire assignments at most Transit late. An Envoy
// that was paused may apply an old assignment when it resumes, for one more TTL.
//
// Even with a TTL of 10 s, an Envoy can be without its full quota in these cases:
//
//   - It can lack an assignment for a few seconds after a restart, or while a peer recalls a loan from its node.
//   - With takeover, a restarted node resumes quotas only from the part of its base that peers cannot take over.
//   - A node admits nothing from its base for the TTL + 0.6 s if it starts on another machine, after a reboot,
//     or after a stop of more than about 11 s.
//
// # Concurrency and hostile clients
//
// The planner is pure: given the time and the reports, it returns what to send. One lock guards it.
// The number of streams, the buckets per stream and in total, and the size of a bucket id are
// bounded. Reported counts are bounded too, and time_elapsed is used only for the first report of a
// bucket, and then clamped.
package quota
