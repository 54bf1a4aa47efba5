//go:build slow

package proxies

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	quotav3 "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/goccy/go-yaml"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/testbed/fleet"
)

// The Envoy configuration files must agree with the node's configuration wherever their comments
// say so.
func TestTheEnvoyFilesMatchTheNodeConfiguration(t *testing.T) {
	t.Parallel()
	node := flat(t, "envoy-node.yaml")
	for _, tc := range []struct {
		file  string
		facts map[string]string // expected value for each suffix of a YAML path
	}{
		{"envoy-rls.yaml", map[string]string{
			"rate_limit_service/transport_api_version":                        "V3",
			"rate_limit_service/grpc_service/envoy_grpc/cluster_name":         "subak",
			"http_filters/0/typed_config/domain":                              node["envoy/0/domains/0/name"],
			"clusters/1/name":                                                 "subak",
			"rate_limits/0/actions/0/request_headers/descriptor_key":          "path",
			"rate_limits/0/actions/0/request_headers/header_name":             ":path",
			"http_filters/0/typed_config/failure_mode_deny":                   "true",
			"clusters/1/load_assignment/cluster_name":                         "subak",
			"http_filters/1/name":                                             "envoy.filters.http.router",
			"filters/0/typed_config/use_remote_address":                       "true",
			"filters/0/typed_config/normalize_path":                           "true",
			"HttpProtocolOptions/explicit_http_config/http2_protocol_options": "",
		}},
		{"envoy-rlqs.yaml", map[string]string{
			"typed_config/rlqs_server/envoy_grpc/cluster_name": "subak",
			"rlqs_server/initial_metadata/0/key":               quota.NameField,
			"reporting_interval":                               quota.ReportInterval.String(),
			"typed_config/domain":                              node["envoy/0/domains/0/name"],
			"on_match/action/typed_config/bucket_id_builder/bucket_id_builder/path/string_value":    "/api/",
			"on_no_match/action/typed_config/bucket_id_builder/bucket_id_builder/path/string_value": "/",
			"on_match/action/typed_config/no_assignment_behavior/fallback_rate_limit/blanket_rule":  "DENY_ALL",
		}},
	} {
		have := flat(t, tc.file)
		for end, want := range tc.facts {
			found := false
			for path, v := range have {
				if strings.HasSuffix(path, end) {
					found = true
					if v != want {
						t.Errorf("%s: %s is %q, want %q", tc.file, path, v, want)
					}
				}
			}
			if !found {
				t.Errorf("%s: no %s", tc.file, end)
			}
		}
	}
	for path := range flat(t, "envoy-rlqs.yaml") {
		if strings.Contains(path, "token_bucket") || strings.Contains(path, "expired_assignment_behavior") {
			t.Errorf("envoy-rlqs.yaml has %s: only a blanket_rule is a safe fallback", path)
		}
	}
	if node["envoy/0/client_key"] != "remote_address" || node["envoy/0/listen"] != envoyAddr || node["envoy/0/quota/enabled"] != "true" {
		t.Errorf("the node's Envoy frontend: %v", node)
	}
}

// flat reads a YAML file as a map from path to text.
func flat(t *testing.T, name string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var doc any
	if err := yaml.Unmarshal(text, &doc); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	out := map[string]string{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			if len(v) == 0 {
				out[path] = ""
			}
			for k, inner := range v {
				walk(strings.TrimPrefix(path+"/"+k, "/"), inner)
			}
		case []any:
			for i, inner := range v {
				walk(fmt.Sprintf("%s/%d", path, i), inner)
			}
		default:
			out[path] = fmt.Sprint(v)
		}
	}
	walk("", doc)
	return out
}

// prepareEnvoyRig configures a node with the Envoy frontend, but does not start it.
func prepareEnvoyRig(t *testing.T) *stage {
	t.Helper()
	r := prepareStage(t)
	r.listeners[envoyAddr] = fleet.FreeAddress(t)
	r.configure(func(text string) string {
		return replaceOnce(t, text, "term: 200ms", "term: 3s") + r.envoyFrontend()
	})
	return r
}

// envoyFrontend returns the documented Envoy frontend configuration with a shorter ttl, because a
// node's first start waits for one ttl.
func (r *stage) envoyFrontend() string {
	return replaceOnce(r.t, r.addressed("envoy-node.yaml"), "ttl: 10s", "ttl: 2s")
}

