//go:build slow

package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/core/pace"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestTheLimitFollowsTheOriginDownAndUp(t *testing.T) {
	t.Parallel()
	w := newAdaptWorld(t, nil)
	for _, h := range w.hosts {
		if s := h.adapted(); s.Reason == adapt.Unlimited || time.Duration(w.Now-s.Since) < 8*time.Second {
			t.Errorf("%s says %+v at %d", h.Name, s, w.Now)
		}
		if cause, _ := h.refusal(); cause.String() != "origin" {
			t.Errorf("%s refuses because %s", h.Name, cause.Words())
		}
	}
	w.capacity = 2 * adaptLimit
	w.until(15*time.Second, "the limit is back", w.uses(100))
	w.run(2 * time.Second)
	if cause, _ := w.hosts[0].refusal(); cause.String() == "origin" {
		t.Error("the origin is still blamed")
	}
}

func TestTrafficThatBeginsAfterALongSilenceIsNotCutToTheMinimum(t *testing.T) {
	t.Parallel()
	w := idleAdaptWorld(t, nil, adaptSize)
	w.offered = [2]float64{}
	w.run(10 * time.Second)
	w.offered = [2]float64{300, 1000}
	if c := w.count(3 * time.Second); c.served < 0.7*3*w.capacity {
		t.Errorf("%.0f requests were served in 3 s", c.served)
	}
}

func TestClassesLoseTheirReservationsFromTheLowestUp(t *testing.T) {
	t.Parallel()
	for _, revocable := range []bool{true, false} {
		w := idleAdaptWorld(t, func(d *epoch.Document) { d.Budgets[0].Revocable = revocable }, adaptSize)
		w.offered = [2]float64{1000, 1000}
		for _, c := range []struct{ capacity, first float64 }{{800, 600}, {400, 400}} { // the first class has a reserve of 600/s
			w.capacity = c.capacity
			w.run(settling)
			if got := w.count(2 * time.Second).admitted; got[0]/2 < 0.95*c.first || got[1]/2 > 1.1*c.capacity-c.first || got[1]/2 < 0.9*c.capacity-c.first {
				t.Errorf("revocable %v: of %v the classes get %v and %v", revocable, c.capacity, got[0]/2, got[1]/2)
			}
		}
	}
}

func TestTheRateOutlastsEpochsAndCanaries(t *testing.T) {
	t.Parallel()
	w := newAdaptWorld(t, nil)
	h := w.hosts[0]
	defer w.staysUnder(590)()
	for _, ch := range []struct {
		what   string
		edit   func(*epoch.Document)
		canary string
	}{
		{"other buckets", func(d *epoch.Document) { d.Budgets[0].Burst *= 2 }, ""},
		{"a lower limit", limited(700, 6, 4), ""},
		{"a trial of another lower one", limited(600, 6, 4), "n1"},
	} {
		h.apply(core.Change{Document: h.edit(ch.edit), Canary: ch.canary})
		w.run(5 * time.Second)
		w.follows("after " + ch.what)
	}
}

func TestTheClusterDoesNotInheritTheFactorOfACanaryThatGaveWayAlone(t *testing.T) {
	t.Parallel()
	w := idleAdaptWorld(t, nil, epoch.Size{})
	h, canary := w.hosts[0], w.hosts[1]
	w.run(3 * time.Second)
	h.apply(core.Change{Document: h.edit(sized(adaptSize)), Canary: canary.Name})
	w.until(15*time.Second, "the canary has half of its due", func() bool { return canary.adapted().Factor < adapt.One/5 })
	if got := canary.seenSum(status.NewReporter(nil)).Share; got < 600 || got > 800 {
		t.Errorf("two nodes have their whole shares, and the canary says that all enforce %.0f/s", got)
	}
	if _, err := h.Core.Promote(w.Now, 1); err != nil {
		t.Fatal(err)
	}
	if c := w.count(4 * time.Second); c.served < 0.9*4*w.capacity {
		t.Errorf("%.0f requests were served in the 4 s after the trial", c.served)
	}
	w.follows("after the trial")
}

