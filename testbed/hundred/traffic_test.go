//go:build linux && hundred

package hundred

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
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
	// floodPercent is the rate of a flood, as a percentage of the first limit.
	floodPercent = 120
	// floodConnections exceeds the 16 that a key limit slows down instead of refusing them.
	floodConnections = 64
	// people take turns, so that each stays below the job edge's limit for one visitor.
	people = 100
	// requestTimeout is how long a person waits for one part of a page.
	requestTimeout = 10 * time.Second
)

// traffic sends the visitors' pages and the floods.
//
// Clients connect over the loopback of the node's own machine. That spares the emulated network their packets,
// and gives each client an address in a network of its own, without a change to the files of subak init.
type traffic struct {
	t        *testing.T
	job      job
	cluster  *cluster
	timeline *timeline
	people   []client
}

// client is a person or a bot.
type client struct {
	address net.IP
	domain  string
	header  http.Header
}

func newTraffic(t *testing.T, j job, c *cluster, tl *timeline) *traffic {
	tr := &traffic{t: t, job: j, cluster: c, timeline: tl}
	for i := range people {
		person := client{address: net.IPv4(127, 1, byte(i), 1), domain: floodedDomain, header: http.Header{"X-Class": {"visitors"}}}
		if len(j.otherDomains) > 0 && i%3 == 2 {
			person.domain = j.otherDomains[i%len(j.otherDomains)]
		}
		tr.people = append(tr.people, person)
	}
	return tr
}

// logIn gets each person a clearance cookie, which must then be valid at every node.
func (tr *traffic) logIn() {
	if !tr.job.needsCookie {
		return
	}
	for i, person := range tr.people {
		m := tr.cluster.machines[i%tr.job.nodes]
		web := person.connect(only(m))
		header, err := person.get(tr.t.Context(), web, loginPath)
		web.CloseIdleConnections()
		cookie, _, _ := strings.Cut(header.Get("Set-Cookie"), ";")
		if cookie == "" {
			tr.t.Fatalf("the login for %s at %s got no cookie: %v", person.domain, m.Name, err)
		}
		person.header.Set("Cookie", cookie)
	}
}

// startVisitors sends each page to a random ready node, until the test ends.
func (tr *traffic) startVisitors() {
	var sending sync.WaitGroup
	tr.t.Cleanup(sending.Wait)
	ctx, began := tr.t.Context(), time.Now()
	visits := visitors.Traffic{Pages: visitors.Typical(), Rate: tr.job.visitorsRate, Nodes: []int{1}}.Visits(1, 2*time.Hour)
	sending.Go(func() {
		for i, v := range visits {
			if rig.Sleep(ctx, time.Until(began.Add(v.At))) != nil {
				return
			}
			sending.Go(func() { tr.load(ctx, v.Page, tr.people[i%people]) })
		}
	})
}

// balance returns the choice of a load balancer for one page: a random ready node, and another one once that
// is no longer ready.
func (tr *traffic) balance() (choose func() *machine) {
	var mu sync.Mutex
	var chosen *machine
	return func() *machine {
		mu.Lock()
		defer mu.Unlock()
		if chosen == nil || !chosen.ready.Load() {
			ready := slices.DeleteFunc(slices.Clone(tr.cluster.machines), func(m *machine) bool { return !m.ready.Load() })
			chosen = ready[rand.IntN(len(ready))] // no fault takes all machines
		}
		return chosen
	}
}

// load sends each request of a page at its time, whether or not earlier ones have ended.
func (tr *traffic) load(ctx context.Context, page visitors.Page, person client) {
	choose := tr.balance()
	web := person.connect(choose)
	web.Timeout = requestTimeout
	defer web.CloseIdleConnections()
	began, record := time.Now(), tr.timeline.beginPage(page)
	var requests sync.WaitGroup
	for i, offset := range page {
		time.Sleep(time.Until(began.Add(offset)))
		requests.Go(func() {
			_, err := person.get(ctx, web, fmt.Sprint("/page/", i))
			if err != nil {
				err = fmt.Errorf("request %d of %d for %s at %s: %w", i+1, len(page), person.domain, choose().Name, err)
			}
			record(err, time.Since(began.Add(offset)))
		})
	}
	requests.Wait()
}

// startFlood floods one node whenever it runs, until stop is called or the test ends.
func (tr *traffic) startFlood(m *machine) (stop func()) {
	ctx, cancel := context.WithCancel(tr.t.Context())
	bot := client{address: net.IPv4(127, 2, 0, 1), domain: floodedDomain, header: http.Header{}}
	web := bot.connect(only(m))
	stopPace := fleet.Pace(tr.t, float64(tr.job.limit)*floodPercent/100, floodConnections, func(int) {
		if m.running.Load() {
			_, _ = bot.get(ctx, web, floodPath) // the origin counts what passes
		}
	})
	return func() {
		cancel() // the node may have paused the connections
		stopPace()
		web.CloseIdleConnections()
	}
}

func only(m *machine) func() *machine { return func() *machine { return m } }

func (c client) connect(choose func() *machine) *http.Client {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: c.address}}
	dial := func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		err = choose().host.Do(func() error {
			conn, err = dialer.DialContext(ctx, network, "127.0.0.1:8080")
			return err
		})
		return conn, err
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: floodConnections}}
}

// get returns the header of the origin's response, or an error if the request did not get one.
func (c client) get(ctx context.Context, web *http.Client, path string) (http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.domain+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header = c.header.Clone()
	request.Header.Set(sentHeader, time.Now().Format(time.RFC3339Nano))
	if path == "/page/0" {
		request.Header.Set("Sec-Fetch-Mode", "navigate")
		request.Header.Set("Accept", "text/html")
	}
	response, err := web.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && string(body) != originBody {
		err = fmt.Errorf("the node responds %s", response.Status)
	}
	return response.Header, err
}