// connect opens a gRPC connection to the node's Envoy frontend.
func connect(t *testing.T, r *stage) (*grpc.ClientConn, context.Context) {
	t.Helper()
	c, err := grpc.NewClient(r.listeners[envoyAddr], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return c, ctx
}

func TestTheEnvoyServicesRespondOverGRPC(t *testing.T) {
	t.Parallel()
	r := prepareEnvoyRig(t)
	ways := r.moreEnvoyFrontends()
	r.startNode()
	c, ctx := connect(t, r)
	t.Run("a client finds the services and their health", func(t *testing.T) { testServices(ctx, t, c) })
	t.Run("a client of the rate limit service is told of its quota", func(t *testing.T) { testRateLimitService(ctx, t, c) })
	for name, way := range ways {
		t.Run("grpcurl by "+name, func(t *testing.T) { testGrpcurl(t, way) })
	}
	// This subtest runs last, because the quota that it obtains reduces the capacity left for the
	// other subtests' requests.
	t.Run("a client of the quota service gets a bucket", func(t *testing.T) { testQuotaService(ctx, t, c) })
}

func descriptor(path string) *commonv3.RateLimitDescriptor {
	return &commonv3.RateLimitDescriptor{Entries: []*commonv3.RateLimitDescriptor_Entry{
		{Key: "path", Value: path}, {Key: "remote_address", Value: "192.0.2.7"},
	}}
}

func testRateLimitService(ctx context.Context, t *testing.T, c *grpc.ClientConn) {
	rls := rlsv3.NewRateLimitServiceClient(c)
	for path, want := range map[string]rlsv3.RateLimitResponse_Code{
		"/api/x": rlsv3.RateLimitResponse_OK, "/page": rlsv3.RateLimitResponse_OVER_LIMIT,
	} {
		res, err := rls.ShouldRateLimit(ctx, &rlsv3.RateLimitRequest{Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{descriptor(path)}})
		if err != nil {
			t.Fatal(err)
		}
		wantVerdict(t, res, want)
	}
}

// wantVerdict checks the response to a request with one descriptor, including its header fields.
func wantVerdict(t *testing.T, res *rlsv3.RateLimitResponse, want rlsv3.RateLimitResponse_Code) {
	t.Helper()
	class := map[rlsv3.RateLimitResponse_Code]string{
		rlsv3.RateLimitResponse_OK: "origin/confirmed", rlsv3.RateLimitResponse_OVER_LIMIT: "origin/uncleared",
	}[want]
	if res.OverallCode != want || len(res.Statuses) != 1 || res.Statuses[0].Code != want || res.Statuses[0].CurrentLimit.GetName() != class {
		t.Errorf("%v, want %v by %s", res, want, class)
	}
	fields := map[string]string{}
	for _, h := range res.ResponseHeadersToAdd {
		fields[strings.ToLower(h.Key)] = h.Value + string(h.RawValue)
	}
	if refused := want == rlsv3.RateLimitResponse_OVER_LIMIT; refused != (fields["retry-after"] != "") || !strings.HasPrefix(fields["ratelimit"], `"`+class+`";`) {
		t.Errorf("fields %v, want RateLimit of %s, and Retry-After with a refusal only", fields, class)
	}
}

func testQuotaService(ctx context.Context, t *testing.T, c *grpc.ClientConn) {
	stream, err := quotav3.NewRateLimitQuotaServiceClient(c).StreamRateLimitQuotas(ctx)
	if err != nil {
		t.Fatal(err)
	}
	id := &quotav3.BucketId{Bucket: map[string]string{"path": "/api/"}}
	report := func(elapsed time.Duration, asked uint64) {
		if err := stream.Send(&quotav3.RateLimitQuotaUsageReports{Domain: "edge", BucketQuotaUsages: []*quotav3.RateLimitQuotaUsageReports_BucketQuotaUsage{{
			BucketId: id, TimeElapsed: durationpb.New(elapsed), NumRequestsDenied: asked,
		}}}); err != nil {
			t.Fatal(err)
		}
	}
	report(500*time.Millisecond, 100)
	rate := 0.0
	for rate == 0 { // the node needs time to accumulate tokens for the first bucket
		res, err := stream.Recv()
		if err != nil {
			t.Fatalf("no bucket: %v", err)
		}
		for _, a := range res.BucketAction {
			if b := a.GetQuotaAssignmentAction().GetRateLimitStrategy().GetTokenBucket(); b != nil {
				rate = float64(b.GetTokensPerFill().GetValue()) / b.GetFillInterval().AsDuration().Seconds()
			}
		}
		report(500*time.Millisecond, 100)
	}
	if rate > 1000 {
		t.Errorf("a bucket of %g/s, more than the budget", rate)
	}
}

func testServices(ctx context.Context, t *testing.T, c *grpc.ClientConn) {
	stream, err := reflectpb.NewServerReflectionClient(c).ServerReflectionInfo(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&reflectpb.ServerReflectionRequest{MessageRequest: &reflectpb.ServerReflectionRequest_ListServices{}}); err != nil {
		t.Fatal(err)
	}
	res, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	listed := fmt.Sprint(res.GetListServicesResponse())
	for _, service := range []string{"envoy.service.ratelimit.v3.RateLimitService", "envoy.service.rate_limit_quota.v3.RateLimitQuotaService", "grpc.health.v1.Health"} {
		if !strings.Contains(listed, service) {
			t.Errorf("reflection does not list %s: %s", service, listed)
		}
	}
	for _, service := range []string{"", "envoy.service.ratelimit.v3.RateLimitService"} {
		h, err := healthpb.NewHealthClient(c).Check(ctx, &healthpb.HealthCheckRequest{Service: service})
		if err != nil || h.Status != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("health of %q: %v, %v; want SERVING", service, h, err)
		}
	}
}
