// Package simtest runs a small simulated cluster for the tests of package core and its subpackages.
//
// It wraps package engine, whose invariants hold after every event. A violation, or a wait that times
// out, fails the test. Clocks are exact, and no packet is lost unless the test cuts a link.
package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	// Limit is the limit of each budget in units per second. It is divisible by the usual numbers of nodes.
	Limit = 1200
	// Tick and Term are the product's defaults. A peer counts as reachable for one term after its last row.
	Tick = 200 * time.Millisecond
	Term = 3 * time.Second

	// pollEvery is how often a condition is evaluated.
	pollEvery = 20 * time.Millisecond
)

// Cluster is a simulated cluster. Its first nodes are named n00, n01 and so on, and its budgets b0, b1 and so on.
type Cluster struct {
	*engine.World
	// Configure, if set, may change the configuration of each process that starts from then on.
	Configure func(*core.Config)
	// Drops counts the reasons given to core.Config.CountDrop, by node name.
	Drops map[string]map[string]int

	t testing.TB
}

// Setup returns the setup of equal nodes that are a millisecond apart. The edits change the first configuration.
func Setup(nodes int, edits ...func(*epoch.Document)) engine.Setup {
	s := engine.DefaultSetup(1, Limit, engine.Matrix(nodes, func(int, int) int64 { return int64(time.Millisecond) }))
	s.RhoPPM, s.JitterPercent = 0, 0
	s.SingleRequest, s.RequestInterval = true, Tick
	first := s.Document()
	for _, edit := range edits {
		edit(first)
	}
	s.Budgets, s.Limits = len(first.Budgets), slices.Repeat(s.Limits, len(first.Budgets))
	s.Amend = func(d *epoch.Document) { *d = *first.Clone() }
	return s
}

// New returns a cluster whose nodes have not started.
func New(t testing.TB, s engine.Setup) *Cluster {
	c := &Cluster{World: engine.New(s), Drops: map[string]map[string]int{}, t: t}
	for _, h := range c.Hosts {
		c.attach(h)
	}
	t.Cleanup(func() { // for a violation after the last Run
		if err := c.Err(); err != nil && !t.Failed() {
			t.Error(err)
		}
	})
	return c
}

// Started returns a cluster with the given [Setup], in which all nodes use their bases.
func Started(t testing.TB, nodes int, edits ...func(*epoch.Document)) *Cluster {
	t.Helper()
	return New(t, Setup(nodes, edits...)).Bootstrap()
}

// Bootstrap starts all nodes, and waits until they use their bases. It returns c.
func (c *Cluster) Bootstrap() *Cluster {
	c.t.Helper()
	c.Start()
	c.Settle()
	return c
}

func (c *Cluster) attach(h *engine.Host) {
	drops := map[string]int{}
	c.Drops[h.Name] = drops
	h.Configure = func(cfg *core.Config) {
		cfg.CountDrop = func(reason string) { drops[reason]++ }
		if c.Configure != nil {
			c.Configure(cfg)
		}
	}
}

// Add starts a node that is not in the roster.
func (c *Cluster) Add(name string) *engine.Host {
	h := c.AddHost(name, int64(time.Millisecond))
	c.attach(h)
	h.Start(false)
	return h
}

// Isolate cuts all links between the given hosts and the others, and restores all other links.
func (c *Cluster) Isolate(side ...*engine.Host) {
	inside := map[int]bool{}
	for _, h := range side {
		inside[h.ID] = true
	}
	c.Net.Cut = func(from, to int) bool { return inside[from] != inside[to] }
}

// Heal restores all links.
func (c *Cluster) Heal() { c.Net.Cut = nil }

// Crash kills the hosts, and waits until the others count them as unreachable.
func (c *Cluster) Crash(hosts ...*engine.Host) {
	c.t.Helper()
	for _, h := range hosts {
		h.Kill()
	}
	c.Run(Term + Tick)
}

// Run advances the time.
func (c *Cluster) Run(d time.Duration) {
	c.t.Helper()
	c.World.Run(d)
	if err := c.Err(); err != nil {
		c.t.Fatalf("%v\n%s", err, c)
	}
}

