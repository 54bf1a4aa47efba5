package keylimit_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	counting "github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const exactCap, exactWindow = 20, 2 * time.Second

// exactCaps returns a third party's cap in two forms. The owner decides each call of the first, and grants
// tokens for the second.
func exactCaps() map[string]policy.Limit {
	allowed := policy.Allowed{Amounts: []policy.Amount{{Units: exactCap, Period: exactWindow}}}
	return map[string]policy.Limit{
		"one key":     {Name: "crm", Default: allowed, Sliding: true},
		"per account": {Name: "crm", Default: allowed, Sliding: true, Per: keylimittest.Limit(1).Per},
	}
}

// replicas returns three nodes with the given one-way delay. Call it in a synctest bubble.
func replicas(t *testing.T, delay time.Duration, l policy.Limit) []*keylimittest.Member {
	members := keylimittest.Three(t, delay)
	for _, m := range members {
		m.Set(counting.NewLimits([]policy.Limit{l}, counting.Environment{Counter: m.Counter, Wall: time.Now}))
	}
	return members
}

func TestWaitersWithDeadlinesUseAnExactCapAndNoMore(t *testing.T) {
	const length, patience = 20 * time.Second, 2 * time.Second
	l := exactCaps()["one key"]
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var sent []time.Time
		var calls sync.WaitGroup
		call := func(keys *keylimit.Limits) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			began := time.Now()
			d, err := keys.Wait(ctx, keylimit.Call{Limit: l.Name}, "account")
			d.Done()
			if took := time.Since(began); took > patience {
				t.Errorf("a call returned after %v", took)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				sent = append(sent, time.Now())
			}
		}
		for _, m := range replicas(t, 40*time.Millisecond, l) {
			keys := keylimit.New(&m.Service, nil)
			calls.Go(func() {
				for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(70 * time.Millisecond) {
					calls.Go(func() { call(keys) })
				}
			})
		}
		calls.Wait()
		// The guide tells users to make the window longer than the third party's by the network's delay.
		most := mostWithin(sent, exactWindow-100*time.Millisecond)
		t.Logf("%d calls were sent, and at most %d in one window", len(sent), most)
		if most > exactCap || len(sent) < 180 {
			t.Errorf("want %d in one window, and 90 %% of the cap in all", exactCap)
		}
	})
}

func mostWithin(times []time.Time, window time.Duration) (most int) {
	for from, began := range times {
		to, _ := slices.BinarySearchFunc(times, began.Add(window), time.Time.Compare)
		most = max(most, to-from)
	}
	return most
}

// frontends returns functions that make one call to a node, and report whether it was admitted.
func frontends(t *testing.T, m *keylimittest.Member) map[string]func(context.Context) bool {
	keys := keylimit.New(&m.Service, nil)
	listener, err := gate.New(gate.Config{Name: "edge", OnUnknown: gate.UnknownAllow, Check: gate.Check{Enabled: true}}, gate.Deps{Keys: &m.Service})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(listener.Close)
	all := map[string]func(context.Context) bool{
		"Decide": func(ctx context.Context) bool {
			d, _ := keys.Decide(ctx, keylimit.Call{Limit: "crm"}, "account")
			return d.OK
		},
		"check": func(ctx context.Context) bool {
			w := httptest.NewRecorder()
			listener.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/v1/check", nil))
			return w.Code == http.StatusOK
		},
		"ask": func(ctx context.Context) bool {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/v1/quota/ask", strings.NewReader("192.0.2.1\nGET\n/\nexample.com"))
			r.Header.Set("Content-Type", "application/octet-stream")
			listener.ServeAsk(w, r, gate.OwnProxy, false)
			return w.Code == http.StatusOK
		},
	}
	for _, name := range []string{"http", "unary"} {
		all[name] = func(ctx context.Context) (served bool) {
			loginServers(t)[name](ctx, keys, func() int { served = true; return http.StatusOK })
			return served
		}
	}
	return all
}

func TestImpatientCallersDoNotExceedALimit(t *testing.T) {
	impatience := map[string]func(context.Context) (context.Context, func()){
		"deadline": func(ctx context.Context) (context.Context, func()) {
			return context.WithTimeout(ctx, time.Millisecond)
		},
		"hang-up": func(ctx context.Context) (context.Context, func()) {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(time.Millisecond, cancel)
			return ctx, cancel
		},
	}
	for form, l := range exactCaps() {
		if form == "one key" { // a limit without per applies only to callers that name it
			l.Per, l.Ban = keylimittest.Limit(1).Per, time.Second
		}
		for _, frontend := range []string{"Decide", "check", "ask", "http", "unary"} {
			for how, impatient := range impatience {
				t.Run(form+"/"+frontend+"/"+how, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						var admitted atomic.Int64
						var calls sync.WaitGroup
						for _, m := range replicas(t, 4*time.Millisecond, l) {
							call := frontends(t, m)[frontend]
							for range 2 * exactCap {
								calls.Go(func() {
									ctx, stop := impatient(t.Context())
									defer stop()
									if call(ctx) {
										admitted.Add(1)
									}
								})
							}
						}
						calls.Wait()
						if got := admitted.Load(); got != exactCap {
							t.Errorf("%d calls were admitted, want %d", got, exactCap)
						}
					})
				})
			}
		}
	}
}

func TestTheCallsOfAnImpatientCallerCostNothing(t *testing.T) {
	for name, l := range exactCaps() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gone, cancel := context.WithCancel(t.Context())
				cancel()
				admitted, members := 0, replicas(t, 4*time.Millisecond, l)
				for _, ctx := range []context.Context{gone, t.Context(), t.Context(), t.Context(), t.Context()} {
					for _, m := range members {
						for range 5 {
							if d, _ := keylimit.New(&m.Service, nil).Decide(ctx, keylimit.Call{Limit: l.Name}, "account"); d.OK {
								admitted++
							}
						}
					}
					time.Sleep(100 * time.Millisecond)
				}
				if admitted != exactCap {
					t.Errorf("%d calls were admitted, want %d", admitted, exactCap)
				}
			})
		})
	}
}
