package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/topology"
)

// Configured returns a trial, as yet without traffic, of cfg's nodes and one of its budgets. The
// budget has no tenants, allowances or adaptive limit, and is enforced even if it is in shadow mode.
// The nodes are in the order of the roster, as in delay.
func Configured(cfg *config.Config, budget int, delay [][]int64, seed uint64) Trial {
	document := func() *epoch.Document {
		all := cfg.Document()
		b := all.Budgets[budget]
		b.Tenants = nil
		b.Allowances = nil
		b.Shadow = false
		size := all.Sizes[b.Name]
		size.Adapt = epoch.Adapt{}
		return &epoch.Document{Cluster: "sim", Nodes: all.Nodes, Budgets: []epoch.Budget{b}, Sizes: epoch.Sizes{b.Name: size}}
	}
	d := document()
	b, size := &d.Budgets[0], d.Sizes[d.Budgets[0].Name]
	s := engine.DefaultSetup(seed, 1, delay)
	s.Amend = func(d *epoch.Document) { *d = *document() } // replaces the limit too
	s.Classes = len(b.Spec.Classes)
	s.Weights = b.Spec.Weights
	s.MaxCost = max(size.Largest, size.Typical, 1)
	s.GapMin = min(s.GapMin, cfg.Gossip.Tick)
	s.Tick = cfg.Gossip.Tick
	s.Term = cfg.Gossip.Term
	s.EpsPPM, s.Guard = int64(cfg.Protocol.Eps), cfg.Protocol.Guard
	// Burst is left only to check the bound. With a period, the buckets may store up to that period.
	s.Burst = b.Burst + size.Period
	s.RequestInterval = time.Second // the hosts have no steady load to offer
	// A first epoch has no sizes, so the nodes take the mode and the period from their files.
	return Trial{Setup: s, sizes: d.WithoutDefaultModes(nil).Sizes, burst: cfg.Budgets[budget].BurstInForce()}
}

// Place returns the one-way delays between the named nodes. A node is at the place of its own name.
// The other nodes are returned as guessed: they get the remaining places, and then share places.
func Place(nodes []string, top topology.Topology) (delay [][]int64, guessed []string) {
	var free []int
	for i, name := range top.Names() {
		if !slices.Contains(nodes, name) {
			free = append(free, i)
		}
	}
	at := make([]int, len(nodes))
	for i, name := range nodes {
		if at[i] = top.Index(name); at[i] >= 0 {
			continue
		}
		at[i] = i % len(top.Places)
		if len(guessed) < len(free) {
			at[i] = free[len(guessed)]
		}
		guessed = append(guessed, name)
	}
	const samePlace = 300 * time.Microsecond
	return engine.Matrix(len(nodes), func(i, j int) int64 { return int64(cmp.Or(top.OneWay[at[i]][at[j]], samePlace)) }), guessed
}

// Compare runs the trial on its cluster and then on the central limiter. progress may be nil;
// it receives the seconds of the span that the cluster has completed.
func (t Trial) Compare(ctx context.Context, progress func(done, all int)) (cluster, central Result, err error) {
	if cluster, err = t.watched(ctx, progress).Run(); err == nil {
		central = t.watched(ctx, nil).RunCentral()
	}
	return cluster, central, cmp.Or(ctx.Err(), err)
}

// watched returns a trial that reports its progress and stops when ctx ends.
func (t Trial) watched(ctx context.Context, progress func(done, all int)) Trial {
	t.watch = func(w *engine.World) {
		var report func()
		report = func() {
			if ctx.Err() != nil {
				w.Fail("interrupted", "%v", ctx.Err())
			}
			if progress != nil {
				progress(int(min(max(time.Duration(w.Now)-startup-lead, 0), t.Span).Seconds()), int(t.Span.Seconds()))
			}
			w.At(w.Now+int64(100*time.Millisecond), engine.Custom, report)
		}
		report()
	}
	return t
}
