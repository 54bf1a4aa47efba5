//go:build linux && edge

package continents

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	nodes = 5
	// Each host has its own loopback, with an origin and a listener.
	originAddress, listenerAddress = "127.0.0.1:9000", "127.0.0.1:8080"
	// unlimited is a domain without a cap, which shows the time that a request takes anyway.
	unlimited = "unlimited.example"
	// originTime is how long the origin takes for a request of a page.
	originTime = 30 * time.Millisecond
)

func TestMain(m *testing.M) { fleet.Main(m, wan.Isolate) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func roundTrip(a, b int) time.Duration {
	millis := [nodes][nodes]time.Duration{{0, 80, 145, 190, 160}, {80, 0, 65, 120, 220}, {145, 65, 0, 180, 170}, {190, 120, 180, 0, 270}, {160, 220, 170, 270, 0}}
	return millis[a][b] * time.Millisecond
}

// layout describes a cluster.
type layout struct {
	binaries []string // one for each node; "" is the binary under test
	oneWay   func(from, to int) time.Duration
	perRate  int      // the number of domains with each of the three caps
	flags    []string // of subak init
}

// cdn is a running cluster. Its clients and origins are local to each node.
type cdn struct {
	layout
	net      *wan.Net
	machines []*fleet.Machine
	nodes    []*fleet.Daemon
	clients  []*http.Client
	used     atomic.Int64 // the number of domains that idle has returned

	mu      sync.Mutex
	arrived map[string]int // the requests that the origins have received, by domain
}

// startCDN starts the five distant nodes.
func startCDN(t *testing.T, binaries [nodes]string) *cdn {
	return start(t, layout{binaries: binaries[:], perRate: 2000, oneWay: func(from, to int) time.Duration { return roundTrip(from, to) / 2 }})
}

func start(t *testing.T, l layout) *cdn {
	var names []string
	for i := range l.binaries {
		names = append(names, fmt.Sprint("n", i+1))
	}
	network, err := wan.New(wan.Config{Hosts: names, Seed: 1})
	must(t, err)
	t.Cleanup(func() { network.Close() })
	c := &cdn{layout: l, net: network, arrived: map[string]int{}}
	c.heal()
	// The last release might reject the newer settings of init's files.
	files, starts := c.initialize(t, cmp.Or(cmp.Or(l.binaries...), fleet.Binary()))
	for i, host := range network.Hosts() {
		m := fleet.NewMachine(t, host.Name, host)
		m.Install(t, cmp.Or(l.binaries[i], fleet.Binary()))
		m.CopyFrom(t, files)
		m.Serve(t, originAddress, http.HandlerFunc(c.serveOrigin))
		c.machines, c.nodes = append(c.machines, m), append(c.nodes, m.Daemon(starts[i]).Start(t))
		c.clients = append(c.clients, c.newClient(t, i))
		c.clients[i].Jar, err = cookiejar.New(nil)
		must(t, err)
	}
	for i, p := range c.nodes {
		must(t, p.Await(t.Context(), "a served request", func() bool { return c.get(i, c.idle(100), "/", false).status == http.StatusOK }))
	}
	time.Sleep(8 * time.Second) // the nodes must have met, and measured their round trips for 3 s
	return c
}

// newClient returns a client without cookies. It has one address and a pool for each domain, so it must close idle
// connections before it reaches the limits.connections_per_client of init's file.
func (c *cdn) newClient(t *testing.T, node int) *http.Client {
	transport := &http.Transport{MaxIdleConns: 512, MaxIdleConnsPerHost: 128, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return c.net.Hosts()[node].DialContext(ctx, "tcp", listenerAddress)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: time.Minute}
}

// initialize runs subak init. It returns the machine with its files, and the command that starts each node.
func (c *cdn) initialize(t *testing.T, binary string) (workstation *fleet.Machine, starts []string) {
	workstation = fleet.NewMachine(t, "workstation", nil)
	workstation.Install(t, binary)
	list := []string{unlimited + ",unlimited"}
	for _, rate := range []int{5, 10, 100} {
		for i := range c.perRate {
			list = append(list, fmt.Sprintf("%s,%d/s", domain(rate, i), rate))
		}
	}
	workstation.Write(t, scaffold.DomainFile, strings.Join(list, "\n")+"\n")
	var addresses []string
	for _, host := range c.net.Hosts() {
		addresses = append(addresses, host.V4.String())
	}
	flags := append([]string{"--job", "edge", "--nodes", strings.Join(addresses, ","), "--backend", originAddress}, c.flags...)
	return workstation, workstation.Init(t, flags...).Starts()
}

func domain(rate, number int) string { return fmt.Sprintf("site%d-%d.example", rate, number) }

// idle returns a domain with the given cap that has had no request yet.
func (c *cdn) idle(rate int) string { return domain(rate, int(c.used.Add(1))) }

func (c *cdn) serveOrigin(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	c.arrived[r.Host]++
	c.mu.Unlock()
	switch r.URL.Path {
	case "/page":
		time.Sleep(originTime)
	case "/login":
		w.Header().Set("Subak-Clear", "true")
	}
}

func (c *cdn) heal() { c.cut(func(int, int) bool { return false }) }

// cut blocks the directions for which apart returns true, and opens all others.
func (c *cdn) cut(apart func(from, to int) bool) {
	c.net.Set(func(from, to int, rule *wan.Rule) {
		*rule = wan.Rule{Delay: c.oneWay(from, to), Block: from != to && apart(from, to)}
	})
}

// fill gives a node's link 300 ms of queue and 30 % loss, in both directions.
func (c *cdn) fill(node int) {
	c.net.Set(func(from, to int, rule *wan.Rule) {
		if from != to && (from == node || to == node) {
			*rule = wan.Rule{Delay: roundTrip(from, to)/2 + 300*time.Millisecond, Loss: 300_000}
		}
	})
}

type response struct {
	status     int // 0 after an error
	challenged bool
	took       time.Duration
}

func (c *cdn) get(node int, host, path string, navigation bool) response {
	r, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+host+path, nil)
	if navigation {
		r.Header.Set("Accept", "text/html")
	}
	began := time.Now()
	res, err := c.clients[node].Do(r)
	if err != nil {
		return response{}
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return response{res.StatusCode, strings.Contains(string(body), `data-token="challenge`), time.Since(began)}
}

// load loads a document, and then waves of resources. Each wave begins when the one before has arrived.
func (c *cdn) load(node int, host string, waves ...int) (refused int, took time.Duration) {
	began := time.Now()
	var failures atomic.Int64
	for i, requests := range append([]int{1}, waves...) {
		var wave sync.WaitGroup
		for range requests {
			wave.Go(func() {
				if c.get(node, host, "/page", i == 0).status != http.StatusOK {
					failures.Add(1)
				}
			})
		}
		wave.Wait()
	}
	return int(failures.Load()), time.Since(began)
}

// offer sends requests at a fixed rate to the given nodes in turn, and returns how many passed within that time.
// Those that are still in a queue at its end pass later, at the rate of the cap.
func (c *cdn) offer(host string, at []int, rate int, length time.Duration, navigation bool) int {
	var passed atomic.Int64
	began := time.Now()
	fleet.Send(began, rate, length, func(i int) {
		if c.get(at[i%len(at)], host, "/", navigation).status == http.StatusOK && time.Since(began) <= length {
			passed.Add(1)
		}
	})
	return int(passed.Load())
}
