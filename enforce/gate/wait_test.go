package gate_test

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// waitingGate is a proxy with a share of 10 requests per second whose requests may wait. It runs in
// virtual time.
type waitingGate struct {
	*gate.Gate
	cfg     gate.Config
	limiter *enforce.Limiter
	log     *accesslog.Log // off until a test prepares it
	began   time.Time
	clients sync.WaitGroup

	mu      sync.Mutex
	reached []string // the paths that the backend saw
}

func newWaitingGate(t *testing.T, limiter enforce.LimiterConfig, cfg gate.Config) *waitingGate {
	limiter.Classes, limiter.Cores = 1, 1
	p := &waitingGate{limiter: enforce.NewLimiter(limiter, 0), began: time.Now(), log: accesslog.New(accesslog.Config{})}
	t.Cleanup(p.log.Close)
	p.share()
	cfg.Name = "edge"
	cfg.Backends = to(&url.URL{Scheme: "http", Host: "backend"})
	cfg.Default = gate.Target{Budget: "origin", Class: "all"}
	cfg.Tenant.Header = "X-Team"
	g, err := gate.New(cfg, gate.Deps{Limits: p.budgets(), Now: p.now, Transport: p, Access: p.log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	p.Gate, p.cfg = g, cfg
	return p
}

func (p *waitingGate) now() int64 { return int64(time.Since(p.began)) }

func (p *waitingGate) budgets() gate.Budgets {
	return gate.Budgets{{Name: "origin", Classes: []string{"all"}, Limiter: p.limiter}}
}

func (p *waitingGate) share() {
	const rate = 10 * allocator.Unit
	p.limiter.Schedule().Set(p.now(), []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
}

func (p *waitingGate) RoundTrip(r *http.Request) (*http.Response, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = append(p.reached, r.URL.RequestURI())
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, nil
}

func (p *waitingGate) do(ctx context.Context, g *gate.Gate, team, path string) (status int, took time.Duration) {
	r, w, began := httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader("{}")), httptest.NewRecorder(), time.Now()
	r.Header.Set("X-Team", team)
	g.ServeHTTP(w, r)
	return w.Code, time.Since(began)
}

// batch starts one request per path, in order, and expects the status want for each.
func (p *waitingGate) batch(t *testing.T, paths []string, want int) {
	for _, path := range paths {
		g := p.Gate
		p.clients.Go(func() {
			if status, took := p.do(t.Context(), g, "batch", path); status != want {
				t.Errorf("%s got %d after %v", path, status, took)
			}
		})
		synctest.Wait()
	}
}

func numbered(from, to int) (paths []string) {
	for i := from; i < to; i++ {
		paths = append(paths, fmt.Sprint("/", i))
	}
	return paths
}

func TestABatchWaitsInOrderAtTheFullRateWhileASmallTeamPasses(t *testing.T) {
	for name, tc := range map[string]struct {
		limiter enforce.LimiterConfig
		limit   time.Duration
	}{
		"a plain class": {enforce.LimiterConfig{}, 200 * time.Millisecond},
		"a fair class":  {enforce.LimiterConfig{Burst: time.Second, Fair: []*tenant.FairConfig{{}}}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newWaitingGate(t, tc.limiter, gate.Config{Wait: 2 * time.Minute, Limits: gate.Limits{InFlight: 5}, Concurrency: proxy.Concurrency{PerTenant: 2}})
			p.batch(t, numbered(0, 400), http.StatusOK)
			if n := metric(t, collector(p.Gate), "budget_gate_requests_waiting"); n != 400 {
				t.Errorf("%s: the gauge says %v", name, n)
			}
			for range 20 {
				time.Sleep(1777 * time.Millisecond)
				if status, took := p.do(t.Context(), p.Gate, "small", "/small"); status != http.StatusOK || took > tc.limit {
					t.Errorf("%s: the small team got %d after %v", name, status, took)
				}
			}
			p.clients.Wait()
			if used := 420 / (10 * time.Since(p.began).Seconds()); used < 0.97 {
				t.Errorf("%s: %.3f of the share was used", name, used)
			}
			if got := strings.ReplaceAll(strings.Join(p.reached, ""), "/small", ""); got != strings.Join(numbered(0, 400), "") {
				t.Errorf("%s: the order was %s", name, got)
			}
			var counts [1]enforce.Counts
			p.limiter.Counts(counts[:])
			if n := metric(t, collector(p.Gate), "budget_gate_decisions_total"); counts[0] != (enforce.Counts{Offered: 420, Admitted: 420}) || n != 420 {
				t.Errorf("%s: 420 requests count as %+v, and as %v decisions", name, counts[0], n)
			}
		})
	}
}

func TestAWaitEndsWithItsTimeOrItsClientAndARuleHasItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rule := func(path string, wait time.Duration) gate.Rule {
			return gate.Rule{Match: matchspec.Match{Path: path}, Target: gate.Target{Budget: "origin", Class: "all"}, Wait: wait}
		}
		p := newWaitingGate(t, enforce.LimiterConfig{}, gate.Config{Wait: time.Minute, Rules: []gate.Rule{rule("/chat", -1), rule("/brief", time.Second), rule("/usual", 0)}})
		p.limiter.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Classes: []allocator.Rate{0}}})
		for path, want := range map[string]time.Duration{"/chat": 0, "/brief": time.Second, "/usual": time.Minute, "/": time.Minute} {
			if status, took := p.do(t.Context(), p.Gate, "a", path); status != http.StatusTooManyRequests || took != want {
				t.Errorf("%s: %d after %v", path, status, took)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, took := p.do(ctx, p.Gate, "a", "/")
		c := collector(p.Gate)
		got := fmt.Sprint(took, metric(t, c, "budget_gate_refusals_total"), metric(t, c, "budget_gate_waits_total", "ending=late"),
			metric(t, c, "budget_gate_waits_total", "ending=gone"), metric(t, c, "budget_gate_requests_in_flight"))
		if got != "3s 4 3 1 0" {
			t.Errorf("the wait of one who left, refusals, late, gone and in flight are %s", got)
		}
	})
}

