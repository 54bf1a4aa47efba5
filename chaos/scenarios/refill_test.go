package scenarios

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	typicalCost = 2000
	refillFile  = `cluster: {name: gateway}
node: {name: n00}
nodes: [{name: n00}, {name: n01}, {name: n02}]
gossip: {seeds: ["127.0.0.1:1"]}
budgets: [{name: tokens, limit: %d tokens/min, typical_cost: %d%s}]
`
)

// refillCase has a batch of 16 workers at one node, and one small call a second at each other node.
type refillCase struct {
	limit, small int64
	takes        time.Duration // the mean duration of a call
	tenants      string
}

// refillWorld admits calls with an estimate of typicalCost, and corrects it when they end.
type refillWorld struct {
	*engine.World
	refillCase
	rand               *rand.Rand
	used, smallRefused int64
}

func newRefillWorld(t *testing.T, c refillCase) *refillWorld {
	cfg, err := config.Parse("subak.yaml", fmt.Appendf(nil, refillFile, c.limit, typicalCost, c.tenants))
	if err != nil {
		t.Fatal(err)
	}
	setup := engine.DefaultSetup(1+*jointSeed, 1, engine.Matrix(3, func(int, int) int64 { return int64(time.Millisecond) }))
	setup.Classes, setup.RequestInterval = 1, time.Hour
	setup.Amend = func(d *epoch.Document) { d.Budgets = cfg.Document().Budgets }
	w := &refillWorld{World: engine.New(setup), refillCase: c, rand: rand.New(rand.NewPCG(*jointSeed, 1))}
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = cfg.Sizes() }
	}
	w.Start()
	w.Run(time.Duration(setup.LeaseWait()) + 20*time.Second)
	return w
}

func (w *refillWorld) afterAbout(d time.Duration, do func()) {
	w.At(w.Now+int64(d)*3/4+w.rand.Int64N(int64(d)/2), engine.Custom, do)
}

func (w *refillWorld) call(node int, tokens int64) bool {
	h := w.Hosts[node]
	bill := cost.Bill{
		Tickets: []enforce.Ticket{{Limiter: h.Budget("tokens").Limiter, Request: enforce.Request{Tenant: uint64(1+node) << 50, Name: fmt.Sprint(node)}}},
		Tariffs: []*cost.Tariff{cost.NewTariff(cost.Rule{Cost: typicalCost, Measure: cost.Bytes, Max: typicalCost})},
	}
	if !bill.Admit(h.Reading(), 0) {
		return false
	}
	w.used += tokens
	w.afterAbout(w.takes, func() {
		bill.Meters[0].Count(int(tokens))
		bill.Meters[0].End(h.Reading(), cost.Ending{Sent: true, Whole: true})
	})
	return true
}

func (w *refillWorld) work() {
	w.call(0, typicalCost)
	w.afterAbout(500*time.Millisecond, w.work)
}

func (w *refillWorld) trickle(node int) {
	if !w.call(node, w.small) {
		w.smallRefused++
	}
	w.afterAbout(time.Second, func() { w.trickle(node) })
}

func TestNodesWithSmallCallsLeaveTheRestOfTheLimitToABatch(t *testing.T) {
	var all []refillCase
	for _, limit := range []int64{600_000, 200_000, 1_500_000} {
		for _, takes := range []time.Duration{500 * time.Millisecond, 50 * time.Millisecond, 3 * time.Second} {
			all = append(all, refillCase{limit, 100, takes, ", tenants: {fair: true}"}, refillCase{limit, 700, takes, ""})
		}
	}
	for _, c := range cases(all...) {
		t.Run(fmt.Sprint(c.limit, c.small, c.takes), func(t *testing.T) {
			w := newRefillWorld(t, c)
			for range 16 {
				w.work()
			}
			w.trickle(1)
			w.trickle(2)
			w.Run(20 * time.Second)
			w.used = 0
			w.Run(2 * time.Minute)
			t.Logf("%.1f %% of the limit; %d small calls refused", 50*float64(w.used)/float64(c.limit), w.smallRefused)
			const buckets = 3 * bucket.DeepRequests * typicalCost
			if err := w.Err(); err != nil || w.used < 2*c.limit*95/100 || w.used > 2*c.limit+buckets || w.smallRefused > 0 {
				t.Errorf("want at least 95 %%, at most the bound, and no refusal; error: %v", err)
			}
		})
	}
}

// Without the measured traffic, the status would show a peer's demand for refills as admissions.
func TestAPeersTrafficStaysKnownWhileAChangeSpreads(t *testing.T) {
	t.Parallel()
	w := newRefillWorld(t, refillCase{limit: 60_000, takes: time.Second})
	w.call(1, typicalCost)
	w.Run(3 * time.Second)
	h := w.Hosts[0]
	peer := h.Core.Epoch().Roster[1].ID
	before, _ := h.Core.PeerTraffic(peer, h.Budget("tokens"), 0)

	d := h.Core.Document().Clone()
	d.Budgets = append(d.Clone().Budgets, d.Budgets...)
	d.Budgets[0].Name = "added"
	if _, err := h.Core.Apply(h.Reading(), uint64(w.Now/1e6)+1, core.Change{Document: d}); err != nil {
		t.Fatal(err)
	}
	if got, ok := h.Core.PeerTraffic(peer, h.Budget("tokens"), 0); !ok || got != before || got.Admitted == 0 {
		t.Errorf("the peer's traffic is %+v (known: %t), and was %+v", got, ok, before)
	}
	if got, ok := h.Core.PeerTraffic(peer, h.Budget("added"), 0); ok {
		t.Errorf("the peer has the traffic %+v in a budget that it does not know yet", got)
	}
}
