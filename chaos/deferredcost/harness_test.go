package deferredcost

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// cluster holds the Envoy frontends of the simulated nodes, and a function that advances their
// virtual time.
type cluster struct {
	t         *testing.T
	frontends []*envoy.Service
	pass      func(time.Duration)
	debt      func(node int) int64 // returns the units by which the node has overdrawn the budget
}

func parse(t *testing.T, nodes int, text string) *config.Config {
	roster := []string{"{name: n00}", "{name: n01}", "{name: n02}"}[:nodes]
	head := fmt.Sprintf("cluster: {name: c, single: %v}\nnode: {name: n00}\nnodes: [%s]\n", nodes == 1, strings.Join(roster, ", "))
	if nodes > 1 {
		head += "gossip: {seeds: [\"n01:1\"]}\n"
	}
	cfg, err := config.Parse("subak.yaml", []byte(head+text))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func (c *cluster) open(cfg *config.Config, deps envoy.Deps) {
	deps.Hash = func(name string) uint64 { return uint64(epoch.IDOf(name)) }
	frontend, err := envoy.New(cfg.Envoy[0].Service(), deps)
	if err != nil {
		c.t.Fatal(err)
	}
	c.frontends = append(c.frontends, frontend)
}

// withBudget runs complete nodes in the simulator. The config text must have one budget with one
// class.
func withBudget(t *testing.T, nodes int, text string) *cluster {
	cfg := parse(t, nodes, text)
	s := engine.DefaultSetup(1, 1, engine.Matrix(nodes, func(int, int) int64 { return int64(time.Millisecond) }))
	s.Classes = 1
	s.RequestInterval = time.Hour
	s.TimerMin = s.Tick / 5
	s.Amend = func(d *epoch.Document) { d.Budgets, d.Sizes = cfg.Document().Budgets, cfg.Sizes() }
	w := engine.New(s)
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = cfg.Sizes() }
	}
	w.Start()
	w.Run(time.Duration(s.LeaseWait()))
	c := &cluster{t: t, pass: w.Run}
	b := &cfg.Budgets[0]
	c.debt = func(node int) int64 { return w.Hosts[node].Budget(b.Name).Limiter.Debt(w.Hosts[node].Reading(), 0) }
	for _, h := range w.Hosts {
		c.open(cfg, envoy.Deps{Now: h.Reading, Limits: gate.Budgets{{Name: b.Name, Classes: []string{b.Classes[0].Name}, Limiter: h.Budget(b.Name).Limiter}}})
	}
	t.Cleanup(func() {
		if err := w.Err(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// withKeys runs key counters that exchange packets without delay. It must be called in a synctest
// bubble.
func withKeys(t *testing.T, nodes int, text string) *cluster {
	cfg, began := parse(t, nodes, text), time.Now().Add(-time.Hour)
	now := func() int64 { return int64(time.Since(began)) }
	names, counters := []string{"n00", "n01", "n02"}[:nodes], map[string]*keylimit.Counter{}
	c := &cluster{t: t, pass: time.Sleep}
	for _, name := range names {
		counters[name] = keylimit.NewCounter(keylimit.Config{
			Name: name, Members: names, Now: now, Tuning: replication.Tuning{MaxShards: 1 << 12, Wait: 10 * time.Millisecond},
			Send: func(to string, packet []byte) { counters[to].Receive(name, packet) },
		})
		var service keylimit.Service
		service.Set(keylimit.NewLimits(cfg.KeyPolicy(), keylimit.Environment{Counter: counters[name], Wall: time.Now}))
		c.open(cfg, envoy.Deps{Now: now, Limits: gate.Budgets{}, Keys: &service})
	}
	var running sync.WaitGroup
	for _, counter := range counters {
		running.Go(func() { counter.Run(t.Context()) })
	}
	t.Cleanup(running.Wait)
	time.Sleep(10 * time.Second) // the counters discover their peers before they serve
	return c
}

func (c *cluster) call(node int, user string, hits int64) bool {
	res, err := c.frontends[node].ShouldRateLimit(c.t.Context(), &rls.RateLimitRequest{Domain: "ai", Descriptors: []*common.RateLimitDescriptor{{
		Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: user}}, HitsAddend: wrapperspb.UInt64(uint64(hits)),
	}}})
	if err != nil {
		c.t.Fatal(err)
	}
	return res.GetOverallCode() == rls.RateLimitResponse_OK
}

// client is one user of a gateway.
type client struct {
	name             string
	check, cost      int64
	gap              time.Duration // mean time between two calls
	nodes            int           // number of nodes that the client calls, counted from node 0
	reportsToAnyNode bool          // report each cost to a random node, rather than to the node that checked the call

	used, refused int64
	flying, peak  [3]int64 // units in flight, for each node that checked the calls
}

// inFlight returns the peak cost of the client's admitted but not yet reported calls, summed over
// the nodes.
func (u *client) inFlight() int64 { return u.peak[0] + u.peak[1] + u.peak[2] }

const callTakes = 500 * time.Millisecond

// run lets the clients send calls for the given time. Like a real gateway, it ignores the response
// to a cost report.
func (c *cluster) run(length time.Duration, clients ...*client) {
	type event struct {
		at time.Duration
		do func()
	}
	var events []event
	var now time.Duration
	random := rand.New(rand.NewPCG(1, 2))
	at := func(t time.Duration, do func()) {
		i, _ := slices.BinarySearchFunc(events, t, func(e event, t time.Duration) int { return int(min(max(e.at-t, -1), 1)) })
		events = slices.Insert(events, i, event{t, do})
	}
	var begin func(u *client, slot time.Duration)
	begin = func(u *client, slot time.Duration) {
		if slot+u.gap > length {
			return
		}
		at(slot+time.Duration(random.Int64N(int64(u.gap/2))), func() {
			begin(u, slot+u.gap)
			node := random.IntN(u.nodes)
			if !c.call(node, u.name, u.check) {
				u.refused++
				return
			}
			u.used, u.flying[node] = u.used+u.check+u.cost, u.flying[node]+u.cost
			u.peak[node] = max(u.peak[node], u.flying[node])
			at(now+callTakes, func() {
				to := node
				u.flying[node] -= u.cost
				if u.reportsToAnyNode {
					to = random.IntN(u.nodes)
				}
				c.call(to, u.name, u.cost)
			})
		})
	}
	for _, u := range clients {
		begin(u, 0)
	}
	for len(events) > 0 {
		e := events[0]
		events = events[1:]
		c.pass(e.at - now)
		now = e.at
		e.do()
	}
}
