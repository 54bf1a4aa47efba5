package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
)

// backendFarm is a gate and the transport to its backends, each named by a letter.
type backendFarm struct {
	*fixture
	proxy *gate.Gate
	table *route.Table // nil without steering
	// status returns the status with which a backend responds to a user. 0 refuses the connection.
	status func(backend, user string) int
	header http.Header // added to responses other than 200
	hits   map[string]int
}

func newFarm(t *testing.T, backends string, steered bool, status func(backend, user string) int) *backendFarm {
	f := &backendFarm{fixture: newFixture(t, 1e6, 1e6), status: status}
	cfg := gate.Config{Default: gate.Target{Budget: "origin", Class: "low"}}
	var capacities []float64
	for _, name := range backends {
		cfg.Backends, capacities = append(cfg.Backends, to(mustURL("http://"+string(name)))...), append(capacities, 1e6)
	}
	if steered {
		f.table = route.NewTable(strings.Split(backends, ""), capacities)
		cfg.Steering = &proxy.Steering{Table: f.table}
	}
	deps := f.deps()
	deps.Transport = f
	var err error
	if f.proxy, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *backendFarm) RoundTrip(r *http.Request) (*http.Response, error) {
	f.hits[r.URL.Host]++
	switch status := f.status(r.URL.Host, r.Header.Get("Authorization")); {
	case status == 0:
		return nil, errNoConnection
	case status != http.StatusOK && f.header != nil:
		return &http.Response{StatusCode: status, Header: f.header.Clone(), Body: http.NoBody}, nil
	default:
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody}, nil
	}
}

// after advances the clock by d, and sends n requests that cycle through users, each named by a
// letter.
func (f *backendFarm) after(d time.Duration, n int, users string) map[string]int {
	f.now.Add(int64(d))
	f.hits = map[string]int{}
	for i := range n {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", users[i%len(users):][:1])
		f.proxy.ServeHTTP(httptest.NewRecorder(), r)
	}
	return f.hits
}

// only returns a status function under which the given backends respond with status, and all others
// with 200.
func only(backends string, status int) func(string, string) int {
	return func(backend, _ string) int {
		if strings.Contains(backends, backend) {
			return status
		}
		return http.StatusOK
	}
}

func withAndWithoutSteering(t *testing.T, test func(t *testing.T, steered bool)) {
	for _, steered := range []bool{false, true} {
		t.Run(fmt.Sprint("steered=", steered), func(t *testing.T) { test(t, steered) })
	}
}

func wantHits(t *testing.T, what string, got map[string]int, want string) {
	t.Helper()
	if fmt.Sprint(got) != "map["+want+"]" {
		t.Errorf("%s: %v, want %s", what, got, want)
	}
}

func TestTheRequestsOfALostBackendAreSpreadByWeight(t *testing.T) {
	for _, status := range []int{0, 503} {
		f := newFarm(t, "abcd", false, only("a", status))
		f.after(0, 20, "x")
		wantHits(t, fmt.Sprint("status ", status), f.after(0, 600, "x"), "b:200 c:200 d:200")
	}
}

func TestABackendThatAnswersOnlyErrorsIsAvoided(t *testing.T) {
	withAndWithoutSteering(t, func(t *testing.T, steered bool) {
		for _, status := range []int{429, 500, 503} {
			for _, users := range []string{"x", "xy", "vwxyz"} {
				for _, bad := range []string{"a", "ab"} {
					f := newFarm(t, "abc", steered, only(bad, status))
					f.after(0, 100, users)
					if got := f.after(0, 100, users); got["a"] > 0 || bad == "ab" && got["c"] < 100 {
						t.Errorf("%s answer %d to %s: %v", bad, status, users, got)
					}
				}
			}
		}
	})
}

func TestRequestErrorsEjectNoBackend(t *testing.T) {
	for _, status := range []int{400, 401, 404, 501} {
		wantHits(t, fmt.Sprint(status), newFarm(t, "ab", false, only("a", status)).after(0, 100, "xyz"), "a:50 b:50")
	}
}

func TestABackendIsAvoidedForItsRetryAfterWithinBounds(t *testing.T) {
	withAndWithoutSteering(t, func(t *testing.T, steered bool) {
		for value, want := range map[string]time.Duration{
			"30": 30 * time.Second, "2.5": 2500 * time.Millisecond, "Mon, 01 Jan 2001 00:00:20 GMT": 20 * time.Second,
			"86400": time.Minute, strings.Repeat("9", 400): time.Minute, "Fri, 31 Dec 9999 23:59:59 GMT": time.Minute,
			"0": time.Second, "-5": time.Second, "NaN": time.Second, "soon": time.Second,
		} {
			f := newFarm(t, "ab", steered, only("a", 429))
			f.header = http.Header{"Retry-After": {value}, "Date": {"Mon, 01 Jan 2001 00:00:00 GMT"}}
			f.after(0, 20, "x")
			if early, due := f.after(want-1, 20, "x")["a"], f.after(1, 20, "x")["a"]; early != 0 || due != 1 {
				t.Errorf("Retry-After %.40s: %d requests before %v and %d then, want 0 and 1", value, early, want, due)
			}
		}
	})
}

func TestOneClientsOwnErrorsTakeNoBackendFromTheOthers(t *testing.T) {
	withAndWithoutSteering(t, func(t *testing.T, steered bool) {
		for _, status := range []int{429, 500} {
			f := newFarm(t, "abc", steered, func(_, user string) int { return map[string]int{"x": status, "y": 200}[user] })
			f.header = http.Header{"Retry-After": {"60"}}
			f.after(0, 300, "x") // only this client at first, so that no successful request shows the backends to be healthy
			f.after(0, 6, "y")
			for range 5 {
				f.after(time.Second, 300, "x")
				wantHits(t, fmt.Sprint("another user, after ", status), f.after(0, 30, "y"), "a:10 b:10 c:10")
			}
			if steered {
				samples := make([]route.Sample, 3)
				f.table.Collect(samples)
				if samples[0].Failed > 1 || samples[0].Failing {
					t.Errorf("steering got %+v", samples[0])
				}
			}
		}
	})
}

func TestWhenAllBackendsFailAllStillGetRequestsAndReturnTogether(t *testing.T) {
	withAndWithoutSteering(t, func(t *testing.T, steered bool) {
		f := newFarm(t, "abc", steered, only("abc", 500))
		for range 5 {
			f.after(10*time.Second, 100, "vwxyz")
		}
		wantHits(t, "while they fail", f.after(0, 90, "vwxyz"), "a:30 b:30 c:30")
		f.status = only("", 0)
		wantHits(t, "when the fault is over", f.after(0, 90, "vwxyz"), "a:30 b:30 c:30")
	})
}
