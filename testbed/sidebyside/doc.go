// Package sidebyside runs envoyproxy/ratelimit with Redis beside three real nodes, and compares
// their answers and their speed. It also plays gateways that report costs afterwards. It has only
// tests, which are run by hand: make side-by-side, make costs-afterwards.
package sidebyside
