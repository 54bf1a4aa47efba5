package scenarios

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/delegation"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// envoys models the Envoy proxies of one host, which enforce their assigned quotas by themselves.
// They outlive the host's process and never receive a revocation. The test tracks their quotas
// independently of the limiters' records.
type envoys struct {
	h        *host
	rng      *rand.Rand
	promised map[promise][]delegation.Quota
	next     int64
	granted  int // number of quota increases
	greedy   bool
}

type promise struct {
	budget      string
	class       int
	incarnation int
}

const envoyHold = int64(2270 * time.Millisecond)

// assign renews and changes quotas at random, within the rates that the limiters allow.
func (e *envoys) assign() {
	if !e.h.Up || e.h.Stalled > 0 || e.h.w.Now < e.next {
		return
	}
	now := e.h.Reading()
	e.next = e.h.w.Now + int64(50*time.Millisecond) + e.rng.Int64N(int64(300*time.Millisecond))
	for _, b := range e.h.Core.Budgets() {
		for k := range b.Classes() {
			p := promise{b.Name, k, e.h.incarnation}
			// Round the expiry to a multiple of 50 ms, so that quota profiles stay short.
			until := (now + envoyHold/(1+e.rng.Int64N(2))) / 50e6 * 50e6
			want := b.Limiter.Schedule().Delegable(now, k, "test", until)
			if !e.greedy && e.rng.IntN(3) == 0 {
				want = want * allocator.Rate(e.rng.IntN(5)) / 4
			}
			had := e.promised[p]
			for len(had) > 0 && had[0].Until <= now {
				had = had[1:]
			}
			fresh := added(had, delegation.Quota{Until: until, Rate: want})
			if b.Limiter.Schedule().Delegate(now, k, "test", fresh) {
				if len(had) == 0 && want > 0 || len(had) > 0 && want > had[0].Rate {
					e.granted++
				}
				e.promised[p] = fresh
			}
		}
	}
}

func added(had []delegation.Quota, h delegation.Quota) (out []delegation.Quota) {
	for _, x := range had {
		if x.Rate > h.Rate && x.Until < h.Until {
			out = append(out, x)
		} else if x.Rate > h.Rate {
			return had
		}
	}
	if h.Rate == 0 {
		return out
	}
	return append(out, h)
}

// spending returns the maximum rate of a budget that the current quotas allow.
func (e *envoys) spending(budget string) (sum allocator.Rate) {
	now := e.h.Reading()
	for p, holds := range e.promised {
		if p.budget != budget {
			continue
		}
		for _, h := range holds {
			if now < h.Until {
				sum += h.Rate
				break
			}
		}
	}
	return sum
}

// population adds Envoys to every host. After every event it checks that their quotas and the
// nodes' own shares together stay within every budget.
type population struct {
	w    *world
	all  []*envoys
	peak float64 // the highest sum of quotas, relative to the first budget's limit
}

func populate(w *world, seed uint64) *population {
	p := &population{w: w}
	for i, h := range w.hosts {
		p.all = append(p.all, &envoys{h: h, rng: rand.New(rand.NewPCG(seed, uint64(i))), promised: map[promise][]delegation.Quota{}})
	}
	w.lenient = true // population checks the sum itself, including the Envoys
	w.alter = func(c *core.Config) {
		delegates(c)
		c.DelegatedBefore = time.Duration(envoyHold)
	}
	w.during = func() {
		for _, e := range p.all {
			e.assign()
		}
		p.check()
	}
	return p
}

func (p *population) check() {
	for _, name := range []string{"origin", "second"} {
		var own, theirs allocator.Rate
		for i, h := range p.w.hosts {
			theirs += p.all[i].spending(name)
			if !h.Up {
				continue
			}
			if b := h.Budget(name); b != nil {
				own += b.Limiter.Schedule().Share(h.Reading(), make([]allocator.Rate, 2))
			}
		}
		if limit := p.w.boundOf(name); own+theirs > limit {
			for i, h := range p.w.hosts {
				s := h.Core.Ledger().Steps(h.Reading(), 0, nil)
				p.w.t.Logf("%s up %v own %d carved %d promised %d steps %v epoch %v active %v", h.Name, h.Up, h.share(),
					h.Core.Budgets()[0].Limiter.Schedule().Delegated(h.Reading(), nil), p.all[i].spending(name), s, h.Core.Epoch().ID, h.Core.Active())
			}
			p.w.t.Fatalf("at %v: nodes %d and Envoys %d of %s exceed %d", time.Duration(p.w.Now), own, theirs, name, limit)
		}
		if name == "origin" {
			p.peak = max(p.peak, float64(theirs)/float64(p.w.limit))
		}
	}
}

