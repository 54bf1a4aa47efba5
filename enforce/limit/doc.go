// Package limit is the rate limiting API for Go programs: a program calls a handle before it does a
// piece of work. The subpackages httplimit and grpclimit provide middleware, and keylimit provides
// key limits.
//
// # Model
//
// A [Set] belongs to one node and hands out a [Class] for each (budget, class). A handle calls the
// current limiter (package enforce) with one reading of the node's clock: no lock, no network, no
// allocation. When the configuration changes while the program runs, the node points all handles at
// the new limiters ([Set.Renew]), so a program creates its handles once and keeps them.
//
//   - [Class.Allow] admits or refuses at once.
//   - [Class.Wait] blocks until the work is admitted, in order of arrival.
//   - [Class.Reserve] takes tokens that can be refunded once.
//   - [Class.For] returns a handle for one tenant of the class.
//   - [Class.Decide] also gives the reason and the time to retry.
//
// # No future tokens
//
// A node's share may shrink at any time, as when a loan from a peer expires, so future tokens are
// not guaranteed. A waiter holds only a position in the queue, and a reservation takes only
// existing tokens. So callers cannot exceed the limiter's bound.
//
// # Tokens from peers
//
// [Class.Wait], [Await] and the middleware also get the tokens that the node's peers have stored, which
// takes a round trip. The other calls use only this node's tokens.
//
// # Units
//
// n is a cost in the budget's units: requests, bytes. A cost below 1 is refused.
//
// # Concurrency
//
// Everything is safe for concurrent use. The package starts no goroutine.
package limit
