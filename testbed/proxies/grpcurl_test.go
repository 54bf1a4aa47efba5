//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const rateLimitService = "envoy.service.ratelimit.v3.RateLimitService"

// moreEnvoyFrontends adds copies of the Envoy frontend on a unix socket and with mutual TLS. It
// returns the grpcurl arguments that connect to each of the three.
func (r *stage) moreEnvoyFrontends() map[string][]string {
	r.t.Helper()
	tcp, socket, secure := r.listeners[envoyAddr], "unix:"+r.dir+"/envoy.sock", fleet.FreeAddress(r.t)
	cert, key := r.certify()
	_, frontendText, _ := strings.Cut(r.envoyFrontend(), "envoy:\n")
	again := func(name, listen string) string {
		return replaceOnce(r.t, replaceOnce(r.t, frontendText, "name: envoys", "name: "+name), "listen: "+tcp, "listen: "+listen)
	}
	r.configure(func(text string) string {
		return text + again("socket", fmt.Sprintf("%q", socket)) +
			again("secure", fmt.Sprintf("%s\n    tls: {cert_file: %q, key_file: %q, client_ca_file: %q}", secure, cert, key, cert))
	})
	return map[string][]string{
		"TCP":           {"-plaintext", tcp},
		"a unix socket": {"-plaintext", socket},
		"mutual TLS":    {"-cacert", cert, "-cert", cert, "-key", key, secure},
	}
}

// grpcurl runs grpcurl and returns its output. way has the connection arguments, and args selects
// the call.
func grpcurl(t *testing.T, way []string, message string, args ...string) string {
	t.Helper()
	all := append([]string{"-max-time", "20", "-d", message}, append(way, args...)...)
	out, err := exec.Command(program(t, "grpcurl"), all...).CombinedOutput()
	if err != nil {
		t.Fatalf("grpcurl %q: %v\n%s", all, err, out)
	}
	return string(out)
}

func testGrpcurl(t *testing.T, way []string) {
	listed := grpcurl(t, way, "", "list")
	for _, service := range []string{rateLimitService, "envoy.service.rate_limit_quota.v3.RateLimitQuotaService", "grpc.health.v1.Health"} {
		if !strings.Contains(listed, service+"\n") {
			t.Errorf("reflection does not list %s:\n%s", service, listed)
		}
	}
	if told := grpcurl(t, way, "", "describe", rateLimitService); !strings.Contains(told, "rpc ShouldRateLimit ( .envoy.service.ratelimit.v3.RateLimitRequest )") {
		t.Errorf("reflection describes the rate limit service as\n%s", told)
	}
	wantHealth(t, way, "SERVING")
	for path, want := range map[string]rlsv3.RateLimitResponse_Code{
		"/api/x": rlsv3.RateLimitResponse_OK, "/page": rlsv3.RateLimitResponse_OVER_LIMIT,
	} {
		question := fmt.Sprintf(`{"domain": "edge", "descriptors": [{"entries": [{"key": "path", "value": %q}, {"key": "remote_address", "value": "192.0.2.7"}]}]}`, path)
		var res rlsv3.RateLimitResponse
		if err := protojson.Unmarshal([]byte(grpcurl(t, way, question, rateLimitService+"/ShouldRateLimit")), &res); err != nil {
			t.Fatal(err)
		}
		wantVerdict(t, &res, want)
	}
}

func wantHealth(t *testing.T, way []string, want string) {
	t.Helper()
	for _, service := range []string{"", rateLimitService} {
		got := grpcurl(t, way, fmt.Sprintf(`{"service": %q}`, service), "grpc.health.v1.Health/Check")
		if !strings.Contains(got, fmt.Sprintf(`"status": %q`, want)) {
			t.Errorf("health of %q: %s, want %s", service, got, want)
		}
	}
}

func TestANodeThatIsNotReadySaysSoByGRPCToo(t *testing.T) {
	t.Parallel()
	r := prepareEnvoyRig(t)
	// A node of a two-node cluster that has no persisted state and cannot reach its peer must not
	// use its share, so it stays unready.
	r.configure(func(text string) string {
		text = replaceOnce(t, text, "single: true, ", "")
		text = replaceOnce(t, text, "profile: local", fmt.Sprintf("profile: local, seeds: [%q], keys: [%q]", fleet.FreeAddress(t), rig.NewKey()))
		return replaceOnce(t, text, "nodes: [{name: here, weight: 1}]", "nodes: [{name: here, weight: 1}, {name: there, weight: 1}]")
	})
	r.launchNode()
	r.until(r.node, "answers", func() bool { return r.readyz() != 0 })
	if got := r.readyz(); got != http.StatusServiceUnavailable {
		t.Errorf("/readyz: status %d, want 503", got)
	}
	wantHealth(t, []string{"-plaintext", r.listeners[envoyAddr]}, "NOT_SERVING")
}
