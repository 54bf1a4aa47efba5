package engine

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

// lending returns a world of three nodes in which the second has borrowed capacity from the other
// two.
func lending(t *testing.T) *World {
	t.Helper()
	w := New(DefaultSetup(9, 9000, Matrix(3, func(int, int) int64 { return 50_000 })))
	w.Start()
	w.Hosts[1].Load[0][1] = 20_000_000
	w.Run(7 * time.Second)
	if got := w.Hosts[1].Share("b0"); got < 8000*allocator.Unit || w.Err() != nil {
		t.Fatalf("the busy node enforces %d: %v", got, w.Err())
	}
	return w
}

func TestLendersGetTheirBasesBackFromANodeThatIsGone(t *testing.T) {
	for name, fail := range map[string]func(*World){
		"killed":  func(w *World) { w.Hosts[1].Kill() },
		"stalled": func(w *World) { w.Hosts[1].Stalled++ },
		"cut off": func(w *World) { w.Net.Cut = func(from, to int) bool { return from == 1 || to == 1 } },
	} {
		w := lending(t)
		fail(w)
		w.Run(5 * time.Second)
		w.CheckAdmissions()
		if got := w.Hosts[0].Share("b0"); got != 3000*allocator.Unit || w.Err() != nil {
			t.Errorf("%s: a lender enforces %d: %v", name, got, w.Err())
		}
	}
}

func TestEachCheckFindsItsViolation(t *testing.T) {
	for check, sabotage := range map[string]func(w *World){
		"budget": func(w *World) { w.Budgets[0].Limit-- },
		"shares": func(w *World) { w.Budgets[0].shares[1]--; w.Hosts[1].CheckExpiry() },
		"agreement": func(w *World) {
			t := w.Hosts[1].Budget("b0").Target
			t[0]++
			t[1]--
			w.Hosts[1].Check()
		},
		"starved": func(w *World) {
			for _, h := range w.Hosts {
				h.floor[0] = windowMin{since: w.Now, cur: 9000 * allocator.Unit, prev: 9000 * allocator.Unit, full: true}
			}
			h := w.Hosts[0] // lends its base share to the loaded node
			b := h.Budget("b0")
			b.Total[0], b.View.Ceilings[0] = 9000*allocator.Unit, 9000*allocator.Unit
			w.checkStarvation(h, 0)
		},
		"exact": func(w *World) { w.Hosts[1].Budget("b0").Total[0]++; w.Hosts[1].Check() },
	} {
		w := lending(t)
		sabotage(w)
		w.Run(time.Second)
		if w.Violation == nil || w.Violation.Checker != check {
			t.Errorf("%s: got %v", check, w.Err())
		}
	}
}

func TestTheLongestRoundTripBetweenCitiesIs282Milliseconds(t *testing.T) {
	m := CityDelays(22)
	if got := LongestRoundTrip(m).Round(time.Millisecond); got != 282*time.Millisecond {
		t.Errorf("longest round trip %s, want 282ms", got)
	}
}
