package quota

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
)

// sites simulates one node with a budget for each of many domains, and proxies that poll in sessions as
// the package comment says.
type sites struct {
	t        *testing.T
	rng      *rand.Rand
	now      int64
	limiters []*enforce.Limiter
	removed  int // the domain that the configuration lacks, or -1
	service  *Service
	starts   int
	proxies  []*sessionProxy
	lost     float64 // the fraction of responses that are lost
	carried  int     // buckets in all polls and responses
}

type sessionProxy struct {
	name         string
	legacy       bool // it asks for no session
	session, due int64
	buckets      []heldQuota
}

type heldQuota struct {
	rate                 float64
	until, got, steadyIn int64
	refused              uint64
	flooded, shadow      bool
}

func (w *sites) Limiter(budget, _ string) (*enforce.Limiter, int, bool) {
	var i int
	_, _ = fmt.Sscan(budget, &i)
	return w.limiters[i], 0, i != w.removed
}

func newSites(t *testing.T, seed uint64, domains, proxies int) *sites {
	w := &sites{t: t, rng: rand.New(rand.NewPCG(seed, 9)), now: sec, removed: -1}
	for i := range domains {
		w.limiters = append(w.limiters, enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, sec))
		w.limiters[i].Schedule().Delegable(sec, 0, "", sec)
		w.setShare(i, 1000)
	}
	for range proxies {
		w.proxies = append(w.proxies, w.newProxy())
	}
	w.restart()
	return w
}

func (w *sites) newProxy() *sessionProxy {
	return &sessionProxy{name: fmt.Sprint(w.rng.Int64()), due: w.now + w.rng.Int64N(250*ms), buckets: make([]heldQuota, len(w.limiters))}
}

// setShare lowers only what may be delegated, as a node does until its quotas have shrunk.
func (w *sites) setShare(domain int, share allocator.Rate) {
	all := 1000 * allocator.Unit
	w.limiters[domain].Schedule().Set(w.now, []bucket.Step{{Until: math.MaxInt64, Total: all, Classes: []allocator.Rate{all}, Carvable: []allocator.Rate{share * allocator.Unit}}})
}

