package gate_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	grpchealth "google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	grpcorca "google.golang.org/grpc/orca"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
)

// twoSites is the transport to backends a and b. A status of 0 refuses the connection.
type twoSites struct {
	*fixture
	status, attempts map[string]int
	table            *route.Table
	proxy            *gate.Gate
}

func newTwoSites(t *testing.T, sticky proxy.Sticky) *twoSites {
	s := &twoSites{fixture: newFixture(t, 1e4, 1e4), status: map[string]int{"a": 200, "b": 200}, table: route.NewTable([]string{"a", "b"}, []float64{100, 100})}
	deps := s.deps()
	deps.Transport = s
	var err error
	s.proxy, err = gate.New(gate.Config{
		Name: "edge", Default: gate.Target{Budget: "origin", Class: "low"}, Steering: &proxy.Steering{Table: s.table, Sticky: sticky},
		Backends: to(&url.URL{Scheme: "http", Host: "a"}, &url.URL{Scheme: "http", Host: "b"}),
	}, deps)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *twoSites) RoundTrip(r *http.Request) (*http.Response, error) {
	s.attempts[r.URL.Host]++
	if s.status[r.URL.Host] == 0 {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	return &http.Response{StatusCode: s.status[r.URL.Host], Header: http.Header{}, Body: http.NoBody}, nil
}

// burst advances the clock by a minute and sends n requests. It returns a summary of the attempts
// per backend and the response statuses.
func (s *twoSites) burst(n int) string {
	s.now.Add(int64(time.Minute))
	s.attempts = map[string]int{}
	statuses := map[int]int{}
	for i := range n {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.Header = http.Header{"X-Session": {"7"}, "Cookie": {fmt.Sprintf("other=%d; session=7", i)}}
		s.proxy.ServeHTTP(w, r)
		statuses[w.Code]++
	}
	return fmt.Sprint(s.attempts, statuses)
}

func TestSteeringEjectsAndReadmitsBackends(t *testing.T) {
	s := newTwoSites(t, proxy.Sticky{})
	step := func(what string, n int, want string) {
		t.Helper()
		if got := s.burst(n); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	step("above the allotments", 300, "map[a:104 b:104] map[200:208 503:92]")
	s.status["a"] = 0
	step("a dies", 20, "map[a:1 b:20] map[200:20]")
	step("a minute later", 20, "map[b:20] map[200:20]")
	s.status["a"] = http.StatusLoopDetected
	s.table.Probed(0, time.Millisecond)
	step("a is reachable and loops", 20, "map[a:5 b:15] map[200:15 508:5]")
	step("one request tries it", 20, "map[a:1 b:19] map[200:19 508:1]")
	s.status["a"] = http.StatusOK
	step("a is repaired", 21, "map[a:11 b:10] map[200:21]")
	clear(s.status)
	step("both die", 20, "map[a:1 b:1] map[502:1 503:19]")
}

func TestStickyRequestsStayWithOneBackend(t *testing.T) {
	for sticky, want := range map[proxy.Sticky]int{{Header: "x-session"}: 1, {Header: "host"}: 1, {Cookie: "session"}: 1, {Client: true}: 1, {Cookie: "other"}: 2, {Cookie: "absent"}: 2} {
		s := newTwoSites(t, sticky)
		got := s.burst(20)
		if len(s.attempts) != want {
			t.Errorf("%+v: %s, want %d backends", sticky, got, want)
		}
	}
}

func TestTheLoadReportOfARealGRPCServerIsReadAndRemoved(t *testing.T) {
	server := grpc.NewServer(grpcorca.CallMetricsServerOption(nil),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			grpcorca.CallMetricsRecorderFromContext(ctx).SetCPUUtilization(0.75)
			return next(ctx, req)
		}))
	grpc_health_v1.RegisterHealthServer(server, grpchealth.NewServer())
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(ln)
	defer server.Stop()
	table := route.NewTable([]string{"a"}, []float64{100})
	proxy := serve(t, newFixture(t, 10, 10).gate(gate.Config{
		Backends: to(&url.URL{Scheme: "h2c", Host: ln.Addr().String()}), Steering: &proxy.Steering{Table: table, Metric: orca.Auto},
	}))
	conn, err := grpc.NewClient(proxy.Host, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, service := range []string{"", "unknown"} { // a gRPC error response carries its trailers among the headers
		var trailer metadata.MD
		_, callErr := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: service}, grpc.Trailer(&trailer))
		samples := make([]route.Sample, 1)
		table.Collect(samples)
		if u, err := orca.Auto.Utilization(samples[0].Report); u != 0.75 || len(trailer["endpoint-load-metrics-bin"]) > 0 {
			t.Errorf("service %q (%v): utilization %v, %v, trailer %v", service, callErr, u, err, trailer)
		}
		if timed := samples[0].Timed == 1; timed != (callErr == nil) {
			t.Errorf("service %q (%v): timed is %v", service, callErr, timed)
		}
	}
}
