// Package keyed is a bounded table of token buckets by key: one for each tenant of a class, however
// many names a client invents. [Tags] is its counterpart for fair classes.
//
// Its API may change at any time.
//
// # Model
//
// A bucket is one word: the credit that its key has spent. The caller computes the credit granted
// so far, which is the same for all buckets. A bucket contains the difference, up to a cap. The
// table is set-associative: a key maps to one set of eight buckets and may be in any of them. A new
// key takes a free bucket, or else evicts the fullest of the eight, which has been idle for longest
// and whose key therefore loses least.
//
// A new key starts with [Terms].Start, and at least the cost of its first request. An evicted key
// gains little by starting over, because its bucket was the fullest of its set.
//
// # Units
//
// Credit, caps and costs are in the caller's unit of credit, and at most MaxCap. Credit wraps
// around at 2^64; a bucket that has been idle for so long that its word appears far ahead of the
// credit is treated as full. A key takes 64 bytes. A table has two buckets for each key that it is
// sized for, so at that load about one set in fifty overflows. Memory is allocated one page at a
// time, as keys arrive.
//
// # Invariants
//
//   - In any interval in which it is not evicted, a bucket gives at most the credit granted plus
//     its cap, plus tokens that were taken earlier and are returned during the interval. Until
//     those tokens are returned, the bucket can refill in their place.
//   - A caller never charges a bucket that was reassigned to another key: its compare-and-swap
//     succeeds only on the word that it read under its own key.
//   - A Place is a hint. Its bucket is charged only if both table and key match.
//   - Two callers may insert the same key at once. One bucket is then dropped immediately.
//
// # Concurrency
//
// Every method may be called at any time from any goroutine. Only the first key of a page takes a
// lock or allocates. A call that loses its bucket to other keys four times in a row gives up and
// admits its request. The package reads no clock.
package keyed