func TestWaitersKeepTheirPositionsAcrossAnEpochAndAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newWaitingGate(t, enforce.LimiterConfig{}, gate.Config{Wait: time.Minute})
		p.batch(t, numbered(0, 50), http.StatusOK)
		time.Sleep(time.Second)
		p.limiter = p.limiter.Succeed(p.now(), enforce.LimiterConfig{Classes: 1, Cores: 1}, []int{0}, nil)
		p.share()
		next, err := p.Renew(p.cfg, p.budgets())
		if err != nil {
			t.Fatal(err)
		}
		defer next.Close()
		p.Close()
		p.Gate = next
		p.batch(t, numbered(50, 60), http.StatusOK)
		p.clients.Wait()
		if strings.Join(p.reached, "") != strings.Join(numbered(0, 60), "") {
			t.Errorf("the order was %v", p.reached)
		}
	})
}

func awaitWaiting(t *testing.T, g *gate.Gate, want float64) {
	t.Helper()
	eventually(t, fmt.Sprint(want, " in the queue"), func() bool { return metric(t, collector(g), "budget_gate_requests_waiting") == want })
}

func TestARequestWaitsForItsKeyAndPaysItOnce(t *testing.T) {
	k, path := newKeyed(t, gate.Config{Wait: 2 * time.Minute}, keylimittest.Limit(2)), filepath.Join(t.TempDir(), "access.log")
	commit, _, err := k.log.Prepare(accesslog.All, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	k.Advance(time.Minute - 20*time.Millisecond)
	k.do("/", "X-Api-Key: a")
	k.do("/", "X-Api-Key: a")
	late := make(chan response)
	go func() { late <- k.do("/", "X-Api-Key: a") }()
	awaitWaiting(t, k.Gate, 1)
	wantStatus(t, k.do("/", "X-Api-Key: b"), http.StatusOK)
	wantStatus(t, k.do("/v1/check", "X-Api-Key: a"), http.StatusTooManyRequests)
	k.Advance(time.Minute)
	if a := <-late; a.StatusCode != http.StatusOK || !strings.Contains(a.Header.Get("RateLimit"), ";r=1;") {
		t.Errorf("%d %v", a.StatusCode, a.Header)
	}
	if k.Count(keylimit.Admitted) != 4 || k.Count(keylimit.Refused) != 1 || k.counts(1).Offered != 4 {
		t.Errorf("the key counts %d admitted and %d refused, and the budget %+v", k.Count(keylimit.Admitted), k.Count(keylimit.Refused), k.counts(1))
	}
	k.log.Close()
	if text, _ := os.ReadFile(path); strings.Count(string(text), `"waited_ms":`) != 1 {
		t.Errorf("the log is:\n%s", text)
	}
}

func TestNobodyWaitsForALimitThatRenewsTooLate(t *testing.T) {
	l := keylimittest.Limit(10)
	l.Default.Amounts = append(l.Default.Amounts, policy.Amount{Units: 1, Calendar: calendar.Month})
	k := newKeyed(t, gate.Config{Wait: time.Hour}, l)
	k.do("/")
	a := k.do("/")
	if !strings.Contains(a.body, "it renews in 10d") || k.Count(keylimit.Refused) != 1 {
		t.Errorf("%d refusals, and %s", k.Count(keylimit.Refused), a.body)
	}
}

func TestASpentAllowanceIsNamedAtOnceEvenWithoutAShare(t *testing.T) {
	for _, fair := range []*tenant.FairConfig{nil, {}} {
		synctest.Test(t, func(t *testing.T) {
			allowance, purse := &bucket.Allowance{}, &bucket.Purse{}
			purse.SetWhole(bucket.Whole{Per: "day", Amount: 100, Length: 24 * time.Hour, Sure: true})
			allowance.Set([]bucket.Window{{{Until: int64(5 * time.Hour), Purse: purse}}})
			p := newWaitingGate(t, enforce.LimiterConfig{Allowance: allowance, Fair: []*tenant.FairConfig{fair}}, gate.Config{Wait: time.Hour})
			p.limiter.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Classes: []allocator.Rate{0}}})
			w := httptest.NewRecorder()
			p.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			if !strings.Contains(w.Body.String(), "has spent its allowance of 100/day; it renews in 5h") || p.now() != 0 {
				t.Errorf("after %v: %s", time.Since(p.began), w.Body)
			}
		})
	}
}

func TestAWaiterIsDroppedWhenItsClientLeavesAndToldToRetryWhenTheServerStops(t *testing.T) {
	w := newFixture(t, 0, 0)
	cfg := gate.Config{Name: "edge", Wait: time.Hour, Backends: to(serve(t, http.HandlerFunc(echo))), Default: gate.Target{Budget: "origin", Class: "low"}}
	g := w.gate(cfg)
	s, err := newServer(t, cfg, g)
	if err != nil {
		t.Fatal(err)
	}
	socket := httptest.NewUnstartedServer(nil).Listener
	go s.Serve(socket)
	defer s.Close()
	front := &url.URL{Scheme: "http", Host: socket.Addr().String()}
	const post = "POST / HTTP/1.1\nHost: a\nContent-Length: 2\n\n{}"
	leaver, _ := raw(t, front, post)
	_, answers := raw(t, front, post)
	awaitWaiting(t, g, 2)
	leaver.Close()
	awaitWaiting(t, g, 1)
	go s.Shutdown(t.Context())
	if res, err := http.ReadResponse(answers, nil); err != nil || res.StatusCode != http.StatusServiceUnavailable || res.Header.Get("Retry-After") != "1" {
		t.Errorf("%+v, %v", res, err)
	}
}
