// Package proxies contains the proxy configurations that the manual shows, and tests them
// with a real node, the real proxy and real clients on loopback. Only the addresses in the
// files are changed.
//
// The node's class "uncleared" has no tokens and its class "confirmed" has plenty. So the
// response shows which class a request was charged to, and no test waits for a bucket.
//
// cases_test.go is one table of requests and verdicts, which table_test.go runs at every door:
// the node's proxy, Envoy's service, the library, forward-auth, and quotas. nginx and HAProxy run
// in the machine's release and in a current one. A claim about all doors belongs in that table.
//
// guarded_test.go runs every guide and snippet inside sites that have access rules of their own,
// with two releases of each proxy. Whatever such a site refuses must stay refused.
//
// The test of a proxy that is not installed is skipped, or fails in CI; scripts/setup.sh
// installs them.
package proxies
