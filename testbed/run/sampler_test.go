//go:build slow && linux

package run

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/sim/rig"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if rig.Await(ctx, 10*time.Millisecond, holds) != nil {
		t.Fatalf("never: %s", what)
	}
}

// watched samples two nodes that run and one that does not, until stop is called.
func watched(t *testing.T) (c *rig.Cluster, s *Sampler, stop func()) {
	others := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, others) })
	r, err := rig.New("sbk")
	must(t, err)
	t.Cleanup(func() { r.Close(0) })
	c, err = rig.NewCluster(r, rig.ClusterConfig{
		Binary: rig.Subak(), Origin: "127.0.0.1:1", Limit: 1000, Classes: []rig.Class{{Name: "a", Reserve: 600_000}, {Name: "b", Reserve: 400_000}},
		Tick: 50 * time.Millisecond, Term: 400 * time.Millisecond, Profile: "local", Nodes: []rig.ClusterNode{{Name: "n0"}, {Name: "n1"}, {Name: "n2", Absent: true}},
	})
	must(t, err)
	must(t, errors.Join(c.Start(0), c.Start(1)))
	s = NewSampler(c.Nodes, Pace{Status: 20 * time.Millisecond, Usage: 20 * time.Millisecond, Metrics: 50 * time.Millisecond},
		[]string{"budget_gossip_inbox_queued_total", `budget_gossip_inbox_queued_total{via="direct"}`, "no_such_metric"})
	must(t, c.AwaitReady(t.Context(), nil, nil))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { s.Watch(ctx) })
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return c, s, stop
}

func TestFaultsShowInANodesSeriesAndDelayNoOtherNode(t *testing.T) {
	start := time.Now()
	c, sampler, stop := watched(t)
	latest := func(i int) Point { p, _ := sampler.Latest(i); return p }
	const bin = 10 * time.Millisecond
	// Injecting a fault takes time. So the test reads the state before a fault from the last
	// sampling interval before the injection began. It reads the state after the fault from the
	// interval in which the injection ended.
	wholeBin := func() {
		t.Helper()
		since := time.Now()
		until(t, "a whole bin", func() bool { return time.Since(since) > 2*bin })
	}
	until(t, "samples of both", func() bool { return latest(0).Live == 2 && latest(1).Live == 2 && latest(1).Share > 0 })
	wholeBin()
	pausing := time.Now()
	must(t, c.Nodes[1].Process().Pause())
	paused := time.Now()
	held := latest(1).Got
	for range 3 { // the other node must keep responding
		last := latest(0).Got
		until(t, "an answer while the other is paused", func() bool { return latest(0).Got.After(last) })
	}
	if got := latest(1).Got; got.Sub(held) > time.Second {
		t.Errorf("a paused node answered, %v after its pause", got.Sub(held))
	}
	wholeBin()
	resuming := time.Now()
	must(t, c.Nodes[1].Process().Resume())
	resumed := time.Now()
	until(t, "answers after the pause", func() bool { return latest(1).Got.After(resumed) })
	wholeBin()
	killing := time.Now()
	c.Kill(1)
	killed := time.Now()
	if c.Nodes[1].Alive() || c.Crashed() != nil {
		t.Errorf("killed on purpose: alive %v, crashed %v", c.Nodes[1].Alive(), c.Crashed())
	}
	last := latest(0).Got
	until(t, "an answer after the kill", func() bool { return latest(0).Got.After(last) })
	wholeBin()
	stop()
	all := sampler.Series(start, bin, int(time.Since(start)/bin), 2)
	in := func(at time.Time) int { return int(at.Sub(start) / bin) }
	s := all[1]
	before, during := s.Up[in(pausing)-1], s.Up[in(paused):in(resuming)]
	between, after := s.Up[in(killing)-1], s.Up[in(killed):]
	if before != 1 || slices.Contains(during, 1) || between != 1 || slices.Contains(after, 1) || s.Digest[in(killed)] != "" {
		t.Errorf("up %v; paused in bins %d to %d, resumed from %d, killed in %d to %d", s.Up, in(pausing), in(paused), in(resuming), in(killing), in(killed))
	}
	if slices.Contains(all[0].Up[in(pausing):], 0) {
		t.Errorf("the other one counts as down: %v", all[0].Up)
	}
	end := len(s.RSS) - 1
	if s.RSS[end] < 1<<20 || s.CPU[end] <= 0 || all[0].GossipSent[end] <= 0 || all[0].GossipReceived[end] <= 0 {
		t.Errorf("no usage or bytes: %d %d %d %d", s.RSS[end], s.CPU[end], all[0].GossipSent[end], all[0].GossipReceived[end])
	}
	k := all[0].Counters
	if some, direct := k["budget_gossip_inbox_queued_total"], k[`budget_gossip_inbox_queued_total{via="direct"}`]; direct <= 0 || some < direct || k["no_such_metric"] != 0 {
		t.Errorf("counters %v", k)
	}
	if text, err := os.ReadFile(c.Nodes[0].DataDir + ".metrics"); !strings.Contains(string(text), "budget_share_rate") {
		t.Errorf("the last metrics are not kept (%v)", err)
	}
	if _, some := sampler.Latest(2); some || slices.Contains(all[2].Up, 1) {
		t.Error("a node that never ran has samples")
	}
}
