//go:build edge

package edge

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/internal/sim/visitors"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	cdnNodes, cdnDomains, cdnFlooded = 5, 100_000, 5
	cdnCap                           = 100 // per second, and the burst
	cdnLength                        = 40 * time.Second
	// cdnTransit allows for the time between a decision and the request's arrival at the origin, which
	// differs from one request to the next.
	cdnTransit = 100 * time.Millisecond
)

func cdnDomain(i int) string { return fmt.Sprintf("site%d.example", i) }

// cdn is five nodes that run the file of subak init --job edge, and their origin.
type cdn struct {
	fleet *fleet.Fleet
	nodes []*fleet.Node
	// Floods have their own connections, and a bounded number, so that they do not delay the visitors
	// within this process.
	browsers, bots *http.Client
	sending        sync.WaitGroup

	mu       sync.Mutex
	arrivals map[string][]time.Time // at the origin, by host
}

func startCDN(t *testing.T) *cdn {
	client := func(connections int) *http.Client {
		return &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connections, MaxConnsPerHost: connections}, Timeout: 10 * time.Second}
	}
	c := &cdn{arrivals: map[string][]time.Time{}, browsers: client(256), bots: client(64)}
	t.Cleanup(func() { c.browsers.CloseIdleConnections(); c.bots.CloseIdleConnections() })
	var list strings.Builder
	for i := range cdnDomains {
		fmt.Fprintf(&list, "%s,%d/s\n", cdnDomain(i), cdnCap)
	}
	file := initEdge(t, fleet.Origin(t, c.serveOrigin), list.String())
	c.fleet = fleet.NewCluster(t, file+"    trusted_hops: 1\n", fleet.Names(cdnNodes)...)
	c.nodes = c.fleet.Bootstrap()
	return c
}

func (c *cdn) serveOrigin(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/login" {
		w.Header().Set("Subak-Clear", "true")
		return
	}
	host := r.Host
	if strings.HasSuffix(host, ".invalid") {
		host = "invented"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arrivals[host] = append(c.arrivals[host], time.Now())
}

// cdnClient is one client of one domain.
type cdnClient struct{ host, address, cookie string }

// get returns the status, which is 0 after an error, and the cookie that the response sets.
func (c *cdn) get(client *http.Client, node int, from cdnClient, path string, navigation bool) (status int, cookie string) {
	r, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+c.nodes[node].Listener+path, nil)
	r.Host, r.Header["X-Forwarded-For"] = from.host, []string{from.address}
	if from.cookie != "" {
		r.Header.Set("Cookie", from.cookie)
	}
	if navigation {
		r.Header.Set("Sec-Fetch-Mode", "navigate")
		r.Header.Set("Accept", "text/html")
	}
	res, err := client.Do(r)
	if err != nil {
		return 0, ""
	}
	defer res.Body.Close()
	_, _ = io.Copy(io.Discard, res.Body)
	cookie, _, _ = strings.Cut(res.Header.Get("Set-Cookie"), ";")
	return res.StatusCode, cookie
}

// login returns a cleared visitor in a network of its own.
func (c *cdn) login(t *testing.T, host string, number int) cdnClient {
	v := cdnClient{host: host, address: fmt.Sprintf("10.%d.%d.1", number/256, number%256)}
	status, cookie := c.get(c.browsers, number%cdnNodes, v, "/login", false)
	v.cookie = cookie
	if cookie == "" {
		t.Fatalf("the login at %s got status %d and no cookie", host, status)
	}
	return v
}

// flood sends requests at a fixed rate from began on, whether or not earlier ones have ended.
func (c *cdn) flood(began time.Time, length time.Duration, rate int, nodes []int, from func(n int) cdnClient) {
	c.sending.Go(func() {
		fleet.Send(began, rate, length, func(n int) { c.get(c.bots, nodes[n%len(nodes)], from(n), "/", false) })
	})
}

