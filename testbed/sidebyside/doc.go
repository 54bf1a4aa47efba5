// Package sidebyside runs envoyproxy/ratelimit with Redis next to three real Subak nodes, and
// compares their responses and their speed. It also simulates gateways that report a call's cost
// after the call. It contains only tests: the suites sidebyside and afterwards of make suite.
//
// Its API may change at any time.
package sidebyside
