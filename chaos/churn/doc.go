// Package churn tests automatic membership on complete simulated nodes in virtual time. It has only
// tests.
//
// Its API may change at any time.
//
//	go test ./chaos/churn -run Search -v -seeds 10000       # a longer search
//	go test ./chaos/churn -run Search -v -from 42 -seeds 1  # one run, with its log
package churn
