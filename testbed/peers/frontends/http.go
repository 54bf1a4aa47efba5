package frontends

import (
	"context"
	"fmt"
	"strings"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// request builds an HTTP/1.1 request with a browser's usual headers.
func request(path string, more ...string) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "GET %s HTTP/1.1\r\nHost: %s\r\n", path, domain)
	for _, f := range append(more, "User-Agent: bench-peers/1", "Accept: */*") {
		fmt.Fprintf(&b, "%s\r\n", f)
	}
	b.WriteString("\r\n")
	return []byte(b.String())
}

// checkFields returns the headers that nginx's auth_request adds when configured as in the manual.
func checkFields() []string {
	return []string{"X-Original-Method: GET", "X-Original-URI: /api/items?id=7", "X-Forwarded-For: 203.0.113.7"}
}

const checkListener = `listeners:
  - name: edge
    listen: LISTEN
    check: {enabled: true}
    trusted_hops: 1
    default: {budget: origin, class: uncleared}
    rules: [{match: {path: "/api/*"}, budget: origin, class: confirmed}]
`

const proxyPath = "/api/items?id=7"

// proxyListener returns the configuration of a listener that proxies to backend.
func proxyListener(backend string) string {
	return fmt.Sprintf(`listeners:
  - name: edge
    listen: LISTEN
    backends: [{url: "http://%s"}]
    default: {budget: origin, class: uncleared}
    rules: [{match: {path: "/api/*"}, budget: origin, class: confirmed}]
`, backend)
}

func checkTarget() drive.Target {
	return drive.Target{Kind: drive.HTTP, Conns: httpConns, Request: request("/v1/check", checkFields()...), Empty: true}
}

func proxyTarget() drive.Target {
	return drive.Target{Kind: drive.HTTP, Conns: httpConns, Request: request(proxyPath)}
}

// check benchmarks the forward-auth endpoint.
func (b *Bench) check() measure.Case {
	return b.frontendCase("frontend/check", fmt.Sprintf("forward-auth: one check, %d connections", httpConns), checkTarget(), []measure.Expectation{
		atLeast("frontend/check", "forward-auth: requests/s beside a bare handler's that answers 204", 0, 1, 0.95),
		reportOnly(atMost("frontend/check-cpu", "its CPU for each request", measure.CPU, 0)),
		reportOnly(atMost("frontend/check-p99", "its p99", measure.Tail, 0)),
		reportOnly(atLeast("frontend/check-same-gc", "its requests/s beside that handler's with the same GC setting", 0, 2, 0)),
	}, append(checks(), ofBaseline("net/http, GC as in a node", "allow", nodeGCFlag))...)
}

// behind returns a contender that starts its own backend.
func behind(name string, start func(ctx context.Context, r *harness, backend string) (server, error)) contender {
	return contender{name, func(ctx context.Context, r *harness) (server, error) {
		back, err := r.baseline(ctx, "backend")
		if err != nil {
			return server{}, err
		}
		return start(ctx, r, back.addr)
	}}
}

// proxy benchmarks the reverse proxy.
func (b *Bench) proxy() measure.Case {
	return b.frontendCase("frontend/proxy", fmt.Sprintf("reverse proxy: one small GET, %d connections", httpConns), proxyTarget(), []measure.Expectation{
		atLeast("frontend/proxy", "reverse proxy: requests/s beside a pooled, tuned ReverseProxy's", 0, 1, 0.95),
		atMost("frontend/proxy-p99", "reverse proxy: p99 beside that one's", measure.Tail, 1.2),
		reportOnly(atMost("frontend/proxy-cpu", "its CPU for each request", measure.CPU, 0)),
		atLeast("frontend/proxy-tuned", "that the baseline is tuned: its requests/s beside an untuned one's", 1, 2, 1.6),
		reportOnly(atLeast("frontend/proxy-same-gc", "its requests/s beside the tuned one's with the same GC setting", 0, 3, 0)),
	}, append(proxies(), proxyBaseline("ReverseProxy, untuned", "proxy"), proxyBaseline("tuned, GC as in a node", "proxy-tuned", nodeGCFlag))...)
}

// proxies returns a Subak node and the tuned baseline proxy, each with a backend.
func proxies() []contender {
	return []contender{
		behind("subak run", func(ctx context.Context, r *harness, back string) (server, error) {
			return r.node(ctx, "", proxyListener(back))
		}),
		proxyBaseline("ReverseProxy, tuned", "proxy-tuned"),
	}
}

func proxyBaseline(name, kind string, more ...string) contender {
	return behind(name, func(ctx context.Context, r *harness, back string) (server, error) {
		return r.baseline(ctx, kind, append([]string{"http://" + back}, more...)...)
	})
}

// checks returns a Subak node with its forward-auth endpoint, and the baseline HTTP server.
func checks() []contender {
	return []contender{ofNode("", checkListener), ofBaseline("net/http, 204", "allow")}
}

// Noise compares each baseline server with itself. Any deviation of the ratio from 1 is
// measurement noise.
func (b *Bench) Noise() []measure.Case {
	tuned := proxies()[1]
	allow, ok := ofBaseline("net/http, 204", "allow"), ofBaseline("grpc-go, always OK", "always-ok")
	same := func(id string) []measure.Expectation {
		return []measure.Expectation{
			reportOnly(atLeast(id, "a baseline beside itself", 0, 1, 0)),
			reportOnly(atMost(id+"-cpu", "its CPU for each request", measure.CPU, 0)),
			reportOnly(atMost(id+"-p99", "its p99", measure.Tail, 0)),
		}
	}
	return []measure.Case{
		b.frontendCase("noise/check", "net/http twice", checkTarget(), same("noise/check"), allow, allow),
		b.frontendCase("noise/rls", "grpc-go twice", rpcTarget(256), same("noise/rls"), ok, ok),
		b.frontendCase("noise/proxy", "ReverseProxy twice", proxyTarget(), same("noise/proxy"), tuned, tuned),
	}
}

// Cases returns the benchmark cases of all frontends.
func (b *Bench) Cases() []measure.Case {
	all := []measure.Case{b.rls(), b.check(), b.proxy(), b.accessLog()}
	all = append(all, b.proxyCases()...)
	all = append(all, b.trafficCases()...)
	all = append(all, b.http2Refusals(1, 2.6), b.http2Refusals(16, 4), b.hostRules(), b.idleBudgets())
	all = append(all, b.floodCases()...)
	all = append(all, b.quotaCases()...)
	all = append(all, b.missCases()...)
	all = append(all, b.wrk("wrk/check", "forward-auth", checkTarget(), "/v1/check", checkFields(), checks()...)...)
	all = append(all, b.wrk("wrk/proxy", "reverse proxy", proxyTarget(), proxyPath, nil, proxies()...)...)
	return append(append(all, b.keyCases()...), b.versusRedis(), b.limitAPI(), b.withoutCounting(), b.atOneRate(), b.amongMany(), b.redisMemory())
}
