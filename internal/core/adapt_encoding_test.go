package core

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/core/local"
)

var settings = adapt.Settings{Limit: 100 * adapt.One}

// newTestBudgets returns adaptive budgets whose origins have each throttled the given number of
// requests.
func newTestBudgets(incarnation uint64, origins, throttled int) *AdaptiveBudgets {
	s := &AdaptiveBudgets{node: &local.Node{CountDrop: func(string) {}}}
	for id := range origins {
		o := &adaptiveBudget{id: uint32(id), observer: adapt.NewObserver(false)}
		o.follower = adapt.NewFollower(0, incarnation, o.observer)
		for range throttled {
			o.observer.Begin()
			o.observer.End(adapt.Outcome{Verdict: adapt.Throttled})
		}
		o.follower.Tick(int64(3*time.Second), settings)
		s.budgets = append(s.budgets, o)
	}
	return s
}

func rowWith(part []byte) *ledger.Row {
	return &ledger.Row{Tagged: ledger.Tagged(nil).With(ledger.TagAdapt, part)}
}

func TestManyBudgetsTakeTurnsInRowsOfABoundedSize(t *testing.T) {
	from, to := newTestBudgets(1, 100, 200), newTestBudgets(2, 100, 0)
	if part := to.appendPart(0, nil); len(part) > 0 {
		t.Errorf("idle budgets take %d bytes", len(part))
	}
	for range 20 {
		part := from.appendPart(0, nil)
		to.merge(0, rowWith(part))
		if len(part) > 2*maxAdaptBytes {
			t.Fatalf("a part of %d bytes", len(part))
		}
	}
	if at := slices.IndexFunc(to.budgets, func(o *adaptiveBudget) bool { return o.follower.State(0, settings).Factor == adapt.One }); at >= 0 {
		t.Errorf("budget %d was never reported", at)
	}
}

func FuzzNoPartTakesAFactorOutOfItsRange(f *testing.F) {
	part := newTestBudgets(1, 2, 200).appendPart(0, nil)
	f.Add(part)
	f.Add(part[:len(part)-1])
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, part []byte) {
		s := newTestBudgets(2, 2, 0)
		s.merge(0, rowWith(part))
		for _, o := range s.budgets {
			if state := o.follower.Tick(int64(time.Hour), settings); state.Factor < adapt.DefaultMin && state.Reason != adapt.Paused || state.Factor > adapt.One {
				t.Errorf("%+v", state)
			}
		}
	})
}