func (p *population) shorts() (n int64) {
	for _, h := range p.w.hosts {
		if h.Up {
			for _, b := range h.Core.Budgets() {
				n += b.Limiter.Schedule().Short()
			}
		}
	}
	return n
}

// delegates configures a node as one with a quota service.
func delegates(c *core.Config) { c.SizesByRate = true }

func twoBudgets() *epoch.Document {
	d := testDocument(10_000, 55, 40, 45, 80)
	b := testDocument(3000, 55, 40, 45, 80).Budgets[0]
	b.Name = "second"
	d.Budgets = append(d.Budgets, b)
	return d
}

func (w *world) flip() {
	for _, h := range w.hosts {
		for k := range h.load {
			if w.rng.IntN(2) == 0 {
				h.load[k] = w.rng.Float64() * 9000 * float64(w.rng.IntN(2))
			}
		}
	}
}

func TestEnvoysAndNodesTogetherKeepTheBudgetWhileDemandMoves(t *testing.T) {
	t.Parallel()
	for seed := range seeds(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, 400+seed, twoBudgets)
			p := populate(w, seed)
			w.delay = 40 * time.Millisecond
			w.jitter = 30 * time.Millisecond
			w.loss = 0.05 * float64(seed%2)
			w.start()
			for range 9 {
				w.flip()
				w.run(1500 * time.Millisecond)
			}
			if p.shorts() > 0 {
				t.Errorf("%d schedules below what was carved", p.shorts())
			}
			t.Logf("Envoys held up to %.3f of the budget", p.peak)
			if p.peak < 0.7 {
				t.Errorf("Envoys never held more than %.3f of the budget: the test does not bite", p.peak)
			}
		})
	}
}

func TestEnvoysAndNodesTogetherKeepTheBudgetUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range seeds(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, 420+seed, twoBudgets)
			p := populate(w, 10+seed)
			w.delay = 20 * time.Millisecond
			w.jitter = 60 * time.Millisecond
			w.loss = 0.1 * float64(seed%3) / 2
			w.start()
			for range 10 {
				w.flip()
				h := w.hosts[w.rng.IntN(len(w.hosts))]
				switch w.rng.IntN(6) {
				case 0:
					h.cut = !h.cut
				case 1:
					if h.Up {
						h.Kill()
						w.run(time.Duration(w.rng.IntN(1500)) * time.Millisecond)
						h.Start(false)
					}
				case 2:
					if h.Up {
						h.Core.Freeze(h.Reading(), h.WallMillis(), !h.Core.Frozen())
					}
				case 3:
					h.Stalled = 1
					w.run(time.Duration(w.rng.IntN(4000)) * time.Millisecond)
					h.Stalled = 0
				}
				w.run(1500 * time.Millisecond)
			}
			if p.shorts() > 0 {
				t.Errorf("%d schedules below what was carved", p.shorts())
			}
			t.Logf("Envoys held up to %.3f of the budget", p.peak)
		})
	}
}

// A restarted node must wait until the quotas that its previous process gave to proxies have
// expired. On an idle node, no other event would then make it recompute its shares.
func TestAnIdleNodeUsesItsBaseWhenTheQuotasOfItsPreviousIncarnationExpire(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 430, func() *epoch.Document { return testDocument(10_000, 1) })
	w.alter = func(c *core.Config) { c.DelegatedBefore = time.Duration(envoyHold) }
	w.start()
	for _, h := range w.hosts {
		clear(h.load[:])
	}
	w.run(time.Duration(envoyHold) + 5*time.Second)
	for _, h := range w.hosts {
		if h.share() < h.base() {
			t.Errorf("%s enforces %d of its base %d", h.Name, h.share(), h.base())
		}
	}
}

