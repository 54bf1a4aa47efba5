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

// newSet returns origins that have each had so many requests throttled.
func newSet(life uint64, origins, throttled int) *adaptiveBudgets {
	s := &adaptiveBudgets{node: &local.Node{CountDrop: func(string) {}}}
	for id := range origins {
		o := &origin{id: uint32(id), observer: adapt.NewObserver(false)}
		o.follower = adapt.NewFollower(0, life, o.observer)
		for range throttled {
			o.observer.Begin()
			o.observer.End(adapt.Outcome{Verdict: adapt.Throttled})
		}
		o.follower.Tick(int64(3*time.Second), settings)
		s.origins = append(s.origins, o)
	}
	return s
}

func rowWith(part []byte) *ledger.Row {
	return &ledger.Row{Tagged: ledger.Tagged(nil).With(ledger.TagAdapt, part)}
}

func TestManyBudgetsTakeTurnsInRowsOfABoundedSize(t *testing.T) {
	from, to := newSet(1, 100, 200), newSet(2, 100, 0)
	if part := to.appendPart(0, nil); len(part) > 0 {
		t.Errorf("idle budgets take %d bytes", len(part))
	}
	for range 20 {
		part := from.appendPart(0, nil)
		if to.Merged(0, rowWith(part)); len(part) > 2*partMax {
			t.Fatalf("a part of %d bytes", len(part))
		}
	}
	if at := slices.IndexFunc(to.origins, func(o *origin) bool { return o.follower.State(0, settings).Factor == adapt.One }); at >= 0 {
		t.Errorf("budget %d was never reported", at)
	}
}

func FuzzNoPartTakesAFactorOutOfItsRange(f *testing.F) {
	part := newSet(1, 2, 200).appendPart(0, nil)
	f.Add(part)
	f.Add(part[:len(part)-1])
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, part []byte) {
		s := newSet(2, 2, 0)
		s.Merged(0, rowWith(part))
		for _, o := range s.origins {
			if state := o.follower.Tick(int64(time.Hour), settings); state.Factor < adapt.DefaultMin && state.Why != adapt.Paused || state.Factor > adapt.One {
				t.Errorf("%+v", state)
			}
		}
	})
}