func TestARaisedLimitLeavesTheRateAsItIs(t *testing.T) {
	t.Parallel()
	w := newAdaptWorld(t, nil)
	defer w.staysUnder(600)()
	h := w.hosts[0]
	p := h.apply(core.Change{Document: h.edit(limited(4*adaptLimit, 6, 4))})
	w.until(5*time.Second, "the change is active", w.everywhere(p.Epoch))
	w.run(3 * time.Second)
	w.follows("afterwards")
}

func TestAdaptIsSuggestedTurnedOnAndTurnedOff(t *testing.T) {
	t.Parallel()
	w := idleAdaptWorld(t, nil, epoch.Size{})
	h := w.hosts[0]
	w.run(8 * time.Second)
	if got, ok := h.Core.Adapting().Throttling(h.Budget("origin")); !ok || got.Fraction < 400_000 || got.Fraction > 700_000 {
		t.Errorf("60 %% are throttled, and the node says %+v", got)
	}
	p := h.apply(core.Change{Document: h.edit(sized(adaptSize))})
	if got := fmt.Sprint(p.Differences); !strings.Contains(got, "budget origin: adapt off -> min 5%") {
		t.Errorf("the plan is %s", got)
	}
	w.run(8 * time.Second)
	if _, alarm := h.Core.Adapting().Throttling(h.Budget("origin")); alarm {
		t.Error("adapt is still suggested")
	}
	w.follows("with adapt")
	h.apply(core.Change{Document: h.edit(sized(epoch.Size{}))})
	w.until(2*time.Second, "the limit is back", w.uses(100))
}

func TestADeployWithoutDisksKeepsTheRate(t *testing.T) {
	t.Parallel()
	// About one seed in fifteen overshoots briefly; see "What is left" in docs/internals/campaign.md.
	w := seededAdaptWorld(t, 30, func(d *epoch.Document) {
		d.Auto = &epoch.Auto{MaxNodes: 10, JoinsPerSecond: 8, RemoveAfter: 10 * time.Second}
	}, adaptSize)
	w.run(settling)
	w.follows("at first")
	w.alter = nil // the new nodes get the adapt setting from the cluster, not from a file
	defer w.staysUnder(600)()
	for i, old := range w.hosts[:3] {
		h := w.addHost(fmt.Sprint("pod", i))
		h.Durable = false
		h.Start(false)
		w.until(15*time.Second, "the new node serves", func() bool { return h.Core.Obstacle(h.Reading()) == core.NoObstacle })
		old.Core.Leave(old.Reading(), old.WallMillis())
		old.Turn(old.Reading(), true)
		w.until(15*time.Second, "the old node is released", func() bool { return old.Core.Withdraw(old.Reading()) == membership.Released })
		old.Kill()
	}
	w.run(4 * time.Second)
	w.follows("when every node is new")
}

func TestTheOthersUseTheOriginWhileANodeIsAway(t *testing.T) {
	t.Parallel()
	for _, takeover := range []int64{-1, 100} {
		w := newAdaptWorld(t, takeoverOf(takeover))
		h := w.hosts[0]
		h.Kill()
		w.run(15 * time.Second)
		w.follows(fmt.Sprint("without a node, and with a takeover of ", takeover))
		h.Start(false)
		w.run(10 * time.Second)
		w.follows("after its return")
	}
}

func TestTheSidesOfAPartitionShareTheOrigin(t *testing.T) {
	t.Parallel()
	w := newAdaptWorld(t, nil)
	w.offered[0] = 100 // it is unknown how much of the origin's capacity each side gets
	w.hosts[0].cut = true
	w.run(8 * time.Second)
	w.follows("in the partition")
	w.hosts[0].cut = false
	w.run(8 * time.Second)
	w.follows("afterwards")
}

func TestANodeThatSeesNoResponsesFollowsItsPeers(t *testing.T) {
	t.Parallel()
	w := idleAdaptWorld(t, nil, adaptSize)
	w.unseen = func(h *host) bool { return h != w.hosts[0] }
	w.run(10 * time.Second)
	w.follows("with one node of three that observes responses")
}

