// Package keylimit enforces a separate rate limit for every key, such as an API key or a client
// address, across all nodes of a cluster.
//
// A frontend gets the current [Limits] from the [Service], hashes the request's key, and builds one
// [Charge] for each amount that applies (10/s and 1000/hour are two amounts). The [Counter] then
// admits all charges of the request or none. It is the I/O layer around the pure core in package
// replication: it adds a lock, a clock, and one goroutine that sends packets. Everything here is
// safe for concurrent use.
//
// # Where a key's count is stored
//
// A key hashes to one of 4,096 slots. Each slot has an owner node, which counts its keys, and one
// replica node, which takes over if the owner fails. replication/view.go chooses the two nodes, and
// replication/replicator.go copies changed counts to the replica ten times a second. The counts of
// a strict limit are instead recorded by a majority of all members before a request is admitted
// (replication/proposer.go and replication/voter.go). Package internal/node/keylimits also saves
// the counts to disk.
//
// # Special cases
//
//   - A model call's whole estimate is charged in place of a hold if the limit is strict, the key
//     has 4,096 calls in progress, or the table is full. It stays charged if the node crashes.
//   - If a budget refuses a request that a key limit with classes has admitted, the key's bucket
//     is refunded, but the reserve of the request's class is not.
//   - A queued call whose node has no leased tokens takes a round trip to the owner, so that node
//     admits one queued call in each round trip, and the other nodes use the rest. Nodes that are
//     too distant for the units to last until their calls arrive share about one turn in every
//     eight round trips (replication/waitlists.go).
//   - An operator's reset stays in the list of overrides until the key's longest window has passed
//     and the key has no count.
//   - A strict request needs several attempts to reach a majority if packets are lost, or if the
//     members or the key's owner change meanwhile.
//   - A strict sliding window frees each unit late, by up to three round trips and a 24th of its
//     period.
//   - A refusal for lack of a slot, or because of other requests' holds, starts no ban. If an amount
//     is still used up when a ban ends, the next request starts another.
//   - Requests in progress keep their slots when the number of slots is lowered.
//   - Leased tokens are missing from the remaining quota that clients see. On a LAN, that figure is
//     still exact for a client that sends one request at a time, under any limit below 2,000 requests
//     per second.
//   - With estimated costs and a period of an hour or more, a client on a LAN that sends one request
//     at a time exceeds its limit by at most its last call.
//   - The hold of a model call keeps out only other model calls. Other requests may use the held part.
//   - A queued call that another limit holds up, or whose node does not respond, delays no other call.
//   - When a node pauses, a hold can expire or be reported as not open, and a refund can be lost. Under
//     a strict limit, a cost that is settled at two owners counts twice.
//   - A full table can expire holds early, but keeps bans.
//   - Holds survive a restart of all nodes, and a restore, whenever their counts do. Settling such
//     a hold no longer lowers a strict count, except on a single node.
//   - When a partition heals, the counts of a window are summed, but a token bucket keeps the higher one.
//   - A crash of all nodes can undo a reset of a single period that was made since the last save.
//   - A node without key limits or a model gateway allocates no table and no cache of keys.
//
// # Files
//
//   - service.go, plans.go, periods.go: from configured limits and a key to charges
//   - listed.go: the keys in a file, and the wildcards of hosts
//   - counter.go, decide.go, inspect.go: deciding, correcting and reading charges
//   - late.go: detecting that a caller may have given up
//   - direct.go: charges that the key's owner decides together, for concurrency limits and bans
//   - hold.go, renewed.go, holdid.go: settling and renewing holds, and their IDs
//   - failures.go: the known failures under count_status, which alone start a ban
//   - reservation.go: the hold on the estimate of a model call, whose cost is booked as it grows
//   - notes.go: a few bytes that one node stores for another, such as the estimate of a job
//   - estimates.go, corrections.go, vote.go: booking the estimate of a job, and correcting it once
//   - backlog.go: the corrections and the reads of notes that are repeated after a partition
//   - adjust.go: resets, refunds and timed blocks by callers
//   - outgoing.go: two versions of a limit while a configuration change is pending
//   - former*.go: overrides, counts and bans under former secrets of the key hash
//   - former_countings.go: the day's and the month's counts from before a change of strict or
//     count_status
//   - meaning.go: the settings of a limit on which its stored state depends
//   - sums.go: plain counters for the frontend that replaces envoyproxy/ratelimit
//   - stated.go, statements.go: limits that callers of the limit API state, and their record for operators
//   - months.go: this and last month's usage, for invoices
//   - totals.go: the usage of all keys of a limit in a month
//   - report.go: request counts for metrics
//
// # Related packages
//
//   - policy: the limits as configuration data
//   - keyfile: reads the file of a limit's keys
//   - replication: the protocol between nodes, with its messages in wire
//   - count: the arithmetic of windows and token buckets, stored in a table
//   - overrides: limits, blocks and resets that operators set for single keys
//   - enforce/internal/keycheck: reads keys from requests
package keylimit
