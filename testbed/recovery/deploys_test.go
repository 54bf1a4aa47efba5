//go:build recovery

package recovery

import (
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	monthOffered = 60 // requests/s, half for /paid and half for /free
	monthHighest = 32 // the highest limit, in requests/s
	monthBurst   = 500 * time.Millisecond
	monthWindow  = 3 * time.Second
	monthBuckets = 2 * 4 // classes times nodes; each bucket holds at least one request
)

// commit is one version of the operators' file. Rates are in requests/s.
type commit struct {
	nodes    []string
	limit    float64
	class    bool    // reserves 75 % for /paid
	keyLimit float64 // for /paid, or 0 for none
}

func (c commit) text(origin string) string {
	var classes, rules, keyLimits string
	if c.class {
		classes, rules = ", classes: [{name: paid, reserve: 75%}, {name: default, reserve: 25%}]", "{match: {path: /paid}, budget: origin, class: paid}"
	}
	if c.keyLimit > 0 {
		keyLimits = fmt.Sprintf("key_limits: [{name: customer, match: {path: /paid}, per: {header: X-Key}, limit: %g/s, burst: 3}]", c.keyLimit)
	}
	return fmt.Sprintf(`
node: {key_wait: 1s}
gossip: {tick: 100ms, term: 1s}
nodes: [{name: %s}]
budgets: [{name: origin, limit: %g/s, burst: %v%s}]
listeners: [{name: web, listen: "$LISTENER", wait: 0s, backends: [{url: "http://%s"}], default: {budget: origin, class: default}, rules: [%s]}]
%s`, strings.Join(c.nodes, "}, {name: "), c.limit, monthBurst, classes, origin, rules, keyLimits)
}

// rates returns what the origin should receive while this many nodes run: in all, and by path if the file decides that.
func (c commit) rates(running int) map[string]float64 {
	all := c.limit * float64(running) / float64(len(c.nodes))
	switch {
	case c.keyLimit > 0:
		return map[string]float64{"all": all, "/paid": c.keyLimit, "/free": all - c.keyLimit}
	case c.class:
		return map[string]float64{"all": all, "/paid": 0.75 * all, "/free": 0.25 * all}
	}
	return map[string]float64{"all": all}
}

// month is a flooded cluster whose operator only copies the file, and restarts or reloads.
type month struct {
	*fleet.Fleet
	t        *testing.T
	activate func(*month, *fleet.Node) // makes one node read the file
	file     commit                    // the last that was deployed
	origin   string
	admitted fleet.Admissions

	mu       sync.Mutex     // guards received
	received map[string]int // by the origin: "all", by path and by node
}

func TestAMonthOfDeploys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		activate func(*month, *fleet.Node)
		down     bool
	}{
		"restarts":                       {(*month).restart, false},
		"reloads":                        {(*month).reload, false},
		"restarts with one machine down": {(*month).restart, true},
		"reloads with one machine down":  {(*month).reload, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &month{Fleet: fleet.New(t, ""), t: t, activate: c.activate, received: map[string]int{}}
			m.origin = fleet.Origin(t, m.receive)
			m.work(c.down)
			m.admitted.CheckBound(t, monthHighest, monthHighest*monthBurst.Seconds()+monthBuckets)
		})
	}
}

// work does the month's steps, or three of them below the full tier. With down, the machine c crashes, and misses
// steps that leave the list of nodes alone.
func (m *month) work(down bool) {
	missing := func(steps func()) {
		if !down {
			steps()
			return
		}
		c, old := m.Node("c"), m.Config
		c.Kill()
		steps()
		m.Config = old
		c.Start(fleet.Options{Disk: true})
		m.judge("c returns with its old file")
	}
	m.firstStart(commit{nodes: []string{"a", "b", "c"}, limit: 24})
	if !tier.Full() {
		first := m.file
		missing(func() { m.deploy("a lower limit", func(c *commit) { c.limit = 12 }) })
		m.deploy("its rollback", func(c *commit) { *c = first })
		return
	}
	missing(func() {
		m.deploy("a lower limit", func(c *commit) { c.limit = 12 })
		m.deploy("a higher limit", func(c *commit) { c.limit = monthHighest })
		m.deploy("a new class", func(c *commit) { c.class = true })
		m.deploy("a new key limit", func(c *commit) { c.keyLimit = 10 })
	})
	m.deploy("a fourth node", func(c *commit) { c.nodes = []string{"a", "b", "c", "d"} })
	m.stop(m.Node("a"))
	m.deploy("a retired node", func(c *commit) { c.nodes = []string{"b", "c", "d"} })
	good := m.file
	m.deploy("a mistake", func(c *commit) { c.limit, c.keyLimit = 12, 0 })
	missing(func() { m.deploy("its rollback", func(c *commit) { *c = good }) })
}