func TestProbesStandInForRequestsThatNobodySees(t *testing.T) {
	t.Parallel()
	w := idleAdaptWorld(t, nil, adaptSize)
	w.unseen = func(*host) bool { return true }
	var probe func()
	probe = func() { // each probe of the origin gets the same outcome as recent requests
		out := adapt.Outcome{Verdict: adapt.Served, Latency: time.Millisecond}
		if w.rng.Float64()*(w.seen.served+w.seen.throttled) < w.seen.throttled {
			out.Verdict = adapt.Throttled
		}
		w.hosts[w.rng.IntN(3)].Budget("origin").Limiter.Origin().Probed(out)
		w.after(100*time.Millisecond, probe)
	}
	probe()
	var served, throttled float64
	for second := range 40 {
		c := w.count(time.Second)
		if second >= 20 {
			served, throttled = served+c.served, throttled+c.throttled
		}
	}
	if used := served / 20 / w.capacity; used < 0.8 || throttled > served/4 {
		t.Errorf("%.2f of the origin is used, and it throttles %.0f beside %.0f", used, throttled, served)
	}
}

func TestARetryAfterPausesAllNodesForABoundedTime(t *testing.T) {
	t.Parallel()
	w := newAdaptWorld(t, nil)
	w.capacity = 0
	w.retryAfter = 365 * 24 * time.Hour
	w.offered = [2]float64{30, 100}
	w.until(10*time.Second, "no node admits anything", func() bool { return w.sums["origin"] == 0 })
	w.run(2 * time.Second)
	for _, h := range w.hosts {
		if cause, wait := h.refusal(); cause.String() != "origin-paused" || wait < adapt.MaxPause-10*time.Second || wait > adapt.MaxPause {
			t.Errorf("%s says to wait for %v because %s", h.Name, wait, cause.Words())
		}
	}
	w.offered = [2]float64{}
	w.until(adapt.MaxPause, "min is back", func() bool { return inUse(w.hosts) >= 4.99 })
}

func TestQuotasFallWithTheFactor(t *testing.T) {
	t.Parallel()
	w := idleAdaptWorld(t, nil, adaptSize)
	w.offered[0] = 0
	proxy, h := &envoys{h: w.hosts[0], rng: w.rng, promised: map[promise][]delegation.Quota{}, greedy: true}, w.hosts[0]
	w.during, w.lenient = proxy.assign, true // the engine's checker does not account for quotas
	w.capacity = 2 * adaptLimit
	w.run(9 * time.Second) // a quota service that is added to a running node starts after two terms
	before := proxy.spending("origin")
	w.capacity = 200
	w.run(10 * time.Second)
	after, factor := proxy.spending("origin"), allocator.Rate(h.adapted().Factor)
	if after == 0 || factor > adapt.One/2 || after > before/adapt.One*factor*12/10 || h.Budget("origin").Limiter.Schedule().Short() > 0 {
		t.Errorf("a quota of %d has become %d at a factor of %d", before, after, factor)
	}
}

func TestAStalledNodeKeepsItsFactor(t *testing.T) {
	t.Parallel()
	w := newAdaptWorld(t, nil)
	h := w.hosts[1]
	h.Stalled = 1
	w.run(4 * time.Second)
	h.Budget("origin").Plane.TakeOver(h.Reading(), func() bool { return true })
	if got, want := int64(h.share()/(h.base()/100)), h.adapted().Factor/10_000; got < want-1 || got > want+1 || want > 60 {
		t.Errorf("the watchdog enforces %d %% of the base, at a factor of %d %%", got, want)
	}
}

func TestAScarceBudgetTakesTurnsAtTheLowerRate(t *testing.T) {
	t.Parallel()
	w := newScarceWorld(t, 10, time.Minute, 1, 1, 1)
	h := w.hosts[0]
	h.apply(core.Change{Document: h.edit(sized(epoch.Size{Period: time.Minute, Adapt: epoch.Adapt{MinPPM: adapt.One / 2}}))})
	var throttle func()
	throttle = func() { // report a 429 often enough to hold the adaptive limit at its minimum
		for range 30 {
			h.Budget("origin").Limiter.Origin().Begin().End(adapt.Outcome{Verdict: adapt.Throttled})
		}
		w.after(time.Second, throttle)
	}
	throttle()
	w.sendInTurn(2, w.each/10, 0, 1, 2)
	before := len(w.passed)
	w.sendInTurn(16, w.each/10, 0, 1, 2)
	if len(w.passed)-before < 7 || len(w.passed)-before > 9 || h.Budget("origin").Pace().Kind != pace.Pooled {
		t.Errorf("%d requests have passed in the time of 16", len(w.passed)-before)
	}
}
