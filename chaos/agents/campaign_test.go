//go:build agents

package agents

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
)

var (
	firstSeed = flag.Uint64("from", 2000, "the first seed of the generated plans")
	seedCount = flag.Int("seeds", 49, "the number of generated plans, before interruptedFactor")
)

// interruptedFactor is how many times as many plans that family gets. An interrupted call does not show whether it
// missed the cache, and a single miss can be a third of a plan's bill. The mean of a few plans would judge their luck.
const interruptedFactor = 4

// ratio sums a figure over the plans, and keeps the lowest and the highest of them.
type ratio struct {
	part, whole, low, high float64
	plans                  int
}

func (r *ratio) add(part, whole float64) {
	if whole == 0 {
		return
	}
	if r.plans == 0 {
		r.low = part / whole
	}
	r.low, r.high = min(r.low, part/whole), max(r.high, part/whole)
	r.part, r.whole, r.plans = r.part+part, r.whole+whole, r.plans+1
}

// judge checks the sum over all plans.
func (r *ratio) judge(t *testing.T, what string, least, most float64) {
	if r.plans == 0 {
		return
	}
	mean := r.part / r.whole
	t.Logf("%s: %.1f %% of %.0f in %d plans, from %.1f to %.1f %%", what, 100*mean, r.whole, r.plans, 100*r.low, 100*r.high)
	if mean < least || mean > most {
		t.Errorf("%s: want %.0f to %.0f %%", what, 100*least, 100*most)
	}
}

type figures struct {
	turns, turnsBesideOneNode, turnsAfterExpiry, turnsBesideFlood ratio
	longCalls, used, refused, refusedAfterExpiry, bill            ratio
	turnsOnIdleModel, refusedQuestions                            ratio
	interruptedBills                                              map[string]*ratio // by provider
}

func turnsOf(r *result) float64 { return float64(r.teams["agents"].served) }

func (f *figures) add(t *testing.T, p *plan, kind family) {
	got := p.run(t, viaGateway)
	if kind == interrupted {
		f.addInterrupted(t, p, &got)
		return
	}
	overloads, via := kind == flood || kind == overloaded || kind == questions, directly
	if overloads {
		via = viaFairQueue
	}
	reference := p.run(t, via)
	t.Logf("%v: %.0f %% used (reference %.0f), the provider refused %d of %d (reference %d)",
		p, 100*got.used, 100*reference.used, got.provider.Refused, got.provider.Refused+got.provider.Served, reference.provider.Refused)
	billed := 0.0
	for _, team := range p.teams {
		t.Logf("  %s: %v; reference: %v", team.name, got.teams[team.name], reference.teams[team.name])
		billed += got.teams[team.name].billed
	}
	t.Logf("  $%.2f billed for $%.2f", billed, got.invoice())
	f.bill.add(billed, got.invoice())
	refused := &f.refused
	switch kind {
	case sessions:
		f.turns.add(turnsOf(&got), turnsOf(&reference))
		if p.nodes > 1 {
			alone := *p
			alone.nodes, alone.events = 1, nil
			one := alone.run(t, viaGateway)
			f.turnsBesideOneNode.add(turnsOf(&got), turnsOf(&one))
		}
	case expiry:
		refused = &f.refusedAfterExpiry
		f.turnsAfterExpiry.add(turnsOf(&got), turnsOf(&reference))
	case flood:
		long := got.teams["long"]
		f.longCalls.add(float64(long.served), float64(long.served+long.failed))
		if got.teams["agents"] != nil {
			f.turnsBesideFlood.add(turnsOf(&got), turnsOf(&reference))
		}
	case questions:
		refused = &f.refusedQuestions
	case idleModel:
		f.turnsOnIdleModel.add(turnsOf(&got), turnsOf(&reference))
		return // only refusals can show the gateway the small model's limit
	case overloaded, interrupted:
	}
	if overloads && reference.used > 0.95 {
		f.used.add(got.used, 1)
		if got.used < 0.5 { // the mean of all plans would hide a cluster that has stopped serving
			t.Error("want at least half of the account used")
		}
	}
	refused.add(float64(got.provider.Refused), float64(got.provider.Refused+got.provider.Served))
}

func (f *figures) addInterrupted(t *testing.T, p *plan, got *result) {
	t.Logf("%v, one miss in %d", p, p.missEvery)
	for _, name := range []string{"agents", "readers"} {
		team := got.teams[name]
		t.Logf("  %s: %v; $%.3f billed for interrupted calls of $%.3f", name, team, team.interruptedBill(), team.interruptedCost)
		f.interruptedBills[p.provider()].add(team.interruptedBill(), team.interruptedCost)
	}
}

func TestGeneratedSessionsAreServedAsWithoutAGateway(t *testing.T) {
	f := figures{interruptedBills: map[string]*ratio{"Anthropic": {}, "Gemini": {}, "OpenAI": {}}}
	for i := range *seedCount * interruptedFactor {
		p, kind := generate(*firstSeed + uint64(i))
		if i < *seedCount || kind == interrupted {
			t.Run(fmt.Sprintf("%v/%d", kind, p.seed), func(t *testing.T) { f.add(t, p, kind) })
		}
	}
	f.turns.judge(t, "turns, beside direct calls", 0.95, 2)
	f.turnsBesideOneNode.judge(t, "turns on several nodes, beside one", 0.95, 2)
	f.turnsAfterExpiry.judge(t, "turns with a loss of all caches, beside direct calls", 0.9, 2)
	f.turnsBesideFlood.judge(t, "turns during a flood, beside a fair queue", 0.9, 2)
	f.longCalls.judge(t, "long calls served during a flood", 0.99, 1)
	f.used.judge(t, "use of an overloaded account", 0.9, 2)
	f.refused.judge(t, "calls that the provider refused", 0, 0.01)
	f.refusedAfterExpiry.judge(t, "the same with a loss of all caches", 0, 0.01)
	f.bill.judge(t, "the bill, beside the provider's", 0.85, 1.15)
	f.turnsOnIdleModel.judge(t, "turns on an idle model while another is full, beside direct calls", 0.95, 2)
	f.refusedQuestions.judge(t, "questions about documents that the provider refused", 0, 0.01)
	for _, name := range slices.Sorted(maps.Keys(f.interruptedBills)) {
		f.interruptedBills[name].judge(t, "the bill of interrupted calls at "+name, 0.85, 1.15)
	}
}
