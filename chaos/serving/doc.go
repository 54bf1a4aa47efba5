// Package serving checks whom a simulated cluster serves. The other campaigns check that a cluster
// never admits too much; these tests check that it does not admit too little, or the wrong requests.
//
// Its API may change at any time.
//
// visitors_test.go sends web pages during floods, beside one central limiter.
// promises_test.go has the promises of docs/reference/guarantees.md as properties of random clusters.
//
// Each check is an invariant, or a limit far outside the spread over seeds. A comment "seen" gives that
// spread in the tier ci. Package recorded keeps the exact figures, and has the flags -update and -shift.
package serving
