//go:build recovery

package recovery

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

var fullSize = flag.Bool("full", false, "try 100,000 keys, and ten nodes in every test of key limits that has three")

const (
	hourly = 20
	large  = 600 // a limit large enough for nodes to borrow spare tokens
	// slackPart sets the tolerance after an unplanned failure: one in this many requests may be
	// wrongly admitted or refused.
	slackPart = 30
)

// keyLimits returns a configuration with one key limit for each path. On a slow machine, a
// one-minute window could end during a test, and loopback latency could exceed key_wait. So only
// the full-size run uses one-minute windows and the default key_wait.
func keyLimits() string {
	period, node := "hour", "node: {key_wait: 1s}"
	if *fullSize {
		period, node = "min", ""
	}
	return node + fmt.Sprintf(`
key_limits:
  - {name: api, match: {path: /api}, per: {header: X-Key}, limit: 100/%[1]s}
  - {name: login, match: {path: /login}, per: {header: X-Key}, limit: 5/%[1]s}
  - {name: strict-login, match: {path: /strict-login}, per: {header: X-Key}, limit: 5/%[1]s, strict: true}
  - {name: hour, match: {path: /hour}, per: {header: X-Key}, limit: 20/hour}
  - {name: strict-hour, match: {path: /strict-hour}, per: {header: X-Key}, limit: 20/hour, strict: true}
  - {name: large, match: {path: /large}, per: {header: X-Key}, limit: 600/hour}
`, period)
}

// keyShape describes a cluster: its size, and whether it has automatic membership and disks.
type keyShape struct {
	nodes       int
	auto, disks bool
}

func (s keyShape) String() string {
	return fmt.Sprintf("%d %s nodes %s disks", s.nodes, map[bool]string{true: "auto", false: "listed"}[s.auto], map[bool]string{true: "with", false: "without"}[s.disks])
}

// eachShape runs a test on these clusters in turn. At the full size they also run with ten nodes.
//
// Tests of exact counts are not parallel. Other clusters would keep a node from running for so long
// that its peers count its keys too.
func eachShape(t *testing.T, test func(*testing.T, *keyFleet), shapes ...keyShape) {
	seen := map[keyShape]bool{}
	for _, s := range shapes {
		seen[s] = true
		if *fullSize {
			seen[keyShape{10, s.auto, s.disks}] = true
		}
	}
	for s := range seen {
		t.Run(s.String(), func(t *testing.T) {
			f := newKeyFleet(t, s, keyLimits())
			f.pauses = f.WatchPauses()
			test(t, f)
		})
	}
}

// keyFleet is a cluster behind nginx, which balances round-robin and ignores the nodes' readiness.
type keyFleet struct {
	*fleet.Fleet
	keyShape
	t       *testing.T
	members []*fleet.Node
	spares  []*fleet.Node // replacement nodes for a cluster with automatic membership
	frame   string        // the configuration without its key limits
	nginx   string
	client  *http.Client
	pauses  *fleet.Pauses
}

