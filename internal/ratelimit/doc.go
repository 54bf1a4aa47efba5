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
// a wrong tag, a tab before a comment and Markdown code fences, of which the original rejects the
// first three. Unlike the original, it rejects a fraction in a duplicated requests_per_unit, and a
// second document that begins with a syntax error.
//
// A [Service] is safe for concurrent use.
package ratelimit
