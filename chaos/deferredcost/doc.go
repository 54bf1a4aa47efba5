// Package deferredcost tests gateways that check first and report a call's cost when it is done,
// against the real door, limiters and key counters of one node and of three, in virtual time.
package deferredcost
