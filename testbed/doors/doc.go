// Package doors contains the proxy configurations that the manual shows, and tests them
// with a real node, the real proxy and real clients on loopback. Only the addresses in the
// files are changed.
//
// The node's class "uncleared" has no tokens and its class "confirmed" has plenty. So the
// response shows which class a request was charged to, and no test waits for a bucket.
//
// The test of a proxy that is not installed is skipped, or fails in CI; scripts/setup.sh
// installs them.
package doors
