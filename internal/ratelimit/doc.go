// Package ratelimit implements the rate limit service of envoyproxy/ratelimit, with the cluster's
// key counters (package keylimit) in place of Redis.
//
// Each descriptor of a call is matched against a tree of limits (call.go). A match identifies a
// counter for the current fixed window, and windows are aligned to the Unix epoch. The hits are
// added first, and a descriptor is over its limit if the count then exceeds it (count.go). The
// counters therefore only add, and this package makes all decisions. rules.go and callers.go
// present the limits as key limits, for the CLI and the access log.
//
// Package tree parses the configuration, package source loads it from files or xDS, and package
// stats keeps the metrics. Package envoy serves the gRPC protocol, and package dropin reads the
// original service's environment variables.
//
// The two services read some malformed YAML differently. Package tree accepts "rate_limit: Null",
// a wrong tag and a tab before a comment, which the original rejects.
// Unlike the original, it rejects a fraction in a duplicated requests_per_unit, and a
// second document that begins with a syntax error.
//
// They also differ in these details:
//
//   - In the original, "a=b_c" and "a_b=c" share a counter, as do windows of different units that
//     start at the same time. Here each has its own.
//   - The original drops the metadata of a limit with detailed_metric or value_to_metric. Here it is
//     returned.
//   - The original counts an xDS version with unchanged content in config_load_success. Here it is not
//     counted.
//   - Here, calls for a key that is over its limit are refused locally, so a refund or a higher
//     override at another replica takes effect up to 10 ms later.
//   - Replicas without a gossip key each generate a hash secret. So the counts of at most
//     keylimit.MaxSecrets groups of replicas that were never connected can be summed.
//
// As in the original, is_negative_hits refunds hits before the call's other hits are counted, and a
// count never drops below 0. The dynamic metadata lists the models whose quotas are not exhausted as
// passedBackends (quota.go).
//
// A [Service] is safe for concurrent use.
package ratelimit
