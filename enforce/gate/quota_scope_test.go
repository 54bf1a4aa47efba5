package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/adapt/adapttest"
	"github.com/subak-io/subak/internal/base/fault"
)

// callersBy lists ways in which a backend may tell its callers apart for per-caller quotas. The
// listener is not configured to identify tenants in any of these ways.
var callersBy = map[string]func(caller string) *http.Request{
	"credentials": func(caller string) *http.Request { return askingAs("/", "Authorization", caller) },
	"own header":  func(caller string) *http.Request { return askingAs("/", "X-Customer", caller) },
	"cookie":      func(caller string) *http.Request { return askingAs("/", "Cookie", "session="+caller) },
	"query":       func(caller string) *http.Request { return askingAs("/?key="+caller, "Accept", "*/*") },
	"route":       func(caller string) *http.Request { return askingAs("/api/"+caller+"/7", "Accept", "*/*") },
}

func askingAs(target, name, value string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, target, nil)
	r.Header.Set(name, value)
	return r
}

// windows is a fake transport to backends that allow each account limit requests per hour.
type windows struct {
	limit   int
	stated  bool
	account string // the account that the next request is charged to
	used    map[string]int
	hits    map[string]int // by backend
}

func (o *windows) RoundTrip(r *http.Request) (*http.Response, error) {
	res := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}
	o.hits[r.URL.Host]++
	if o.used[o.account] < o.limit {
		o.used[o.account]++
	} else {
		res.StatusCode = http.StatusTooManyRequests
		res.Header.Set("Retry-After", "3600")
	}
	if o.stated {
		res.Header.Set("X-Ratelimit-Limit", strconv.Itoa(o.limit))
		res.Header.Set("X-Ratelimit-Remaining", strconv.Itoa(o.limit-o.used[o.account]))
		res.Header.Set("X-Ratelimit-Reset", "3600")
	}
	return res, nil
}

func (o *windows) behind(t *testing.T, w *fixture) *gate.Gate {
	o.used, o.hits = map[string]int{}, map[string]int{}
	deps := w.deps()
	deps.Transport = o
	g, err := gate.New(gate.Config{
		Default: gate.Target{Budget: "origin", Class: "low"}, Backends: append(to(mustURL("http://a")), to(mustURL("http://b"))...),
	}, deps)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestOnlyAQuotaForAllCallersLowersTheLimit(t *testing.T) {
	for _, c := range []struct {
		name   string
		origin windows
		caller func(nth int) string
	}{
		{"stated", windows{limit: 1000, stated: true}, func(nth int) string { return string(rune('a' + nth%20)) }},
		{"429", windows{limit: 20}, func(nth int) string { return map[bool]string{true: "light", false: "heavy"}[nth%50 == 0] }},
	} {
		for by, request := range callersBy {
			for _, shared := range []bool{false, true} {
				w, origin := newFixture(t, 1e6, 1e6), c.origin
				second := adapttest.Follow(w.lim.Origin(), 100)
				g, lowest := origin.behind(t, w), int64(adapt.One)
				for nth := range 800 {
					if !shared {
						origin.account = c.caller(nth)
					}
					g.ServeHTTP(httptest.NewRecorder(), request(c.caller(nth)))
					if nth%100 == 99 {
						lowest = min(lowest, second().Factor)
					}
				}
				if lowered := lowest < adapt.One; lowered != shared {
					t.Errorf("%s, callers by %s, one account %t: the factor fell to %d ppm", c.name, by, shared, lowest)
				}
			}
		}
	}
}

func TestTheQuotasOfSomeCallersTakeNoBackendFromTheOthers(t *testing.T) {
	for by, request := range callersBy {
		for _, heavy := range [][]string{{"x"}, {"x", "y", "z"}} {
			w, origin := newFixture(t, 1e6, 1e6), windows{limit: 1000}
			g := origin.behind(t, w)
			send := func(n int, callers ...string) map[string]int {
				clear(origin.hits)
				for nth := range n {
					origin.account = callers[nth%len(callers)]
					g.ServeHTTP(httptest.NewRecorder(), request(origin.account))
				}
				return origin.hits
			}
			for _, caller := range heavy {
				origin.used[caller] = origin.limit
			}
			for range 100 {
				w.now.Add(int64(100 * time.Millisecond))
				send(9, heavy...)
				send(2, "light")
			}
			send(12, heavy...)
			if faults := fault.Strings(g.Faults()); len(faults) > 0 {
				t.Errorf("%d callers by %s: %v", len(heavy), by, faults)
			}
			wantHits(t, fmt.Sprint(len(heavy), " callers by ", by), send(20, "light"), "a:10 b:10")
		}
	}
}
