package allowance

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestEveryNodeNamesTheEndOfTheWindowSoonAfterTheLastUnitIsSpent(t *testing.T) {
	const maxRounds = 2 // one round to send the report, and one to receive it
	for _, c := range []struct {
		nodes, busy int
		amount      int64
	}{{3, 1, 10}, {3, 3, 10}, {3, 1, 1000}, {3, 2, 1000}, {5, 5, 3000}} {
		l := newTestCluster(1, c.nodes, c.amount)
		l.rounds(10, l.nodes, 0)
		for n := 0; l.spent < c.amount && n < 150; n++ {
			l.rounds(1, l.nodes, c.busy)
		}
		l.rounds(maxRounds, l.nodes, 0)
		for _, m := range l.nodes {
			limiter := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Allowance: m.budgets[0].Enforced}, 0)
			limiter.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 100 * allocator.Unit, Classes: []allocator.Rate{100 * allocator.Unit}}})
			if wait := (&enforce.Ticket{Limiter: limiter, Request: enforce.Request{Cost: 1}}).RetryAfter(l.now); wait < time.Minute {
				t.Errorf("%+v: %s says to come back in %v, after %d were spent", c, m.name, wait, l.spent)
			}
		}
	}
}

// A peer keeps a few units for some seconds after its last request, and then returns them.
func TestAnAllowanceIsNotReportedAsSpentWhileAPeerCanReturnUnits(t *testing.T) {
	l := newTestCluster(1, 3, 80)
	l.rounds(10, l.nodes, 0)
	l.spend(l.nodes[1], 1)
	for range 100 {
		l.rounds(1, l.nodes, 1)
		if l.nodes[0].Status(l.now)[0].Spent && l.spent < l.amount {
			t.Fatalf("reported as spent after %d of %d", l.spent, l.amount)
		}
	}
	if l.spent != l.amount {
		t.Errorf("spent %d of %d", l.spent, l.amount)
	}
}

func TestAnAllowanceIsListedBetweenAChangeAndTheNextStep(t *testing.T) {
	l := newTestCluster(1, 3, 80)
	l.rounds(10, l.nodes, 0)
	m := l.nodes[0]
	m.Configure(m.budgets, Roster{Names: l.roster})
	if got := m.Status(l.now); len(got) != 1 || got[0].Amount != 80 {
		t.Errorf("got %+v, want the allowance", got)
	}
	if _, err := m.Correct(l.now, "b", calendar.Month, 5); !errors.Is(err, ErrNoMajority) {
		t.Errorf("a correction gets %v, want an error after which it is repeated", err)
	}
	m.Configure([]Budget{{Name: "b", Allowances: []epoch.Allowance{{Amount: 9, Per: calendar.Day}}}}, Roster{Names: l.roster})
	if got := m.Status(l.now); len(got) != 0 {
		t.Errorf("got %+v after the allowance was removed", got)
	}
}