func TestALoanThatEnvoysSpendIsGivenBackWhenTheyAreDone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 440, twoBudgets)
	w.alter = delegates
	p := populate(w, 1)
	for _, e := range p.all {
		e.greedy = true
	}
	w.delay = 40 * time.Millisecond
	w.start()
	busy, lender := w.hosts[0], w.hosts[3]
	busy.load[0] = 20_000
	w.run(6 * time.Second)
	if got := p.all[0].spending("origin"); got < 9000*allocator.Unit {
		t.Fatalf("Envoys of the busy node hold %d, hardly more than its base", got)
	}
	lender.load[0] = 20_000
	took := w.until(4*time.Second, "the lender has its base back", func() bool {
		return lender.share()+p.all[3].spending("origin") >= lender.base()*99/100
	})
	t.Logf("recalled in %v", took)
	if p.shorts() > 0 {
		t.Errorf("%d schedules below what was carved", p.shorts())
	}
}

func TestTheKillSwitchWaitsForEnvoysAndNoLonger(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 441, twoBudgets)
	w.alter = delegates
	p := populate(w, 1)
	for _, e := range p.all {
		e.greedy = true
	}
	w.start()
	busy := w.hosts[0]
	busy.load[0] = 20_000
	w.run(6 * time.Second)
	busy.Core.Freeze(busy.Reading(), busy.WallMillis(), true)
	took := w.until(time.Duration(envoyHold)+time.Second, "the node is back to its base", func() bool {
		return busy.share()+p.all[0].spending("origin") <= busy.base() && busy.Core.Ledger().Frozen()
	})
	t.Logf("frozen after %v", took)
	w.run(2 * time.Second)
	if got := busy.share() + p.all[0].spending("origin"); got < busy.base()*99/100 {
		t.Errorf("the frozen node and its Envoys have %d, want the base %d", got, busy.base())
	}
	if p.shorts() > 0 {
		t.Errorf("%d schedules below what was carved", p.shorts())
	}
}

func TestEnvoysAndNodesTogetherKeepTheBudgetOverChangesOfIt(t *testing.T) {
	t.Parallel()
	for seed := range seeds(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, 450+seed, twoBudgets)
			p := populate(w, 20+seed)
			w.delay, w.jitter = 20*time.Millisecond, 60*time.Millisecond
			w.start()
			for i := range 6 {
				w.flip()
				w.run(1500 * time.Millisecond)
				h := w.hosts[w.rng.IntN(len(w.hosts))]
				change := limited(4000+w.rng.Int64N(8000), 1+w.rng.Int64N(9), 1+w.rng.Int64N(9))
				if i%3 == 2 {
					change = func(d *epoch.Document) {
						if len(d.Budgets) == 2 {
							d.Budgets = d.Budgets[:1]
						} else {
							d.Budgets = append(d.Budgets, twoBudgets().Budgets[1])
						}
						limited(4000+w.rng.Int64N(8000), 6, 4)(d)
					}
				}
				plan := h.apply(core.Change{Document: h.edit(change)})
				took := w.until(6*time.Second, "the change is in force", w.everywhere(plan.Epoch))
				t.Logf("in force in %v", took)
			}
			if p.shorts() > 0 {
				t.Errorf("%d schedules below what was carved", p.shorts())
			}
			t.Logf("Envoys held up to %.3f of the budget", p.peak)
		})
	}
}

func TestANodeWithEnvoysLendsTheRestSteadily(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 461, twoBudgets)
	w.alter = delegates
	p := populate(w, 1)
	for _, e := range p.all {
		e.greedy = true
	}
	w.start()
	w.hosts[0].load[0], w.hosts[3].load[0] = 20_000, 1000
	w.run(10 * time.Second)
	busy := w.hosts[0].Core.Budgets()[0]
	for range 50 {
		w.run(100 * time.Millisecond)
		now := w.hosts[0].Reading()
		if got := busy.Limiter.Schedule().Delegable(now, 0, "test", now+envoyHold); got < 8500*allocator.Unit {
			t.Fatalf("the busy node can assign %d, want about 9000/s", got)
		}
	}
}
