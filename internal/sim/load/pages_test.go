package load

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/sim/visitors"
)

const ms = time.Millisecond

func TestTheRequestsOfAPageAreSentAtTheirOffsetsWithoutWaitingForResponses(t *testing.T) {
	visits := []visitors.Visit{
		{At: 100 * ms, Page: visitors.Page{0, 10 * ms, 10 * ms, 950 * ms}},
		{At: 200 * ms, Node: 1, Page: visitors.Page{0}},
		{At: 300 * ms, Page: visitors.Page{0, 5 * ms}},
		{At: 1900 * ms, Page: visitors.Page{0, 100 * ms}}, // would not end within the run
	}
	var (
		mu      sync.Mutex
		first   time.Time
		arrived []time.Duration
		clients = map[string]int{}
	)
	r := inBubble(t, Config{
		Phases:  []Phase{{"one", time.Second}, {"two", time.Second}},
		Streams: []Stream{{URL: "http://node/", Header: http.Header{"X-Tenant": {"acme"}}, Clients: 1 << 20, Visits: VisitsAt(visits, 0)}},
	}, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		if first.IsZero() {
			first = time.Now()
		}
		at := time.Since(first)
		arrived = append(arrived, at)
		clients[r.Header.Get("X-Forwarded-For")]++
		mu.Unlock()
		if r.Header.Get("X-Tenant") != "acme" || r.Header.Get(StampHeader) != "" {
			t.Errorf("got the header %v, want a tenant and no stamp", r.Header)
		}
		time.Sleep(400 * ms)
		if at == 205*ms {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	if want := []time.Duration{0, 10 * ms, 10 * ms, 200 * ms, 205 * ms, 950 * ms}; !slices.Equal(arrived, want) || len(clients) != 2 {
		t.Errorf("got requests at %v from %v, want %v from two clients", arrived, clients, want)
	}
	if got, want := r.Pages(nil).String(), "1 of 2 pages whole, 83.3 % of 6 requests served, p95 wait 400ms"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := r.Pages(func(_ int, p PageLoad) bool { return p.End() == 1450*ms }); got.Pages != 1 || got.Whole != 1 {
		t.Errorf("the page that ends last: %s", got)
	}
	if cells := r.Streams[0].Cells; cells[0].Offered != 5 || cells[1].Admitted != 1 {
		t.Errorf("got %+v, want five requests in the first phase and one in the second", cells)
	}
}

func TestAVisitorDoesNotUseAConnectionThatWasIdleForLong(t *testing.T) {
	visits := []visitors.Visit{{Page: visitors.Page{0}}, {At: 3 * time.Second, Page: visitors.Page{0}}}
	r := inBubble(t, Config{Phases: []Phase{{"one", 4 * time.Second}}, Streams: []Stream{{URL: "http://node/", Visits: visits, Conns: 1}}},
		func(w http.ResponseWriter, _ *http.Request) { // responds, and closes the connection without notice
			c, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
			c.Close()
		})
	if got := r.Pages(nil); got.Whole != 2 {
		t.Errorf("got %s, want both", got)
	}
}

func TestAStreamCannotHaveBothRatesAndVisits(t *testing.T) {
	s := Stream{Rates: []float64{1}, Visits: []visitors.Visit{{Page: visitors.Page{0}}}}
	if _, err := New(Config{Phases: []Phase{{"one", time.Second}}, Streams: []Stream{s}}); err == nil {
		t.Error("got no error")
	}
}

// smooth returns the report of one phase in which nodes decided the given requests/s of each stream.
func smooth(length time.Duration, rates ...uint32) (Report, []Phase) {
	r := Report{Bin: time.Second}
	for _, rate := range rates {
		series := slices.Repeat([]uint32{rate}, int(length/r.Bin))
		r.Streams = append(r.Streams, StreamReport{Offered: series, Refused: series, Admitted: make([]uint32, len(series))})
	}
	return r, []Phase{{"one", length}}
}

func TestReferenceLimitersOnCasesDoneByHand(t *testing.T) {
	// Two classes reserve 60/s and 40/s. Two nodes have the weights 1 and 3.
	for _, c := range []struct {
		name            string
		offered         []uint32
		static, central [2]float64
	}{
		{"nothing", []uint32{0, 0, 0, 0}, [2]float64{0, 0}, [2]float64{0, 0}},
		{"all fits", []uint32{10, 40, 5, 25}, [2]float64{50, 30}, [2]float64{50, 30}},
		{"misplaced, but fits the reserves", []uint32{50, 0, 30, 0}, [2]float64{15, 10}, [2]float64{50, 30}},
		{"a flood of the second class takes only what is unused", []uint32{20, 30, 500, 0}, [2]float64{45, 10}, [2]float64{50, 50}},
		{"a flood of the first class leaves the second its reserve", []uint32{300, 0, 0, 35}, [2]float64{15, 30}, [2]float64{65, 35}},
		{"everybody floods", []uint32{200, 200, 200, 200}, [2]float64{60, 40}, [2]float64{60, 40}},
	} {
		r, phases := smooth(200*time.Second, c.offered...)
		check := func(name string, l Limiter, want [2]float64) {
			out := r.Replay(phases, l)
			for k := range want {
				if got := float64(out.Sum(2*k, 2*k+2, 0).Admitted) / 200; math.Abs(got-want[k]) > 0.5 {
					t.Errorf("%s: %s serves %.1f/s of class %d, want %g", c.name, name, got, k, want[k])
				}
			}
		}
		check("the static split", StaticSplit([]float64{15, 45, 10, 30}, time.Second), c.static)
		check("the central limiter", Central([]float64{60, 40}, time.Second, 2), c.central)
	}
}

func TestTheCentralLimiterKeepsTheBudget(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seconds := rapid.IntRange(1, 5).Draw(t, "seconds")
		r, phases := smooth(time.Duration(seconds)*time.Second, rapid.SliceOfN(rapid.Uint32Range(0, 200), 4, 4).Draw(t, "rates")...)
		out := r.Replay(phases, Central([]float64{60, 40}, time.Second, 2))
		if got, most := out.Total().Admitted, uint64(100*(seconds+1)); got > most {
			t.Fatalf("admitted %d, want at most %d", got, most)
		}
	})
}

