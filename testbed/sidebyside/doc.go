// Package sidebyside runs envoyproxy/ratelimit with Redis next to three real Subak nodes, and
// compares their responses and their speed. It also simulates gateways that report a call's cost
// after the call. It contains only tests, which are run by hand: make side-by-side, make
// costs-afterwards.
package sidebyside