func (c *cdn) load(t *testing.T, tally *visitors.Tally, began time.Time, v visitors.Visit, from cdnClient) {
	c.mu.Lock()
	load := tally.Begin(v.Page)
	c.mu.Unlock()
	var broken sync.Once
	for i, offset := range v.Page {
		c.sending.Go(func() {
			due := began.Add(v.At + offset)
			time.Sleep(time.Until(due))
			status, _ := c.get(c.browsers, v.Node, from, fmt.Sprint("/page/", i), i == 0)
			if status != http.StatusOK {
				broken.Do(func() {
					t.Logf("%s at %v: request %d of %d got status %d after %v", from.host, v.At+offset, i+1, len(v.Page), status, time.Since(due))
				})
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			load.End(status == http.StatusOK, time.Since(due))
		})
	}
}

func (c *cdn) series(t *testing.T) (lines int) {
	page := c.nodes[0].Metrics()
	if strings.Contains(string(page), ".example") || strings.Contains(string(page), ".invalid") {
		t.Error("a metric names a host")
	}
	return strings.Count(string(page), "\nbudget_")
}

// cdnExcess returns how many requests the origin got above the rate, in the worst interval.
func cdnExcess(arrivals []time.Time, rate int) (most float64) {
	var level float64
	for i, at := range arrivals {
		if i > 0 {
			level = max(0, level-at.Sub(arrivals[i-1]).Seconds()*float64(rate))
		}
		level++
		most = max(most, level)
	}
	return most
}

func TestFiveOfAHundredThousandDomainsAreFloodedAndTheirVisitorsAreServed(t *testing.T) {
	defer rig.RaisePriority()()
	c := startCDN(t)
	traffic := visitors.Traffic{Pages: visitors.Typical(), Rate: 15, Nodes: slices.Repeat([]int{1}, cdnNodes)}
	visits, clients := make([][]visitors.Visit, cdnFlooded), make([][]cdnClient, cdnFlooded)
	for d := range visits {
		visits[d] = traffic.Visits(uint64(d+1), cdnLength)
		for i := range visits[d] {
			clients[d] = append(clients[d], c.login(t, cdnDomain(d), 100*d+i))
		}
	}
	shared := c.login(t, cdnDomain(0), 9999)

	var cleared, others visitors.Tally
	began, floodLength := time.Now().Add(2*time.Second), cdnLength+3*time.Second // the buckets are full again by then
	for d := range visits {
		c.flood(began, floodLength, 3*cdnCap, []int{d, (d + 1) % cdnNodes, (d + 2) % cdnNodes}, func(n int) cdnClient {
			return cdnClient{host: cdnDomain(d), address: fmt.Sprintf("172.16.%d.%d", n/256%256, n%256)}
		})
		for i, v := range visits[d] {
			c.load(t, &cleared, began, v, clients[d][i])
		}
	}
	all := []int{0, 1, 2, 3, 4}
	c.flood(began, floodLength, 3*cdnCap, all, func(int) cdnClient { return shared })
	c.flood(began, floodLength, 2*cdnCap, all, func(n int) cdnClient { return cdnClient{host: fmt.Sprintf("h%d.invalid", n), address: "172.17.0.1"} })
	traffic.Rate = 100
	random := rand.New(rand.NewPCG(1, 2))
	for _, v := range traffic.Visits(99, cdnLength) {
		c.load(t, &others, began, v, cdnClient{host: cdnDomain(cdnFlooded + random.IntN(cdnDomains-cdnFlooded)), address: "192.0.2.1"})
	}
	time.Sleep(time.Until(began.Add(cdnLength / 4)))
	early := c.series(t)
	c.sending.Wait()

	c.fleet.CheckNoCrash()
	t.Logf("cleared visitors of the flooded domains: %v", &cleared)
	t.Logf("visitors of other domains: %v", &others)
	if cleared.WholePercent() < 98 || others.Whole != others.Pages {
		t.Error("cleared visitors must get 98 % of their pages whole, and those of other domains all")
	}
	if late := c.series(t); late > early+10 { // some series appear with their first event
		t.Errorf("the metric series grew from %d to %d", early, late)
	}
	c.checkOrigins(t, floodLength)
}

func (c *cdn) checkOrigins(t *testing.T, length time.Duration) {
	for host, arrivals := range c.arrivals {
		rate := cdnCap
		if host == "invented" {
			rate = 5
		}
		if excess, most := cdnExcess(arrivals, rate), float64(rate)*(time.Second+cdnTransit).Seconds(); excess > most {
			t.Errorf("%s got %.0f requests above its cap, and the burst is %d", host, excess, rate)
		}
	}
	for d := range cdnFlooded {
		arrivals := c.arrivals[cdnDomain(d)]
		used := float64(len(arrivals)) / length.Seconds() / cdnCap * 100
		t.Logf("%s used %.1f %% of its cap, and at most %.0f of its burst", cdnDomain(d), used, cdnExcess(arrivals, cdnCap))
		if used < 95 {
			t.Errorf("%s must use 95 %% of its cap", cdnDomain(d))
		}
	}
}
