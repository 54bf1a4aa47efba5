package timed

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

// This file makes nodes fetch stored tokens from each other during the faults. It only creates the
// need for tokens, and leaves it to the nodes when to fetch them.

const (
	fetchingProfile = "fetching"
	// batchMax is the maximum number of requests in a Batch. It bounds the time that a run takes.
	batchMax = 1000
	// byRateAfter is how long a node must have been down before it may return with buckets that follow its
	// rate. Such a process does not wait for its former grants to expire.
	byRateAfter = 2 * sharedbucket.Term
)

// drawForFetching derives the setup of a run in which every bucket is shared. Clusters are small,
// because one grant is then a large part of the bucket, and because their runs are cheap.
func drawForFetching(seed uint64, mode chaos.Mode) (Setup, *profile, sim.Rand) {
	r := sim.NewRand(seed ^ 0xfe7c4<<32)
	p := &profile{
		name: fetchingProfile, nodes: []int{3, 3, 4, 5}, places: []distance{sameRack, sameCountry, apart}, extremePercent: 20, gap: 600, span: 1200,
		faults: weights(30, Demand, Edit).and(15, Crash, Pause).and(8, Leave, Stall, Split, OneWay, Deaf, Mute, Loss, Duplicates, Late, Jitter).
			and(3, DieInPublish, Link, Flap, Slow, Drift, Wall, DiskFull, Burst, Freeze, Poison),
	}
	s := drawSetup(seed, mode, p, &r)
	s.Budgets = min(s.Budgets, 2)
	s.Limits = s.Limits[:s.Budgets]
	s.Burst = sim.Pick(&r, 400*time.Millisecond, time.Second, time.Second, 2*time.Second)
	s.ByRatePercent = sim.Pick(&r, 0, 30)
	if r.Chance(30) {
		takeover := drawTakeover(&r)
		s.Amend = func(d *epoch.Document) { d.Budgets[0].TakeoverPPM = takeover }
	}
	return s, p, r
}

func (w *world) fetches() bool { return w.drawn.Profile == fetchingProfile }

// withBatches returns a schedule with a batch before most of its faults. It drops the recovery
// periods, because a node that fetches tokens is served without the share that their checks expect.
func withBatches(s *Setup, r *sim.Rand, faults []Fault) (schedule []Fault) {
	var dropped int64
	for _, f := range faults {
		if f.Kind == Heal {
			dropped += f.For
			continue
		}
		f.At -= dropped
		if r.Chance(70) {
			schedule = append(schedule, drawBatch(s, r, f)...)
		}
		schedule = append(schedule, f)
	}
	slices.SortStableFunc(schedule, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return schedule
}

// drawBatch returns a batch that arrives just before a fault, so that its tokens are in transit or
// newly stored when the fault begins. It sometimes adds a fault of its own.
func drawBatch(s *Setup, r *sim.Rand, before Fault) []Fault {
	b := r.IntN(s.Budgets)
	bucket := s.Limits[b] * int64(s.Burst) / int64(time.Second)
	batch := Fault{
		At: before.At - r.Int64N(int64(300*time.Millisecond)), Kind: Batch, Who: int16(r.IntN(s.Nodes)),
		With: int16(8*b + r.IntN(s.Classes)), Arg: bucket * (1 + r.Int64N(8)) / 8,
	}
	switch {
	case r.Chance(10):
		pause := sharedbucket.Term/2 + r.Int64N(2*sharedbucket.Term)
		return []Fault{batch, {At: batch.At, For: pause, Kind: Pause, Who: batch.Who, With: -1, Arg: CutGrant}}
	case r.Chance(15):
		percent := sim.Pick[int64](r, 50, 100, 100, -100)
		return []Fault{batch, {At: batch.At, Kind: Delegate, Who: int16(r.IntN(s.Nodes)), With: batch.With, Arg: percent}}
	}
	return []Fault{batch}
}

// batch sends a host simultaneous requests that may wait for tokens.
func (w *world) batch(h *host, f Fault) {
	r := engine.Request{Budget: int(f.With / 8), Class: int(f.With % 8), Cost: w.Setup.MaxCost}
	for range min(f.Arg/r.Cost, batchMax) {
		h.Serve(r, w.countWait)
	}
}

func (w *world) countWait(served bool, wait time.Duration) {
	if served && wait > 0 {
		w.seen.ServedAfterWait++
	}
}

// delegate puts a proxy with quotas in front of the node, or changes what its proxy takes.
func (w *world) delegate(h *host, f Fault) {
	if h.Proxy == nil {
		h.Proxy = &engine.Proxy{Budget: int(f.With / 8), Class: int(f.With % 8)}
	}
	h.Proxy.Percent = max(f.Arg, -f.Arg)
	h.Proxy.WholeBursts = f.Arg < 0
}

func (h *host) poll() {
	switch rate, wholeBurst := h.Poll(); {
	case rate > 0 && wholeBurst:
		h.w.seenFetching.WholeBursts++
	case rate > 0:
		h.w.seenFetching.Quotas++
	}
}

// countDelegatedGrant counts a grant of tokens to or from a node whose proxy has a quota.
func (h *host) countDelegatedGrant(p engine.Packet) {
	if h.HasQuota() && p.GrantsTokens() {
		h.w.seenFetching.FetchedWithQuota++
	}
	if p.From.HasQuota() && p.GrantsTokens() {
		h.w.seenFetching.GrantedWithQuota++
	}
}

// chooseSizing decides whether the host's next process sizes its buckets by its rate and exchanges
// no tokens. A node that delegates quotas to Envoy does that.
func (h *host) chooseSizing(c *core.Config) {
	w := h.w
	if w.drawn.ByRatePercent == 0 {
		return
	}
	if h.byRate || w.Now == 0 || w.Now-h.diedAt >= byRateAfter {
		h.byRate = h.Rand.Chance(w.drawn.ByRatePercent)
	}
	if h.byRate {
		c.SizesByRate = true
		w.seenFetching.StartedByRate++
	}
}

// redrawBurst sometimes gives a budget another burst. Like a limit, it is never raised above its
// initial value.
func (w *world) redrawBurst(d *epoch.Document, r *sim.Rand) {
	first := w.Setup.Burst
	if w.fetches() && r.Chance(50) {
		d.Budgets[r.IntN(len(d.Budgets))].Burst = sim.Pick(r, first, first, first*3/4, first/2, first/10)
	}
}

// countBurstChange counts a new config epoch if it has a burst other than the initial one.
func (w *world) countBurstChange(d *epoch.Document) {
	if slices.ContainsFunc(d.Budgets, func(b epoch.Budget) bool { return b.Burst != w.Setup.Burst }) {
		w.seenFetching.BurstChanged++
	}
}

// drain sends the host as many requests as it admits.
func (h *host) drain() {
	for b := range h.Load {
		for k := range h.Load[b] {
			for admitted := true; admitted; {
				admitted = h.Decide(h.Reading(), b, k, h.w.Setup.MaxCost)
			}
		}
	}
}
