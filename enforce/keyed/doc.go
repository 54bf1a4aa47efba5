// Package keyed is a bounded table of token buckets by key: one for each tenant of a class,
// however many names a client invents. [Tags] is its counterpart for fair classes.
//
// # Model
//
// A bucket is one word: the credit that its key has spent. The caller computes the credit
// granted so far, which is the same for all buckets. A bucket contains the difference, up
// to a cap. The table is set-associative: a key belongs to one set of eight buckets and is
// in any of them. A key that is not there takes a free one, or else the fullest of the
// eight, which is the one that was idle for longest: its key loses the least.
//
// A new key starts with [Terms].Start, and at least the cost of its first request. A key that
// is evicted gains little by coming back as new, because its bucket was the fullest of its set.
//
// # Units
//
// Credit, caps and costs are in the caller's unit of credit, and at most MaxCap. Credit
// wraps around at 2^64; a bucket left alone for so long that its word seems to be far ahead
// of the credit is full. A key takes 64 bytes, and a table has twice as many buckets as it is
// made for keys, so that with that many about one set in fifty has more keys than buckets. It
// gets that memory a page at a time, as keys arrive.
//
// # Invariants
//
//   - From one instant to another a bucket that is not forgotten in between gives at most
//     the credit granted plus its cap, plus what was taken before and is returned in between.
//     While those tokens are out, the bucket has room for as many new ones.
//   - A caller never charges a bucket that has passed to another key: its compare-and-swap
//     succeeds only on the word that it read under its own key.
//   - A Place is a hint. Its bucket is charged only if both table and key match.
//   - Two callers may insert the same key at once. One bucket is then dropped immediately.
//
// # Concurrency
//
// Every method may be called at any time from any goroutine. Only the first key of a page takes
// a lock or allocates. A call that loses its bucket to other keys four times in a row gives up
// and lets its request pass. The package reads no clock.
package keyed
