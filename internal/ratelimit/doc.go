// Package ratelimit counts and answers calls as envoyproxy/ratelimit does, with the node's key
// counter in place of Redis.
//
// A call's descriptors are matched in a tree of limits. Each match names a counter for the present
// window, and windows are aligned to the Unix epoch. Hits are added first, and a descriptor is over
// its limit if the count then exceeds it. So the counter only adds, and all judging happens here.
//
// A [Service] is safe for concurrent use.
package ratelimit
