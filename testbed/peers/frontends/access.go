package frontends

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/subak-io/subak/testbed/peers/measure"
)

// accessLog compares the reverse proxy with and without an access log of every request. The
// requests carry every optional field of a log line: a tenant and a trace context.
func (b *Bench) accessLog() measure.Case {
	logging := func(name, requests string) contender {
		return behind(name, func(ctx context.Context, r *harness, back string) (server, error) {
			return r.node(ctx, "", loggingListener(back, requests, filepath.Join(r.rig.Dir, "access.log")))
		})
	}
	target := proxyTarget()
	target.Request = request(proxyPath, "X-Api-Key: 3f9a1c7e5b2d4f6081a3c5e7", "Traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
	return b.frontendCase("frontend/access-log", fmt.Sprintf("reverse proxy: every request logged to a file, %d connections", httpConns), target, []measure.Expectation{
		atLeast("frontend/access-log", "access log: the proxy's requests/s beside those without it", 0, 1, 0.95),
		reportOnly(atMost("frontend/access-log-cpu", "its CPU for each request", measure.CPU, 0)),
	}, logging("subak run, access log", "all"), logging("subak run", "none"))
}

func loggingListener(backend, requests, file string) string {
	return proxyListener(backend) + fmt.Sprintf("    trusted_peers: [127.0.0.0/8]\n    tenant: {header: X-Api-Key}\naccess_log: {requests: %s, file: %q}\n", requests, file)
}
