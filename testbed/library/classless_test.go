package library

import (
	"testing"

	"github.com/subak-io/subak"
)

func TestABudgetWithoutClassesAdmitsInItsDefaultClass(t *testing.T) {
	t.Parallel()
	c := single()
	c.Budgets = []subak.Budget{{Name: "origin", Limit: "500/s"}}
	class := classOf(t, open(t, c, c.Nodes[0].Name), "default")
	eventually(t, "a request is admitted", class.Allow)
}
