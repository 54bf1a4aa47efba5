// Package proxies contains the proxy configurations that the manual shows, and tests them with a
// real node, the real proxy and real clients on loopback. Only the addresses in the files are
// changed. Some files are written by hand and are not in the manual; docs_test.go lists them.
//
// Its API may change at any time.
//
// The node's class "uncleared" has no tokens and its class "confirmed" has plenty. So the response
// shows which class a request was charged to, and no test waits for a bucket.
//
// cases_test.go is one table of requests and expected verdicts, which table_test.go runs against
// every frontend: the node's reverse proxy, the Envoy service, the Go library, forward-auth, and
// proxies that enforce quotas. nginx and HAProxy run both in the machine's release and in a current
// one. Behavior that all frontends must share belongs in that table.
//
// advice_test.go applies the advice about trusted proxies by its printed words, and counts the requests that then pass.
//
// guarded_test.go runs every guide and snippet inside sites that have their own access rules, with
// two releases of each proxy. A request that such a site refuses must still be refused after Subak
// is added.
//
// The tests of a proxy that is not installed are skipped, or fail in CI; scripts/setup.sh installs
// the proxies.
package proxies
