// Package serving checks whom a simulated cluster serves. The other campaigns check that a cluster
// never admits too much; these tests check that it does not admit too little, or the wrong requests.
//
// visitors_test.go sends web pages during floods, beside one central limiter.
// promises_test.go has the promises of docs/reference/guarantees.md as properties of random clusters.
package serving