func newKeyFleet(t *testing.T, s keyShape, limits string) *keyFleet {
	return newKeyFleetFor(t, s, limits, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

func newKeyFleetFor(t *testing.T, s keyShape, limits string, handler http.Handler) *keyFleet {
	backend := httptest.NewServer(handler)
	t.Cleanup(backend.Close)
	f := &keyFleet{Fleet: fleet.New(t, ""), keyShape: s, t: t, client: &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	t.Cleanup(f.client.CloseIdleConnections)
	var listed []string
	for i := range s.nodes {
		f.members, listed = append(f.members, f.Node(fmt.Sprint("n", i))), append(listed, fmt.Sprintf("{name: n%d}", i))
	}
	roster := "nodes: [" + strings.Join(listed, ", ") + "]"
	if s.auto {
		roster = "nodes: auto"
		for i := range s.nodes {
			f.spares = append(f.spares, f.Node(fmt.Sprint("s", i)))
		}
	}
	f.frame = fmt.Sprintf("%s\nlisteners: [{name: door, listen: \"$LISTENER\", backends: [{url: %q}]}]\n", roster, backend.URL)
	f.Config, f.Patience = f.frame+limits, 2*time.Minute
	for _, n := range f.members {
		first := []string{"--bootstrap"}
		if s.auto {
			first = append(first, "--founder", "n0")
		}
		n.Start(fleet.Options{Disk: s.disks, Flags: first})
	}
	t.Cleanup(func() {
		for _, n := range f.Running() {
			if t.Failed() {
				t.Logf("%s: %s", n.Name, regexp.MustCompile(`(?m)^budget_(key|node_loop_stalls).* [1-9].*`).FindAllString(string(n.Metrics()), -1))
			}
		}
	})
	f.awaitCounting(f.members...)
	f.nginx = startNginxBalancer(t, f.Fleet, append(f.spares, f.members...))
	return f
}

// slack returns how many of the requests may get the wrong verdict: none, unless the machine has
// paused a process during the test.
func (f *keyFleet) slack(requests int) int {
	if len(f.pauses.Seen()) > 0 {
		f.t.Logf("the machine has paused processes, so %d requests may go wrong", requests/slackPart)
		return requests / slackPart
	}
	return 0
}

// shortfall returns how many requests may be wrongly refused during a deployment. For a strict
// limit, the result is never zero, for two reasons: nginx still sends requests to unready nodes,
// which may refuse them, and units reserved by a failed quorum vote are not refunded.
func (f *keyFleet) shortfall(path string, requests int) int {
	if strings.HasPrefix(path, "/strict") {
		return requests / slackPart
	}
	return f.slack(requests)
}

// excess returns how many requests may be wrongly admitted: 0 for a strict limit, and otherwise the
// result of [keyFleet.slack].
func (f *keyFleet) excess(path string, requests int) int {
	if strings.HasPrefix(path, "/strict") {
		return 0
	}
	return f.slack(requests)
}

// awaitCounting waits until the given nodes are ready, and are exactly the members that share key
// counts.
func (f *keyFleet) awaitCounting(nodes ...*fleet.Node) {
	f.t.Helper()
	for _, n := range nodes {
		f.Await(n.Name+" counts with all the others", func() bool {
			s, err := n.Admin.Status(f.t.Context())
			k := s.Keys
			return err == nil && s.Ready && k != nil && k.State == "serving" && k.Live == len(nodes) && k.Members == len(nodes) && k.StrictServes
		})
	}
}

func (f *keyFleet) ask(url, key string) int {
	code := fleet.Get(f.client, url, http.Header{"X-Key": {key}})
	if code == http.StatusForbidden && strings.HasSuffix(url, "/check") { // forward-auth reports a refusal as 403
		return http.StatusTooManyRequests
	}
	return code
}

// codes counts responses by status code.
type codes map[int]int

// burst sends requests from several clients at once. key returns the key for request i.
func (f *keyFleet) burst(url string, requests, clients int, key func(i int) string) codes {
	var next atomic.Int64
	var mu sync.Mutex
	var running sync.WaitGroup
	seen := codes{}
	for range clients {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < requests; i = int(next.Add(1)) - 1 {
				code := f.ask(url, key(i))
				mu.Lock()
				seen[code]++
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return seen
}

func only(key string) func(int) string { return func(int) string { return key } }

// inTurn returns a function that cycles through the given number of keys.
func inTurn(prefix string, keys int) func(int) string {
	return func(i int) string { return fmt.Sprint(prefix, i%keys) }
}

// expect checks that the number of admitted requests is between least and most, and that all other
// requests got 429.
func (f *keyFleet) expect(what string, seen codes, least, most int) {
	f.t.Helper()
	f.t.Logf("%s: %v", what, seen)
	for code := range seen {
		if code != http.StatusOK && code != http.StatusTooManyRequests {
			f.t.Errorf("%s: %d answers of %d", what, seen[code], code)
		}
	}
	if n := seen[http.StatusOK]; n < least || n > most {
		f.t.Errorf("%s: %d were admitted, want %d to %d", what, n, least, most)
	}
}

// step sends a burst of requests with new keys, and checks how many were admitted.
func (f *keyFleet) step(what, url string, requests, clients, keys, least, most int) {
	f.t.Helper()
	f.expect(what, f.burst(url, requests, clients, inTurn(what+":", keys)), least, most)
}

// trickle sends a request after every gap, at most most times, until the returned function is
// called.
func (f *keyFleet) trickle(path string, gap time.Duration, most int, key func(int) string) (end func() codes) {
	ctx, stop := context.WithCancel(f.t.Context())
	var mu sync.Mutex
	var running sync.WaitGroup
	seen := codes{}
	running.Go(func() {
		for i := 0; i < most && rig.Sleep(ctx, gap) == nil; i++ {
			running.Go(func() {
				code := f.ask(f.nginx+path, key(i))
				mu.Lock()
				defer mu.Unlock()
				if seen[code]++; code != http.StatusOK && code != http.StatusTooManyRequests && seen[code] < 4 {
					f.t.Logf("%s: %s answers %d", time.Now().Format("15:04:05.000"), path, code)
				}
			})
		}
	})
	end = func() codes { stop(); running.Wait(); return seen }
	f.t.Cleanup(func() { end() })
	return end
}

func (c codes) total() (n int) {
	for _, count := range c {
		n += count
	}
	return n
}
