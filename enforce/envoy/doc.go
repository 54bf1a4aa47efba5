// Package envoy is the door for Envoy's rate limit service protocol, version 3
// (envoy.service.ratelimit.v3.RateLimitService), and the gRPC server for it.
//
// # Model
//
// A call names a domain and some descriptors: lists of keys with values. The domain leads
// to a budget; the first rule that matches a descriptor gives its class, cost and tenant.
// Each descriptor is charged cost x hits units, all of a call's or none
// (enforce.DecideAll), so a refused descriptor costs the others nothing. The response has
// each descriptor's limit, remaining tokens and reset time, and the same headers that
// package gate sends.
//
// A call passes through door.go, wire.go (decode), call.go (decide; keys.go for key limits)
// and respond.go (encode).
//
// # Decisions on the protocol
//
//   - hits_addend of the call: 0 is 1, as it cannot be told from unset. A descriptor's
//     value overrides it; there 0 is a peek: the descriptor fails the call if it could not
//     be paid once, takes nothing and is no demand.
//   - is_negative_hits is counted and ignored: refunding hits that were never charged would
//     create tokens.
//   - A limit in a descriptor is counted and ignored: one data plane cannot set the
//     cluster's budget.
//   - current_limit is the class's bucket at this node as the RateLimit fields put it: q
//     units, earned in w seconds (unit_multiplier where w is above 1).
//   - The protocol does not say that a cost is for work that is done (apply_on_stream_done),
//     so CostsAfterwards must. Then 0 or 1 hits are a check, which passes unless a key, the
//     tenant, the class or the budget is spent or in debt. More hits are answered like a check
//     of 0, and booked in any case. A refused check is demand of the usual cost. Without the
//     setting a cost is charged only if it fits, and the service warns (afterwards.go).
//   - A key that a descriptor has twice matches only if all its values do.
//   - An unlisted domain, a descriptor that no rule matches and a call without descriptors
//     follow OnUnknown and are counted. None of them is an error, nor is a value that is
//     not UTF-8, because an Envoy that fails open lets a failed call pass. A call of more
//     than 32 descriptors is refused.
//
// # Units
//
// Costs are units of the budget, 1..enforce.MaxCost; times are nanoseconds of the lease
// clock; Retry-After and the fields are in whole seconds, rounded up.
//
// # Bounds
//
// Descriptor values are never stored: tenants live in the limiter's bounded table, metrics
// are labelled by configured names. Messages, calls in flight on a connection and
// connections are bounded (ServerConfig).
//
// # Concurrency
//
// A Service is immutable but for its counters, and is replaced as a whole (Renew,
// Door.Swap). A call allocates its answer's bytes only. Without key limits it takes no lock of
// ours; with them it may wait for another node, within its deadline. Server
// starts what grpc-go starts, and nothing before Serve.
//
// docs/guides/envoy.md has the configuration for Envoy.
package envoy
