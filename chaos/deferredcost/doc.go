// Package deferredcost tests limits behind gateways that check a call first and report its cost
// when it has finished. The tests run the real Envoy frontend, limiters and key counters on one
// node and on three nodes, in virtual time.
//
// Its API may change at any time.
package deferredcost
