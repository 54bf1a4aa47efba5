//go:build linux && sick

package machines

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

const (
	// The traffic begins warmUp before the fault. Requests count from noticedAfter until faultLasts after the
	// fault's beginning.
	warmUp, noticedAfter, faultLasts = 8 * time.Second, 10 * time.Second, 42 * time.Second
	slowAfter                        = 500 * time.Millisecond

	// By how many percentage points the calm requests may fare worse than with the node dead.
	moreRefusedMax, moreSlowMax = 0.5, 2.0
	// floodMin is the percentage of the healthy nodes' own parts that a flood must get.
	floodMin = 90.0
	// deadRefusedMax is the percentage of refusals above which a run is no basis for a comparison.
	deadRefusedMax = 5.0
)

// traffic is what the healthy nodes receive.
type traffic struct {
	calm     []caller // each far below its limit
	flood    caller
	ownParts int // of the flooded budget, at the healthy nodes together, per second
}

type caller struct {
	name    string
	rate    int // per second
	request func(turn int) request
}

type request struct {
	to         *machine
	port       int
	host, path string // host may be ""
	header     http.Header
}

// outcome is what the callers got in one run, in percent.
type outcome struct {
	calm  []served
	flood float64 // of the healthy nodes' own parts
}

// served counts a request without a response as refused.
type served struct {
	name          string
	refused, slow float64
}

// measure sends the traffic, and calls fault after the warm-up. At the end it calls the checks, and kills all
// nodes, so that they take no CPU time from later runs.
func (s *site) measure(sent traffic, fault func(), checks ...func()) (o outcome) {
	began := time.Now()
	o.calm = make([]served, len(sent.calm))
	var flood served
	var callers sync.WaitGroup
	defer callers.Wait() // fault may end the test
	for i, c := range sent.calm {
		callers.Go(func() { o.calm[i] = s.call(c, began, warmUp+noticedAfter) })
	}
	callers.Go(func() { flood = s.call(sent.flood, began, warmUp+noticedAfter) })
	time.Sleep(warmUp)
	fault()
	callers.Wait()
	o.flood = (100 - flood.refused) * float64(sent.flood.rate) / float64(sent.ownParts)
	for _, check := range checks {
		check()
	}
	for _, m := range s.machines {
		if ended, _ := m.node.Ended(); ended && m.up {
			s.t.Errorf("the node at %s has exited", m.Name)
		}
		m.kill()
	}
	return o
}

// call sends each request on time, whether or not the earlier ones have a response. It counts those from
// countFrom on.
func (s *site) call(c caller, began time.Time, countFrom time.Duration) served {
	// Each dial takes a thread. Without a bound, one stall of a busy machine would start enough to keep it stalled.
	const connections = 32
	web := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: s.outside.DialContext, MaxConnsPerHost: connections, MaxIdleConnsPerHost: connections}}
	defer web.CloseIdleConnections()
	firstCounted := c.rate * int(countFrom/time.Second)
	var mu sync.Mutex
	var counted, refused, slow float64
	fleet.Send(began, c.rate, warmUp+faultLasts, func(turn int) {
		sent := time.Now()
		admitted := c.request(turn).admitted(web)
		took := time.Since(sent)
		if turn < firstCounted {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		counted++
		if !admitted {
			refused++
		}
		if took > slowAfter {
			slow++
		}
	})
	return served{c.name, 100 * refused / counted, 100 * slow / counted}
}

func (r request) admitted(web *http.Client) bool {
	req, _ := http.NewRequest(http.MethodGet, fmt.Sprintf("http://%v:%d%s", r.to.host.V4, r.port, r.path), nil) // the URL is valid
	req.Host = r.host
	maps.Copy(req.Header, r.header)
	response, err := web.Do(req)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode == http.StatusOK
}

// comparison judges runs by the run with the dead node, and prints all as a table when the test ends.
type comparison struct {
	dead outcome

	mu   sync.Mutex
	rows []string
}

func newComparison(t *testing.T, name string, dead outcome) *comparison {
	c := &comparison{dead: dead}
	header := "% refused / % over 0.5 s"
	for _, calm := range dead.calm {
		header += "\t" + calm.name
		if calm.refused > deadRefusedMax {
			t.Errorf("%s: %.1f %% of the calm requests are refused even with the dead node", calm.name, calm.refused)
		}
	}
	c.rows = []string{header + "\tflood, % of own parts"}
	c.judge(t, name, dead)
	t.Cleanup(func() {
		var table strings.Builder
		w := tabwriter.NewWriter(&table, 0, 0, 3, ' ', 0)
		fmt.Fprintln(w, strings.Join(c.rows, "\n"))
		w.Flush()
		t.Logf("callers at the healthy nodes, with ! where a bound is missed:\n%s", &table)
	})
	return c
}

func (c *comparison) judge(t *testing.T, name string, o outcome) {
	t.Helper()
	cell := func(what string, got float64, missed bool, want string) string {
		t.Helper()
		if !missed {
			return fmt.Sprintf("%.1f", got)
		}
		t.Errorf("%s: %s: %.1f %%, want %s", name, what, got, want)
		return fmt.Sprintf("%.1f!", got)
	}
	atMost := func(what string, got, most float64) string {
		t.Helper()
		return cell(what, got, got > most, fmt.Sprintf("at most %.1f", most))
	}
	row := name
	for i, got := range o.calm {
		dead := c.dead.calm[i]
		row += "\t" + atMost(got.name+", refused", got.refused, dead.refused+moreRefusedMax)
		row += " / " + atMost(got.name+", slow", got.slow, dead.slow+moreSlowMax)
	}
	row += "\t" + cell("the flood's share of the own parts", o.flood, o.flood < floodMin, fmt.Sprint("at least ", floodMin))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rows = append(c.rows, row)
}
