package gate_test

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/enforce/gate"
)

// healthy is a gRPC service that counts its calls.
type healthy struct {
	healthpb.UnimplementedHealthServer
	calls atomic.Int64
}

func (h *healthy) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	h.calls.Add(1)
	return &healthpb.HealthCheckResponse{}, nil
}

// retryPolicy is a gRPC service config that retries almost immediately, unless the server sends a
// pushback.
const retryPolicy = `{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": 5, "initialBackoff": "0.001s",
	"maxBackoff": "0.001s", "backoffMultiplier": 1, "retryableStatusCodes": ["RESOURCE_EXHAUSTED", "UNAVAILABLE"]}}]}`

// callThrough connects a gRPC client to a service behind a gate with that configuration.
func callThrough(t *testing.T, w *fixture, cfg gate.Config, policy string) (*healthy, func() error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv, svc := grpc.NewServer(), &healthy{}
	healthpb.RegisterHealthServer(srv, svc)
	go srv.Serve(ln)
	t.Cleanup(srv.Stop)
	if cfg.Backends == nil {
		cfg.Backends = to(mustURL("h2c://" + ln.Addr().String()))
	}
	conn, err := grpc.NewClient(serve(t, w.gate(cfg)).Host, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultServiceConfig(policy))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return svc, func() error {
		_, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
		return err
	}
}

func TestARetryPolicyWaitsAsLongAsItIsTold(t *testing.T) {
	w := newFixture(t, 1, 10)
	begin := time.Now()
	w.clock = func() int64 { return int64(100*time.Second + time.Since(begin)) }
	svc, call := callThrough(t, w, gate.Config{RetryBy: gate.RetryOff}, retryPolicy)
	for range 30 {
		if err := call(); err != nil {
			t.Fatal(err)
		}
	}
	// The burst admits ten calls at once, and after that one call passes every 0.1 s. None of the
	// 20 later calls should be refused more than once.
	if c := w.counts(1); svc.calls.Load() != 30 || c.Refused > 20 {
		t.Errorf("%d served, %d refused; want 30 and at most 20", svc.calls.Load(), c.Refused)
	}
}

func TestACallIsRefusedForWhatItIs(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg  gate.Config
		want codes.Code
	}{
		"no rule":         {gate.Config{OnUnknown: gate.UnknownDeny}, codes.PermissionDenied},
		"more than fits":  {gate.Config{Default: gate.Target{Budget: "origin", Class: "high", Cost: 11}}, codes.ResourceExhausted},
		"no backend":      {gate.Config{Default: gate.Target{Budget: "origin", Class: "high"}, Backends: to(mustURL("h2c://127.0.0.1:1")), Retry: gate.Retry{Attempts: -1}}, codes.Unavailable},
		"too large":       {gate.Config{Default: gate.Target{Budget: "origin", Class: "high"}, Limits: gate.Limits{BodyBytes: 1}}, codes.ResourceExhausted},
		"it is let alone": {gate.Config{Default: gate.Target{Budget: "origin", Class: "high"}}, codes.OK},
	} {
		t.Run(name, func(t *testing.T) {
			// Disable retries: if the response to the last attempt arrives before the message is
			// sent, grpc-go reports EOF instead of the status.
			_, call := callThrough(t, newFixture(t, 10, 0), tc.cfg, "{}")
			if err := call(); status.Code(err) != tc.want {
				t.Errorf("%v, want %v", err, tc.want)
			}
		})
	}
}

func TestACallOverHTTP1IsRefusedLikewise(t *testing.T) {
	_, u := spent(t, gate.Config{})
	a := send(t, "POST", u, "/shop.Orders/Place", "Content-Type: application/grpc")
	wantStatus(t, a, http.StatusOK)
	for name, want := range map[string]string{
		"Grpc-Status": "8", "Grpc-Retry-Pushback-Ms": "501", "Content-Type": "application/grpc", "RateLimit": `"origin/low";r=0;t=1`,
		"Grpc-Message": `budget "origin" has no capacity left for class "low" at this node`,
	} {
		wantHeader(t, a, name, want)
	}
	if a.body != "" {
		t.Errorf("body %q", a.body)
	}
}
