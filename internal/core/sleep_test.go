package core

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

const scenarioStep = 20 * time.Millisecond

// scenario runs three cores through random traffic, faults and changes. Its seed determines the run.
type scenario struct {
	*testNetwork
	random     *rand.Rand
	neverSleep bool
	activities []activity
	attempts   []sharedbucket.Attempt
	// By node: until when it is paused, and until when it is cut off from its peers.
	pausedTo, cutOffTo [3]int64
	trace              []byte // what has happened in the current step
	lastEvent          string
}

type activity struct {
	until int64
	step  func()
}

// step advances the scenario, and returns everything that peers, clients and the disk could observe.
func (s *scenario) step() []byte {
	s.trace = s.trace[:0]
	s.now += int64(scenarioStep)
	if s.now > int64(8*time.Second) && s.random.IntN(60) == 0 {
		s.event(s.boxes[s.random.IntN(3)])
	}
	s.activities = slices.DeleteFunc(s.activities, func(a activity) bool { a.step(); return s.now >= a.until })
	s.attempts = slices.DeleteFunc(s.attempts, func(a sharedbucket.Attempt) bool {
		admitted, done := a.Try(s.now)
		s.note(admitted, done)
		return done
	})
	for i, b := range s.boxes {
		b.core.shares.Sampler.NeverSleep = s.neverSleep
		if s.now >= s.pausedTo[i] {
			s.note(b.core.Turn(s.now, uint64(s.now/1e6), b.received))
			b.received = false
		}
		for _, sent := range b.sent {
			s.trace = append(append(s.trace, byte(sent.to)), sent.packet...)
		}
		if b.saves > 0 {
			b.saves = 0
			text, _ := json.Marshal(b.stored)
			s.trace = append(s.trace, text...)
		}
		for _, budget := range b.core.Budgets() {
			for k := range budget.Classes() {
				q := budget.Limiter.Quota(s.now, k)
				for _, x := range [...]int64{budget.Limiter.Savings().Rate(s.now, k), q.Tokens, q.Cap} {
					s.trace = binary.AppendVarint(s.trace, x)
				}
			}
		}
	}
	s.deliver()
	return s.trace
}

func (s *scenario) note(values ...any) { s.trace = fmt.Append(s.trace, values...) }

func (s *scenario) after(longest time.Duration) int64 { return s.now + s.random.Int64N(int64(longest)) }

// later calls f once, after a random time.
func (s *scenario) later(longest time.Duration, f func()) {
	at := s.after(longest)
	s.activities = append(s.activities, activity{at, func() {
		if s.now >= at {
			f()
		}
	}})
}

func (s *scenario) event(b *testNode) {
	kind, index, wall := s.random.IntN(48), s.random.IntN(1000), uint64(s.now/1e6)
	budget := func() *Budget { return b.core.Budgets()[index%len(b.core.Budgets())] }
	s.lastEvent, b.received = fmt.Sprintf("event %d for %s at %s", kind, budget().Name, b.name()), true
	switch kind {
	case 0, 1, 2, 3: // a flood
		class, requests := s.random.IntN(budget().Classes()), 1+s.random.IntN(6)
		s.activities = append(s.activities, activity{s.after(8 * time.Second), func() {
			for i := range requests {
				s.note(budget().Limiter.DecideRequest(s.now, &enforce.Request{Class: class, Cost: 1, Tenant: uint64(1 + i%2), Name: fmt.Sprint(i % 2)}, nil))
			}
		}})
	case 4, 5, 6, 7: // a page, whose requests may wait for the tokens of peers
		for range 1 + s.random.IntN(100) {
			s.attempts = append(s.attempts, budget().Limiter.Savings().Arrive(s.now, sharedbucket.Arrival{Cost: 1, Wait: time.Second}))
		}
	case 8:
		s.cutOffTo[b.index] = s.after(14 * time.Second)
	case 9: // the control loop stalls, and the watchdog steps in
		s.pausedTo[b.index] = s.after(4 * time.Second)
		for _, budget := range b.core.Budgets() {
			budget.Plane.TakeOver(s.now, func() bool { return true })
		}
	case 10:
		b.restart()
	case 11, 12:
		plan, err := b.core.Apply(s.now, wall, Change{Document: s.edit(b.core.Document().Clone(), index), Revert: true})
		s.note(plan.Epoch, err)
	case 13:
		s.note(b.core.SetFile(s.now, epoch.File{Sizes: epoch.Sizes{budget().Name: {Largest: 2 + int64(index%3)}}}))
	case 14:
		b.core.Freeze(s.now, wall, true)
		s.later(3*time.Second, func() { b.core.Freeze(s.now, uint64(s.now/1e6), false) })
	case 15:
		b.core.StandAside(s.now, true)
		s.later(3*time.Second, func() { b.core.StandAside(s.now, false) })
	case 16:
		b.full = true
		s.later(3*time.Second, func() { b.full = false })
	case 17:
		s.note(budget().Limiter.Schedule().Delegable(s.now, 0, "proxy", s.now+int64(time.Second)))
	case 18:
		budget().Shed(60 * allocator.Unit)
		s.later(3*time.Second, func() { budget().Shed(0) })
	case 21: // a graceful restart
		b.core.Leave(s.now, wall)
		s.later(3*time.Second, b.restart)
	case 19, 20:
		e, err := b.core.Explain(s.now, budget(), 0, 0)
		s.note(e, err)
	}
}