func TestReplayDecidesEachRequestOfAPage(t *testing.T) {
	page := func(at time.Duration, n int, o Outcome) PageLoad {
		return slices.Repeat(PageLoad{{At: at, Outcome: o}}, n)
	}
	r, phases := smooth(10*time.Second, 0, 0)
	r.Streams[0].Pages = []PageLoad{page(0, 5, Refused), page(2*time.Second, 8, Admitted), page(4*time.Second, 50, Failed), page(5*time.Second, 1, Away)}
	static, central := r.Replay(phases, StaticSplit([]float64{5, 5}, time.Second)), r.Replay(phases, Central([]float64{10}, time.Second, 2))
	got := fmt.Sprint(r.Pages(nil).Whole, static.Pages(nil).Whole, central.Pages(nil).Whole, " of ", central.Pages(nil).Pages)
	if want := "1 2 3 of 3"; got != want {
		t.Errorf("whole pages of the run, the static split and the central limiter: got %s, want %s", got, want)
	}
}

func TestADownloadCountsItsBytesAndMayBeStopped(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write(make([]byte, 100_000))
		if r.URL.Path == "/stalls" {
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	}))
	defer srv.Close()
	if got, err := Download(t.Context(), nil, srv.URL, nil); err != nil || !got.Whole || got.Bytes != 100_000 || got.Status != http.StatusOK {
		t.Errorf("got %+v, %v; want the whole body", got, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	seen := 0
	got, err := Download(ctx, nil, srv.URL+"/stalls", func(n int) {
		if seen += n; seen == 100_000 {
			cancel()
		}
	})
	if err != nil || got.Whole || got.Bytes != 100_000 {
		t.Errorf("got %+v, %v; want a stopped download", got, err)
	}
}
