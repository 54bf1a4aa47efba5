package quota

import (
	"context"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// loopback is a service and a gRPC client to it. It runs in virtual time, because a busy
// machine can delay an assignment by more than Transit.
type loopback struct {
	*Service
	limiter *enforce.Limiter
	client  pb.RateLimitQuotaServiceClient
	now     func() int64
}

func serve(t *testing.T, cfg Config) *loopback {
	t.Helper()
	return serveWith(t, cfg, func(*Deps) {})
}

func serveWith(t *testing.T, cfg Config, change func(*Deps)) *loopback {
	t.Helper()
	begin := time.Now()
	now := func() int64 { return sec + int64(time.Since(begin)) }
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, now())
	l.Schedule().Set(now(), []bucket.Step{{Until: math.MaxInt64, Total: 1000 * allocator.Unit, Classes: []allocator.Rate{1000 * allocator.Unit, 0}}})
	cfg.Name, cfg.Matcher = "test", matcher(t, 1)
	deps := Deps{Limits: onlyLimits{l}, Now: now}
	change(&deps)
	s, err := New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	s.Register(server)
	listener := memnet.NewListener(1 << 16)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	running.Go(func() { _ = s.Run(ctx) })
	conn, err := grpc.NewClient("passthrough:quota", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.Dial(ctx, "", "") }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		cancel()
		server.Stop()
		running.Wait()
	})
	return &loopback{s, l, pb.NewRateLimitQuotaServiceClient(conn), now}
}

type clientStream = grpc.BidiStreamingClient[pb.RateLimitQuotaUsageReports, pb.RateLimitQuotaResponse]

func (l *loopback) open(t *testing.T) clientStream {
	t.Helper()
	stream, err := l.client.StreamRateLimitQuotas(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

// assignment receives from the stream until a token bucket arrives.
func (l *loopback) assignment(t *testing.T, e *envoySim, stream clientStream) {
	t.Helper()
	for {
		r, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		e.apply(l.now(), r)
		for _, b := range e.buckets {
			if b.strategy.GetTokenBucket() != nil {
				return
			}
		}
	}
}

func TestAnEnvoyGetsAssignmentsOverGRPC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := serve(t, Config{})
		e, id := newEnvoySim("edge"), &pb.BucketId{Bucket: high}
		if ok, first := e.request(l.now(), id); ok || !first {
			t.Fatal("admitted without an assignment")
		}
		stream := l.open(t)
		if err := stream.Send(e.report(l.now(), "")); err != nil {
			t.Fatal(err)
		}
		l.assignment(t, e, stream)
		if ok, _ := e.request(l.now(), id); !ok {
			t.Error("refused with an assignment")
		}
		held := l.limiter.Schedule().Delegated(l.now(), nil)
		for _, b := range e.buckets {
			if got := b.enforced(l.now()); got <= 0 || got*1e6 > float64(held) {
				t.Errorf("it enforces %.1f/s, %d are delegated", got, held)
			}
		}
		reg := prometheus.NewPedanticRegistry()
		reg.MustRegister(NewCollector(func() []*Service { return []*Service{l.Service} }))
		if n, err := testutil.GatherAndCount(reg); err != nil || n != 16 {
			t.Errorf("%d series, %v", n, err)
		}
		// End the stream. The node treats a new stream as a different Envoy, so the old
		// assignment's rate must stay reserved.
		if err := stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		for {
			if _, err := stream.Recv(); err != nil {
				break
			}
		}
		again := l.open(t)
		e.request(l.now(), id)
		if err := again.Send(e.report(l.now(), "")); err != nil {
			t.Fatal(err)
		}
		l.assignment(t, e, again)
		if got := l.limiter.Schedule().Delegated(l.now(), nil); got > 1000*allocator.Unit {
			t.Errorf("%d delegated of 1000/s", got)
		}
	})
}

func TestDrainReturnsWhenNobodyCanBeSpending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := serve(t, Config{TTL: time.Second, Transit: 20 * time.Millisecond})
		e := newEnvoySim("edge")
		e.request(l.now(), &pb.BucketId{Bucket: high})
		stream := l.open(t)
		if err := stream.Send(e.report(l.now(), "")); err != nil {
			t.Fatal(err)
		}
		l.assignment(t, e, stream)
		short, cancel := context.WithCancel(t.Context())
		cancel()
		if l.Drain(short) == nil {
			t.Error("drained at once")
		}
		if err := l.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		now := l.now()
		for _, b := range e.buckets {
			if b.enforced(now) != 0 {
				t.Error("drained, and an Envoy still spends")
			}
		}
		late := l.open(t)
		if err := late.Send(&pb.RateLimitQuotaUsageReports{Domain: "edge"}); err != nil {
			t.Fatal(err)
		}
		if _, err := late.Recv(); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a stream after that: %v", err)
		}
	})
}

func TestRenewKeepsStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := serve(t, Config{})
		e := newEnvoySim("edge")
		e.request(l.now(), &pb.BucketId{Bucket: high})
		stream := l.open(t)
		if err := stream.Send(e.report(l.now(), "")); err != nil {
			t.Fatal(err)
		}
		l.assignment(t, e, stream)
		cfg := l.planner.cfg
		cfg.TTL = 1500 * time.Millisecond
		if l.Renew(cfg, onlyLimits{l.limiter}) == nil {
			t.Error("a TTL of 1.5 s was accepted")
		}
		cfg.TTL = 3 * time.Second
		next := l.limiter.Succeed(l.now(), enforce.LimiterConfig{Classes: 2, Burst: 2 * time.Second}, []int{0, 1},
			[]bucket.Step{{Until: math.MaxInt64, Total: 500 * allocator.Unit, Classes: []allocator.Rate{500 * allocator.Unit, 0}}})
		if err := l.Renew(cfg, onlyLimits{next}); err != nil {
			t.Fatal(err)
		}
		for {
			r, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			if a := r.BucketAction[0].GetQuotaAssignmentAction(); a != nil && a.AssignmentTimeToLive.Seconds == 3 {
				break
			}
		}
		if next.Schedule().Delegated(l.now(), nil) == 0 {
			t.Error("nothing is delegated from the successor")
		}
	})
}

func TestAStreamThatTakesNothingIsCutOff(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, sec)
	l.Schedule().Set(sec, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Unit, Classes: []allocator.Rate{0, allocator.Unit}}})
	now := sec
	s, err := New(Config{Name: "test", Matcher: matcher(t, 1)}, Deps{Limits: onlyLimits{l}, Now: func() int64 { return now }})
	if err != nil {
		t.Fatal(err)
	}
	_, o := s.open(&pb.RateLimitQuotaUsageReports{Domain: "edge", BucketQuotaUsages: []*pb.RateLimitQuotaUsageReports_BucketQuotaUsage{usage(high, 1, 1)}}, "")
	for range 30 { // nothing reads from the send queue o
		now += 500 * ms
		s.report(1, &pb.RateLimitQuotaUsageReports{BucketQuotaUsages: []*pb.RateLimitQuotaUsageReports_BucketQuotaUsage{usage(high, 1, 1)}})
		s.turn()
	}
	select {
	case <-o.gone:
	default:
		t.Error("still served")
	}
	if s.planner.counters.late == 0 {
		t.Error("not counted")
	}
}

func TestALateBatchIsPlannedAgainAndTheStreamStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stall atomic.Int64
		l := serveWith(t, Config{}, func(d *Deps) {
			now := d.Now
			d.Now = func() int64 { return now() + stall.Load() }
			d.Note = func(all []Assignment) bool { // runs after planning and before sending
				if len(all) > 0 && all[0].Rate > 0 {
					stall.Store(200 * ms)
				}
				return true
			}
		})
		e := newEnvoySim("edge")
		e.request(l.now(), &pb.BucketId{Bucket: high})
		stream := l.open(t)
		if err := stream.Send(e.report(l.now(), "")); err != nil {
			t.Fatal(err)
		}
		l.assignment(t, e, stream)
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.planner.counters.late == 0 {
			t.Error("no batch was counted as late")
		}
	})
}

func TestConfigsThatEnvoyCannotFollowAreRefused(t *testing.T) {
	good := Config{Name: "x", Matcher: matcher(t, 1)}
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	if h := good.Hold(); h < 2270*time.Millisecond || h > 2400*time.Millisecond {
		t.Errorf("hold %v", h)
	}
	for name, change := range map[string]func(*Config){
		"no matcher": func(c *Config) { c.Matcher = nil }, "part of a second": func(c *Config) { c.TTL = 1500 * time.Millisecond },
		"too short": func(c *Config) { c.TTL = 200 * time.Millisecond }, "too long": func(c *Config) { c.TTL = 11 * time.Second },
		"transit": func(c *Config) { c.Transit = time.Second }, "idle": func(c *Config) { c.Idle = -1 }, "streams": func(c *Config) { c.Streams = -1 },
	} {
		c := good
		change(&c)
		if c.Validate() == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
