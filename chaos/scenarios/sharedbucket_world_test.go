package scenarios

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	providerCalls, providerTokens = 500, 200_000 // the limits per minute

	jointFile = `cluster: {name: gateway}
node: {name: n00}
nodes: [{name: n00}, {name: n01}, {name: n02}]
gossip: {seeds: ["127.0.0.1:1"]}
listeners:
  - {name: gateway, listen: "127.0.0.1:0", backends: [{url: "http://127.0.0.1:1"}], trusted_peers: [127.0.0.0/8], tenant: {header: X-Team},
     budget: calls, charges: [{budget: tokens, class: default, measure: llm-tokens}]}
budgets:
  - {name: calls, limit: 500/min, tenants: {fair: true}}
`
	fairTokens  = "  - {name: tokens, limit: 200000 tokens/min, tenants: {fair: true}}\n"
	plainTokens = "  - {name: tokens, limit: 200000 tokens/min}\n"
)

// sharedBucketWorld simulates three regions, 120 ms apart, that share a provider account whose buckets
// hold one minute of its limits.
type sharedBucketWorld struct {
	*engine.World
	t    *testing.T
	rand *rand.Rand

	providerAt    int64
	calls, tokens float64 // the amounts missing from the provider's buckets
	overdrawn     int     // calls that the provider would have refused
	peak          float64 // the provider's largest token deficit at an overdrawn call, as a multiple of its bucket size
	teams         map[string]*team
	answers       func(h *engine.Host, bill *cost.Bill, first, tokens int64) (served bool) // replaces the default provider; may be nil
}

// team holds the class and the call statistics of one team.
type team struct {
	class          int
	served, failed int
	tokens         int64
	longest        time.Duration
}

func newSharedBucketWorld(t *testing.T, seed uint64, tokens string) *sharedBucketWorld {
	seed += *jointSeed
	cfg, err := config.Parse("subak.yaml", []byte(jointFile+tokens))
	if err != nil {
		t.Fatal(err)
	}
	setup := engine.DefaultSetup(seed, 1, engine.Matrix(3, func(int, int) int64 { return int64(60 * time.Millisecond) }))
	setup.Budgets = 2
	setup.Classes = 1
	setup.Limits = []int64{1, 1}
	setup.RequestInterval = time.Minute
	setup.Amend = func(d *epoch.Document) { d.Budgets = cfg.Document().Budgets }
	w := &sharedBucketWorld{World: engine.New(setup), t: t, rand: rand.New(rand.NewPCG(seed, 1)), teams: map[string]*team{}}
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = cfg.Sizes() }
	}
	w.Start()
	w.Run(time.Duration(setup.LeaseWait()) + time.Second)
	t.Cleanup(func() {
		if err := w.Err(); err != nil {
			t.Error(err)
		}
		if w.overdrawn > 0 {
			t.Errorf(`checker "provider" objects at a peak of %.0f ppm: seed %d: it would have refused %d calls`, 1e6*w.peak, seed, w.overdrawn)
		}
	})
	return w
}

func (w *sharedBucketWorld) after(d time.Duration, do func()) {
	w.At(w.Now+int64(d), engine.Custom, do)
}

func (w *sharedBucketWorld) team(name string) *team {
	if w.teams[name] == nil {
		w.teams[name] = &team{}
	}
	return w.teams[name]
}

// admit decides on a call as the proxy does, and charges an admitted call to the provider.
func (w *sharedBucketWorld) admit(node int, name string, tokens int64) bool {
	h := w.Hosts[node]
	if !h.Runs() {
		return false
	}
	one := enforce.Request{Cost: 1, Tenant: xxhash.Sum64String(name), Name: name}
	many, typical := one, min(tokens, 1000)
	many.Class = w.team(name).class
	bill := cost.Bill{
		Tickets: []enforce.Ticket{{Limiter: h.Budget("calls").Limiter, Request: one}, {Limiter: h.Budget("tokens").Limiter, Request: many}},
		Tariffs: []*cost.Tariff{nil, cost.NewTariff(cost.Rule{Cost: typical, Estimate: cost.ByBody, BytesPerUnit: 1, Max: tokens})},
	}
	if !bill.Admit(h.Reading(), tokens-typical) {
		return false
	}
	if w.answers != nil {
		return w.answers(h, &bill, typical, tokens)
	}
	minutes := time.Duration(w.Now - w.providerAt).Minutes()
	w.providerAt = w.Now
	w.calls = max(w.calls-minutes*providerCalls, 0) + 1
	w.tokens = max(w.tokens-minutes*providerTokens, 0) + float64(tokens)
	if drawn := max(w.calls/providerCalls, w.tokens/providerTokens); drawn > 1 {
		w.overdrawn, w.peak = w.overdrawn+1, max(w.peak, drawn)
	}
	return true
}

// call sends a call and retries it until it is admitted or the time patience has passed. It then
// calls done, which may be nil.
func (w *sharedBucketWorld) call(node int, name string, tokens int64, patience time.Duration, done func()) {
	began := w.Now
	var try func()
	try = func() {
		switch team, waited := w.team(name), time.Duration(w.Now-began); {
		case w.admit(node, name, tokens):
			team.served = team.served + 1
			team.tokens = team.tokens + tokens
			team.longest = max(team.longest, waited)
		case waited < patience:
			w.after(50*time.Millisecond, try)
			return
		default:
			team.failed++
		}
		if done != nil {
			done()
		}
	}
	try()
}

// trickle sends calls at random times, with a mean interval of gap.
func (w *sharedBucketWorld) trickle(node int, name string, tokens int64, gap time.Duration) {
	w.after(time.Duration(w.rand.ExpFloat64()*float64(gap)), func() {
		w.call(node, name, tokens/2+w.rand.Int64N(tokens), 2*time.Second, nil)
		w.trickle(node, name, tokens, gap)
	})
}

// flood sends calls continuously, each as soon as the previous one was admitted.
func (w *sharedBucketWorld) flood(node int, name string, tokens int64) {
	w.call(node, name, tokens, time.Hour, func() { w.after(time.Millisecond, func() { w.flood(node, name, tokens) }) })
}

// measure resets the teams' statistics, runs for the given minutes, and returns the percentage of
// the limit that was used.
func (w *sharedBucketWorld) measure(minutes int) float64 {
	for _, t := range w.teams {
		*t = team{class: t.class}
	}
	w.Run(time.Duration(minutes) * time.Minute)
	var sum int64
	for name, t := range w.teams {
		sum += t.tokens
		w.t.Logf("%s: %+v", name, *t)
	}
	used := 100 * float64(sum) / float64(minutes*providerTokens)
	w.t.Logf("%.1f %% of the limit", used)
	return used
}

func (w *sharedBucketWorld) requireServed(name string) {
	w.t.Helper()
	if t := w.team(name); t.served == 0 || t.failed > 0 || t.longest > time.Second {
		w.t.Errorf("team %s: %+v, want every call served within a second", name, *t)
	}
}
