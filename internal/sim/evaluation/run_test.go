package evaluation

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/internal/sim/contention"
)

// cases are all scenarios over the 22 cities.
func cases(t testing.TB, cycles int) (all []Case) {
	t.Helper()
	top := cities(t)
	for _, name := range contention.Names() {
		all = append(all, Contended(builtinScenario(t, name), top, 100_000, cycles))
	}
	return all
}

func TestTheResultsDoNotDependOnTheNumberOfWorkers(t *testing.T) {
	ms, err := Find([]string{"paper", "protect50"})
	if err != nil {
		t.Fatal(err)
	}
	run := func(workers int) []Row {
		told := 0
		rows, err := Run(t.Context(), &Plan{Cases: cases(t, 60), Methods: ms, Lags: []int{0, 1}, Seeds: []uint64{1, 2, 3}, Workers: workers,
			Progress: func(done, all int) {
				if told++; done != told || all != 8*2*2*3 {
					t.Errorf("told %d of %d as number %d", done, all, told)
				}
			}})
		if err != nil {
			t.Fatal(err)
		}
		return rows
	}
	if diff := cmp.Diff(run(1), run(5), cmp.AllowUnexported(Total{})); diff != "" {
		t.Errorf("(-one worker +five):\n%s", diff)
	}
}

func TestRunReturnsTheErrorOfAFailingTrace(t *testing.T) {
	broken := errors.New("no such trace")
	all := cases(t, 10)
	all[3].Open = func(uint64) (Trace, error) { return nil, broken }
	_, err := Run(t.Context(), &Plan{Cases: all, Methods: Methods()[:1], Lags: []int{1}, Seeds: []uint64{1}, Workers: 2})
	if !errors.Is(err, broken) {
		t.Errorf("%v, want %v", err, broken)
	}
}

func TestACancelledRunReturnsAnError(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	_, err := Run(ctx, &Plan{Cases: cases(t, 10), Methods: Methods(), Lags: []int{1}, Seeds: []uint64{1}, Workers: 2, Progress: func(done, _ int) {
		if done == 5 {
			end()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want that it was ended", err)
	}
}
