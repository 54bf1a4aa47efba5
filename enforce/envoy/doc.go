// Package envoy implements Envoy's rate limit service protocol, version 3
// (envoy.service.ratelimit.v3.RateLimitService), and the gRPC server for it. It is the counterpart
// of package gate for Envoy. Package quota adds Envoy's quota protocol to the same server.
//
// Its API may change at any time.
//
// # Model
//
// A call names a domain and some descriptors, which are lists of keys with values. The domain
// selects a budget; the first rule that matches a descriptor gives its class, cost and tenant. Each
// descriptor is charged cost x hits units. A call is charged for all of its descriptors or none
// (enforce.DecideAll), so a refused descriptor costs the others nothing. The response has each
// descriptor's limit, remaining tokens and reset time, and the same headers that package gate
// sends.
//
// A call passes through frontend.go, wire.go (decode), call.go (decide; keys.go for key limits,
// wait.go for tokens from peers) and respond.go (encode). ratelimit.go adds the descriptor tree of an
// envoyproxy/ratelimit configuration.
//
// # Decisions on the protocol
//
//   - A call's hits_addend of 0 means 1, because it is indistinguishable from unset. A descriptor's
//     own value overrides it, and there 0 is a peek: the descriptor fails the call if one hit could
//     not be paid, but is not charged and does not count as demand.
//   - is_negative_hits is counted and ignored: refunding hits that were never charged would create
//     tokens.
//   - A limit in a descriptor is counted and ignored: one data plane cannot set the cluster's
//     budget.
//   - current_limit describes the class's bucket at this node as the RateLimit headers do: q units,
//     accrued in w seconds (unit_multiplier if w is above 1).
//   - The protocol does not mark a cost as being for completed work (apply_on_stream_done), so
//     CostsAfterwards must be configured. With it, 0 or 1 hits are a check, which passes unless a
//     key, the tenant, the class or the budget is exhausted or in debt. More hits get the same
//     response as a check of 0, and are charged regardless. A refused check counts as demand at the
//     usual cost, and so does the node's debt, so that a busy node still gets its share of the
//     budget. Without the setting, a cost is charged only if it fits, and the service logs a
//     warning (afterwards.go).
//   - A key that occurs twice in a descriptor matches only if all its values do.
//   - An unlisted domain, a descriptor that no rule matches and a call without descriptors follow
//     OnUnknown and are counted. None of them is an error, nor is a value that is not UTF-8,
//     because an Envoy that fails open lets a failed call pass. A call with more than 32
//     descriptors is refused.
//
// # Units
//
// Costs are units of the budget, 1..enforce.MaxCost. Times are nanoseconds of the lease clock.
// Retry-After and the quota headers are in whole seconds, rounded up.
//
// # Bounds
//
// Descriptor values are never stored: tenants live in the limiter's bounded table, and metrics are
// labelled by configured names. Message size, calls in flight per connection and connections are
// bounded (ServerConfig).
//
// # Concurrency
//
// A Service is immutable except for its counters, and is replaced entirely (Renew, Door.Swap). A
// call that does not wait allocates only the bytes of its response, and without key limits it takes
// none of Subak's locks. A call may wait for a key's owner or for tokens from peers, within its
// deadline. Server starts only the goroutines of grpc-go, and none before Serve.
//
// docs/guides/envoy.md has the configuration for Envoy.
package envoy