// restart replaces the service. The limiters keep the rates that the former one has reserved.
func (w *sites) restart() {
	w.starts++
	var err error
	w.service, err = New(Config{Name: fmt.Sprint("start", w.starts), Matcher: matcher(w.t, 1)}, Deps{
		Limits: w, Now: func() int64 { return w.now }, Limit: func(string) allocator.Rate { return 1000 * allocator.Unit },
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *sites) remove(domain int) {
	w.removed = domain
	if err := w.service.Renew(w.service.planner.cfg, w); err != nil {
		w.t.Fatal(err)
	}
}

func (w *sites) run(d int64) {
	w.t.Helper()
	for end := w.now + d; w.now < end; w.now += 25 * ms {
		w.service.turn()
		for _, a := range w.proxies {
			if w.now >= a.due {
				w.poll(a)
			}
		}
		for i, l := range w.limiters {
			// Nothing may depend on a later poll, so check the future too.
			for _, at := range []int64{w.now, w.now + sec, w.now + 1900*ms} {
				if got, reserved := w.enforced(i, at), float64(l.Schedule().Delegated(at, nil))/1e6; got > reserved+1e-6 {
					w.t.Fatalf("at %d ms: domain %d has quotas of %.1f at %d ms, and %.1f is reserved", w.now/ms, i, got, at/ms, reserved)
				}
			}
		}
	}
}

func (w *sites) enforced(domain int, at int64) (sum float64) {
	for _, a := range w.proxies {
		if b := &a.buckets[domain]; at < b.until {
			sum += b.rate
		}
	}
	return sum
}

func (w *sites) poll(a *sessionProxy) {
	q := &pollRequest{Holder: a.name}
	if !a.legacy {
		q.Session = new(a.session)
	}
	for i := range a.buckets {
		b := &a.buckets[i]
		if b.flooded {
			b.refused += 2000
		}
		if a.session == 0 || b.steadyIn != a.session || b.refused > 0 {
			q.Buckets = append(q.Buckets, bucketUse{Budget: fmt.Sprint(i), Cost: 1, Got: b.got, use: use{Refused: b.refused}})
			b.refused = 0
		}
	}
	r, err := w.service.handlePoll(q)
	a.due = w.now + 250*ms
	if err != nil || w.rng.Float64() < w.lost {
		return // the proxy stays in its session, which is harder for the node than a full poll
	}
	if len(r.Buckets) > len(q.Buckets)+addedMax {
		w.t.Fatalf("%d quotas for %d buckets", len(r.Buckets), len(q.Buckets))
	}
	w.carried += len(q.Buckets) + len(r.Buckets)
	a.apply(w.now, r)
}

func (a *sessionProxy) apply(now int64, r pollResponse) {
	for _, x := range r.Buckets {
		var i int
		_, _ = fmt.Sscan(x.Budget, &i)
		b := &a.buckets[i]
		b.rate = x.Rate
		b.until = now + int64(x.TTL*1e9)
		b.got = r.Number
		b.shadow = x.Shadow
		b.steadyIn = 0
		if x.Steady {
			b.steadyIn = r.Session
		}
	}
	for i := range a.buckets {
		if b := &a.buckets[i]; r.Session != 0 && b.steadyIn == r.Session {
			b.until = max(b.until, now+int64(r.Renew*1e9))
		}
	}
	a.due = now + int64(r.Again*1e9)
	if a.session == 0 {
		a.session = r.Session
	} else if a.session != r.Session {
		a.session = 0
	}
}

func TestIdleClassesKeepTheirQuotasWithoutBeingPolledOrPlanned(t *testing.T) {
	w, legacy := newSites(t, 1, 40, 4), newSites(t, 1, 40, 4)
	for _, a := range legacy.proxies {
		a.legacy = true
	}
	legacy.run(4 * sec)
	w.run(4 * sec)
	w.carried = 0
	w.proxies[1].due += 900 * ms // a pause ends no session
	for range 20 {
		w.run(250 * ms)
		if got, want := w.enforced(7, w.now+500*ms), legacy.enforced(7, legacy.now); got != want || want == 0 {
			t.Fatalf("an idle domain has %.1f, and %.1f with full polls", got, want)
		}
	}
	if active := len(w.service.planner.active); w.carried != 0 || active != 0 {
		t.Errorf("the polls carried %d buckets, and %d pools are planned", w.carried, active)
	}
	w.proxies[0].buckets[7].flooded = true
	w.run(sec)
	if got, active := w.proxies[0].buckets[7].rate, len(w.service.planner.active); got < 990 || active != 1 {
		t.Errorf("the flooded proxy has %.0f of 1000, and %d pools are planned", got, active)
	}
	w.proxies[0].buckets[7].flooded = false
	w.run(13 * sec)
	if len(w.service.planner.active) != 0 {
		t.Error("the pool is still planned after the flood")
	}
}

func TestIdleClassesLeaveThePollsOfASlowProxy(t *testing.T) {
	w := newSites(t, 4, 3, 2)
	for range 6 {
		w.proxies[0].due = w.now + 1100*ms
		w.run(1125 * ms)
	}
	if active := len(w.service.planner.active); active != 0 || w.proxies[0].buckets[0].rate < 375 {
		t.Errorf("%d pools are planned, and the slow proxy has %+v", active, w.proxies[0].buckets[0])
	}
}

func TestChangesAtTheNodeReachIdleClasses(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *sites)
		within int64
		want   func(w *sites) bool
	}{
		"a lower share": {func(w *sites) { w.setShare(0, 100) }, sec, func(w *sites) bool { return w.limiters[0].Schedule().Delegated(w.now, nil) <= 100*allocator.Unit }},
		"lower shares of all classes": {func(w *sites) {
			for i := range w.limiters {
				w.setShare(i, 0)
			}
		}, sec, func(w *sites) bool { return w.limiters[29].Schedule().Delegated(w.now, nil) == 0 }},
		"demand at the node": {func(w *sites) { w.limiters[0].Report(0, 0, 5000) }, sec, func(w *sites) bool { return w.enforced(0, w.now) < 100 }},
		"a removed class":    {func(w *sites) { w.remove(0) }, 2 * sec, func(w *sites) bool { return w.enforced(0, w.now) == 0 && w.enforced(1, w.now) > 700 }},
		"a new proxy": {func(w *sites) { w.proxies = append(w.proxies, w.newProxy()) }, 1500 * ms, func(w *sites) bool {
			return w.proxies[len(w.proxies)-1].buckets[0].rate < 260 && w.enforced(0, w.now) > 740
		}},
		"all proxies die": {func(w *sites) { w.proxies = nil }, 3 * sec, func(w *sites) bool { return w.service.planner.idle(w.now) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSites(t, 2, 30, 2)
			w.run(4 * sec)
			if len(w.service.planner.active) != 0 || c.want(w) {
				t.Fatal("the pools are not steady before the change")
			}
			c.change(w)
			w.run(c.within)
			if !c.want(w) {
				t.Error("the change has had no effect")
			}
		})
	}
}

func TestAnIdleClassInShadowModeLeavesThePollsToo(t *testing.T) {
	w := newSites(t, 3, 1, 1)
	w.limiters[0] = enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Shadow: true}, sec)
	w.run(3 * sec)
	w.carried = 0
	w.run(3 * sec)
	if b := w.proxies[0].buckets[0]; w.carried != 0 || !b.shadow || b.until < w.now+sec {
		t.Errorf("the polls carried %d buckets, and the proxy has %+v", w.carried, b)
	}
}

func TestSteadyQuotasStayReservedUnderFaults(t *testing.T) {
	steady := 0
	for _, seed := range seeds(6) {
		t.Log("seed", seed)
		w := newSites(t, seed, 5, 3)
		for range 40 {
			domain, at := w.rng.IntN(5), w.rng.IntN(3)
			a := w.proxies[at]
			switch w.rng.IntN(12) {
			case 0:
				w.restart()
			case 1:
				w.remove(w.rng.IntN(6) - 1)
			case 2: // the old process stops polling, but may still use its quotas
				w.proxies, a.due = append(slices.Clone(w.proxies), a), math.MaxInt64
				w.proxies[at] = w.newProxy()
			case 3: // a reload, perhaps with the script of another release
				a.session, a.legacy = 0, w.rng.IntN(4) == 0
			case 4:
				a.due = w.now + w.rng.Int64N(3*sec)
			case 5, 6:
				a.buckets[domain].refused = 5000
			case 7:
				w.limiters[domain].Schedule().Pin(w.now)
			default:
				w.setShare(domain, allocator.Rate(w.rng.IntN(5)*250))
			}
			w.lost = float64(w.rng.IntN(2)) / 4
			w.run(w.rng.Int64N(4 * sec))
			steady += len(w.service.planner.pools) - len(w.service.planner.active)
		}
	}
	if steady < 50 {
		t.Errorf("only %d faults met a steady pool", steady)
	}
}