func (m *month) firstStart(file commit) {
	m.file, m.Config = file, file.text(m.origin)
	m.Start(fleet.Options{Disk: true}, file.nodes...)
	client := &http.Client{Timeout: m.Patience, Transport: &http.Transport{}}
	fleet.Pace(m.t, monthOffered, 16, func(turn int) {
		if nodes := m.Running(); len(nodes) > 0 {
			n, path := nodes[turn/2%len(nodes)], []string{"/paid", "/free"}[turn%2]
			m.admitted.Get(client, fmt.Sprintf("http://%s%s?node=%s&turn=%d", n.Listener, path, n.Name, turn), http.Header{"X-Key": {"acme"}})
		}
	})
	m.judge("the first start")
}

// deploy edits the file, starts the nodes that it adds, and takes it to each running node in turn.
func (m *month) deploy(step string, edit func(*commit)) {
	edit(&m.file)
	m.Config = m.file.text(m.origin)
	running := m.Running()
	for _, name := range m.file.nodes {
		if n := m.Node(name); n.Process() == nil {
			n.Start(fleet.Options{Disk: true})
		}
	}
	for _, n := range running {
		m.activate(m, n)
	}
	m.judge(step)
}

func (m *month) restart(n *fleet.Node) {
	m.stop(n)
	m.AwaitReady(n.Start(fleet.Options{Disk: true}))
}

func (m *month) stop(n *fleet.Node) {
	if code := n.Stop(dockerGrace); code != 0 {
		m.t.Fatalf("%s exits with %d", n.Name, code)
	}
}

func (m *month) reload(n *fleet.Node) {
	before := n.Status().Reload.Time
	n.Reload(m.Config)
	m.Await(n.Name+" has reloaded", func() bool { return n.Status().Reload.Time.After(before) })
	if r := n.Status().Reload; r.Failed > 0 {
		m.t.Fatalf("%s refuses the file: %q", n.Name, r.Problems)
	}
}

// judge waits until the nodes claim the deployed limit, and then until the origin receives what the file says. Shares
// take time to follow the demand, but from that claim on no window may exceed the limit.
func (m *month) judge(step string) {
	running := m.Running()
	for _, n := range running {
		m.Await(fmt.Sprintf("%s has its part of the limit after %s", n.Name, step), func() bool {
			s := n.Status()
			return s.Ready && s.Budgets[0].Limit == m.file.limit && math.Abs(s.Budgets[0].Base-m.file.limit/float64(len(m.file.nodes))) < 0.01
		})
	}
	want := m.file.rates(len(running))
	m.Await(fmt.Sprintf("the origin receives %v after %s", want, step), func() bool {
		got, seconds := m.measure()
		m.t.Logf("%s: the origin receives %v, want %v", step, got, want)
		if most := m.file.limit*(seconds+monthBurst.Seconds()) + monthBuckets; got["all"]*seconds > most {
			m.t.Fatalf("that is more than the %.0f requests that the limit allows in %.1f s", most, seconds)
		}
		for what, rate := range want {
			if math.Abs(got[what]-rate) > 1+rate/10 {
				return false
			}
		}
		return !slices.ContainsFunc(running, func(n *fleet.Node) bool { return got[n.Name] == 0 })
	})
	for _, n := range running {
		n.MustRun("status")
	}
	m.CheckNoCrash()
}

func (m *month) receive(_ http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, what := range []string{"all", r.URL.Path, r.URL.Query().Get("node")} {
		m.received[what]++
	}
}

// measure waits for a window to pass, and returns the rates at the origin in it.
func (m *month) measure() (rates map[string]float64, seconds float64) {
	began, before := time.Now(), m.counts()
	time.Sleep(monthWindow)
	after := m.counts()
	rates, seconds = map[string]float64{}, time.Since(began).Seconds()
	for what, count := range after {
		rates[what] = math.Round(10*float64(count-before[what])/seconds) / 10
	}
	return rates, seconds
}

func (m *month) counts() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.received)
}