// edit makes one change to a configuration.
func (s *scenario) edit(d *epoch.Document, index int) *epoch.Document {
	index %= len(d.Budgets)
	b := &d.Budgets[index]
	switch s.random.IntN(6) {
	case 0:
		b.Spec.Budget += 30 * allocator.Unit
		b.Spec.Classes[0].Reservation += 30 * allocator.Unit
	case 1:
		d.Budgets = slices.Delete(d.Budgets, index, index+1)
	case 2:
		added := *b
		added.Name = fmt.Sprint("added-", s.now)
		d.Budgets = append(d.Budgets, added)
	case 3:
		b.TakeoverPPM = new(500_000 * s.random.Int64N(2))
	default:
		d.Auto = &epoch.Auto{MaxNodes: 5, JoinsPerSecond: 1, RemoveAfter: 10 * time.Second}
	}
	return d
}

// restart replaces the node's core by one that starts from the saved state.
func (b *testNode) restart() {
	stored, dir, cfg := b.stored, ledger.NewDirectory(), b.core.cfg
	rec, err := epoch.Decode(stored.Epoch, stored.Body, dir)
	if err == nil {
		cfg.Inc = b.core.Ledger().HighestOwn() + 1
		cfg.Bootstrap = false
		cfg.Stored = &stored
		b.core.Retire(b.p.now)
		b.core, err = New(cfg, b, dir, rec.Epoch, rec.Doc, b.p.now)
	}
	if err != nil {
		b.p.t.Fatal(err)
	}
}

func TestAFloodCausesNoWorkForAThousandIdleBudgets(t *testing.T) {
	allocations := func(budgets int) float64 {
		p, flooded := newTestNetwork(t, documentWith(3, budgets)), budgets/2
		run := func(d time.Duration) {
			for range d / scenarioStep {
				p.now += int64(scenarioStep)
				p.boxes[0].core.Budgets()[flooded].Limiter.Decide(p.now, 0, 60)
				for _, b := range p.boxes {
					b.core.Turn(p.now, uint64(p.now/1e6), b.received)
					b.received = false
				}
				p.deliver()
			}
		}
		run(5 * time.Second)
		for _, b := range p.boxes {
			if n := len(b.core.shares.Set.Awake()); n != 2 || b.core.Ledger().Quiet() {
				t.Fatalf("%s: %d of %d budgets are awake, want the first and the flooded one, which has loans", b.name(), n, budgets)
			}
			// Measuring, allocating or programming a sleeping budget now panics. A reading would find the
			// counts of the flood, and pass them to the missing allocator.
			for _, budget := range b.core.Budgets() {
				if budget.Asleep() {
					budget.Alloc = nil
					budget.Plane = nil
					budget.Limiter = p.boxes[0].core.Budgets()[flooded].Limiter
				}
			}
		}
		return testing.AllocsPerRun(1, func() { run(2 * time.Second) })
	}
	// Rows with many budgets are sent as deltas, so the counts are not quite equal.
	if few, many := allocations(3), allocations(1000); many > 2*few {
		t.Errorf("%v allocations with 1,000 budgets, and %v with 3", many, few)
	}
}
