package enforce_test

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/tenant"
)

// sender is a client of a fair class, in virtual time.
type sender struct {
	name   string
	rate   float64 // requests a second, at random times
	cost   int64   // 0 means 1
	class  int
	client uint64
	flow   func(n int) tenant.Flow // returns the flow of the sender's nth request
	polite bool                    // the sender waits for the Retry-After, rounded up to whole seconds
	active func(now int64) bool
	decide func(now int64, r enforce.Request) bool // nil means DecideRequest

	next         int64
	sent, served int
	got          float64 // units admitted per second in the last run
}

func requestOf(name string, cost int64) enforce.Request {
	h := fnv.New64a()
	h.Write([]byte(name))
	return enforce.Request{Cost: cost, Tenant: h.Sum64(), Name: name}
}

func fixedFlow(key uint64, p enforce.Priority) func(int) tenant.Flow {
	return func(int) tenant.Flow { return enforce.FlowOf(key, p) }
}

// harness runs simulated senders against one limiter.
type harness struct {
	*testing.T
	l   *enforce.Limiter
	rng *rand.Rand
	now int64
}

func fairClass(cfg tenant.FairConfig) enforce.LimiterConfig {
	if cfg.Keys == 0 {
		cfg.Keys = 1000
	}
	return enforce.LimiterConfig{Classes: 1, Fair: []*tenant.FairConfig{&cfg}}
}

func newHarness(t *testing.T, cfg enforce.LimiterConfig, steps []bucket.Step) *harness {
	return &harness{T: t, l: limiter(cfg, steps), rng: rand.New(rand.NewPCG(1, 2))}
}

// hundred returns a harness with a fair class of 100/s.
func hundred(t *testing.T, cfg tenant.FairConfig) *harness {
	return newHarness(t, fairClass(cfg), perSecond(100))
}

// measure runs a warm-up of a tenth of the duration, and then the measured run.
func (g *harness) measure(seconds int64, senders ...*sender) {
	g.run(seconds/10, senders...)
	g.run(seconds, senders...)
}

func (g *harness) run(seconds int64, senders ...*sender) {
	end := g.now + seconds*int64(time.Second)
	for _, s := range senders {
		s.sent = 0
		s.served = 0
		s.next = max(s.next, g.now)
	}
	for {
		s := senders[0]
		for _, o := range senders {
			if o.next < s.next {
				s = o
			}
		}
		if g.now = min(s.next, end); g.now == end {
			break
		}
		s.next += int64(g.rng.ExpFloat64() / s.rate * 1e9)
		if s.active == nil || s.active(g.now) {
			g.send(s)
		}
	}
	for _, s := range senders {
		s.got = float64(int64(s.served)*max(s.cost, 1)) / float64(seconds)
	}
}

func (g *harness) send(s *sender) {
	r := requestOf(s.name, max(s.cost, 1))
	r.Class, r.Client = s.class, s.client
	s.sent++
	if s.flow != nil {
		r.Flow = s.flow(s.sent)
	}
	if s.decide != nil && s.decide(g.now, r) || s.decide == nil && g.l.DecideRequest(g.now, &r, nil).OK {
		s.served++
	} else if s.polite {
		s.next = g.now + int64(max(1, math.Ceil(ticket(g.l, r).StaggeredRetryAfter(g.now).Seconds()))*1e9)
	}
}

func (g *harness) between(what string, got, minimum, maximum float64) {
	g.Helper()
	g.Logf("%s: %.3f", what, got)
	if !(got >= minimum && got <= maximum) {
		g.Errorf("%s: %.3f, want %.3f to %.3f", what, got, minimum, maximum)
	}
}

// gets requires that each sender was served at the given rate, with a tolerance of percent.
func (g *harness) gets(rate, percent float64, senders ...*sender) {
	g.Helper()
	for _, s := range senders {
		g.between(s.name, s.got, rate*(1-percent/100), rate*(1+percent/100))
	}
}

// passes requires that at least the given fraction of each sender's requests was admitted.
func (g *harness) passes(part float64, senders ...*sender) {
	g.Helper()
	for _, s := range senders {
		g.between("part admitted of "+s.name, float64(s.served)/float64(s.sent), part, 1)
	}
}

func total(senders ...*sender) (sum float64) {
	for _, s := range senders {
		sum += s.got
	}
	return sum
}

// moderateTenants returns four tenants that each send 40 requests per second.
func moderateTenants() []*sender {
	return []*sender{{name: "a", rate: 40}, {name: "b", rate: 40}, {name: "c", rate: 40}, {name: "d", rate: 40}}
}

// twoBudgets returns a decide function that charges an estimate to each limiter, and then corrects
// it to the actual cost.
func twoBudgets(a, b *enforce.Limiter, estimate [2]int64, truth func() []int64) func(int64, enforce.Request) bool {
	charges := make([]enforce.Ticket, 2)
	return func(now int64, r enforce.Request) bool {
		for i, l := range []*enforce.Limiter{a, b} {
			r.Cost = estimate[i]
			charges[i] = enforce.Ticket{Limiter: l, Request: r}
		}
		ok := enforce.DecideAll(now, charges)
		if ok {
			enforce.AdjustAll(now, charges, truth())
		}
		return ok
	}
}