// Skip suspends all processes for some time, which costs no simulation. It then runs until they reach one another again.
func (c *Cluster) Skip(d time.Duration) {
	c.t.Helper()
	usual := c.Setup.RequestInterval
	for _, h := range c.Running() {
		h.Paused++
	}
	c.Setup.RequestInterval = d
	c.Run(d)
	c.Setup.RequestInterval = usual
	for _, h := range c.Running() {
		h.Paused--
		h.CheckExpiry()
		h.Turn(h.Reading(), true)
	}
	c.Run(time.Second)
}

// Within runs until the condition is true, and returns how long that took.
func (c *Cluster) Within(timeout time.Duration, what string, condition func() bool) (took time.Duration) {
	c.t.Helper()
	for ; !condition(); took += pollEvery {
		if took >= timeout {
			c.t.Fatalf("not within %v: %s\n%s", timeout, what, c)
		}
		c.Run(pollEvery)
	}
	return took
}

// Throughout runs for the given time, during which the condition must be true.
func (c *Cluster) Throughout(span time.Duration, what string, condition func() bool) {
	c.t.Helper()
	for passed := time.Duration(0); passed < span; passed += pollEvery {
		if !condition() {
			c.t.Fatalf("false after %v: %s\n%s", passed, what, c)
		}
		c.Run(pollEvery)
	}
}

// Running returns the hosts whose process is up.
func (c *Cluster) Running() []*engine.Host {
	return slices.DeleteFunc(slices.Clone(c.Hosts), func(h *engine.Host) bool { return !h.Up })
}

// Settled reports whether the same epoch is in force at all running nodes, and its members reach one another.
func (c *Cluster) Settled() bool {
	running := c.Running()
	return !slices.ContainsFunc(running, func(h *engine.Host) bool {
		if h.Core.Epoch().ID != running[0].Core.Epoch().ID {
			return true
		}
		return h.Core.Position() >= 0 && !(h.Ledger.MayEdit() && reachesAll(h))
	})
}

func reachesAll(h *engine.Host) bool {
	for _, m := range h.Core.Epoch().Roster {
		if !h.Ledger.Live(h.Reading(), m.ID) {
			return false
		}
	}
	return true
}

// Settle waits until the cluster is [Cluster.Settled], and all nodes have had the rows that say so.
func (c *Cluster) Settle() {
	c.t.Helper()
	c.Within(4*Term, "the cluster settles", c.Settled)
	c.Run(2 * Tick)
}

// Edited returns a copy of the configuration that a host's next change builds on, with the edits applied.
func Edited(h *engine.Host, edits ...func(*epoch.Document)) *epoch.Document {
	d := h.Core.Wanted().Clone()
	for _, edit := range edits {
		edit(d)
	}
	return d
}

// Try asks a host to make a change.
func (c *Cluster) Try(h *engine.Host, ch core.Change) (core.Plan, error) {
	h.CheckExpiry()
	defer h.Turn(h.Reading(), true)
	return h.Core.Apply(h.Reading(), h.WallMillis(), ch)
}

// Apply is Try for a change that must be accepted.
func (c *Cluster) Apply(h *engine.Host, ch core.Change) core.Plan {
	c.t.Helper()
	p, err := c.Try(h, ch)
	if err != nil {
		c.t.Fatalf("%s refuses the change: %v\n%s", h.Name, err, c)
	}
	return p
}

// Edit applies the [Edited] configuration at a host.
func (c *Cluster) Edit(h *engine.Host, edits ...func(*epoch.Document)) core.Plan {
	c.t.Helper()
	return c.Apply(h, core.Change{Document: Edited(h, edits...)})
}

// Leave begins the graceful stop of a host's process.
func (c *Cluster) Leave(h *engine.Host) {
	h.CheckExpiry()
	h.Core.Leave(h.Reading(), h.WallMillis())
	h.Turn(h.Reading(), true)
}

// String describes the running nodes, for the message of a failed test.
func (c *Cluster) String() string {
	var b strings.Builder
	for _, h := range c.Running() {
		fmt.Fprintf(&b, "%s at %v: epoch %v, active %v, members %v, usable %v, share %d, drops %v\n", h.Name, time.Duration(c.Now),
			h.Core.Epoch().ID, h.Core.Active(), h.Core.Document().NodeNames(), h.Ledger.Usable(), h.Share("b0"), c.Drops[h.Name])
	}
	return b.String()
}
