package frontends

import (
	"bytes"
	"fmt"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/proto"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// placeholder marks the position in a request that the load generator overwrites with a key.
const placeholder = "00000000"

// rpcRequest returns a request for one descriptor, and the offset of its API key.
func rpcRequest() (message []byte, vary int) {
	m, err := proto.Marshal(&ratelimit.RateLimitRequest{
		Domain: "edge",
		Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{
			{Key: "path", Value: "/api/items"}, {Key: "api_key", Value: placeholder},
		}}},
	})
	if err != nil {
		panic(err) // unreachable: the message is constant
	}
	return m, bytes.Index(m, []byte(placeholder))
}

// rpcTarget returns a gRPC target that cycles through the given number of keys. With 0, no key
// repeats.
func rpcTarget(keys uint32) drive.Target {
	message, vary := rpcRequest()
	return drive.Target{
		Kind: drive.RPC, Conns: rpcConns, Streams: rpcStreams, Request: message, Vary: vary, Keys: keys,
		Method:         ratelimit.RateLimitService_ShouldRateLimit_FullMethodName,
		ResponsePrefix: []byte{1 << 3, byte(ratelimit.RateLimitResponse_OK)}, // overall_code
	}
}

// rpcFrontend returns the configuration of an Envoy rate limit service with one rule. tenant, if
// not empty, is the descriptor key that identifies tenants.
func rpcFrontend(tenant string) string {
	if tenant != "" {
		tenant = ", tenant: " + tenant
	}
	return fmt.Sprintf(`envoy:
  - name: envoys
    listen: LISTEN
    default: {budget: origin, class: uncleared}
    domains: [{name: edge, budget: origin, rules: [{match: {path: "/api/*"}, class: confirmed%s}]}]
`, tenant)
}

// rls benchmarks the Envoy rate limit service.
func (b *Bench) rls() measure.Case {
	const keys = 256
	what := fmt.Sprintf("RLS: one call, %d connections with %d calls in flight on each", rpcConns, rpcStreams)
	return b.frontendCase("frontend/rls", what, rpcTarget(keys), []measure.Expectation{
		atLeast("frontend/rls", "RLS: requests/s beside a bare grpc-go server's that always says OK", 0, 1, 0.85),
		atMost("frontend/rls-cpu", "RLS: server CPU for each request beside that one's", measure.CPU, 1.15),
		reportOnly(atMost("frontend/rls-p99", "its p99", measure.Tail, 0)),
		reportOnly(atLeast("frontend/rls-same-gc", "its requests/s beside that server's with the same GC setting", 0, 2, 0)),
	}, ofNode("", rpcFrontend("")), ofBaseline("grpc-go, always OK", "always-ok"), ofBaseline("grpc-go, GC as in a node", "always-ok", nodeGCFlag))
}
