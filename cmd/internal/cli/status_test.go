package cli

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestAFixThatIsPartOfAnotherIsNotRepeated(t *testing.T) {
	short, long := api.Budget{Idle: []api.Idle{{Fix: "Start sin"}}}, api.Budget{Idle: []api.Idle{{Fix: "Half is left. Start sin"}}}
	for _, budgets := range [][]api.Budget{{short, long}, {long, short, long}} {
		if fixes := idleWords(&api.Status{Budgets: budgets})[len(budgets):]; len(fixes) != 1 || fixes[0] != long.Idle[0].Fix {
			t.Errorf("fixes: %q", fixes)
		}
	}
}
