package node

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestEveryNodeReportsTheValuesThatChangedThere(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		d := newDeployment(t)
		check := func(l *testNode, want string) {
			t.Helper()
			latest, err := l.client().Progress(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			mustLog(t, strings.Join(latest.Changed, "\n"), want)
			mustLog(t, l.logged.String(), want)
		}
		d.nodes[2].end()
		d.nodes[0].change(limitOf("origin", "500/s"))
		eventually(t, "b has the first limit", func() bool { return d.nodes[1].status().Budgets[0].Limit == 500 })
		d.nodes[0].change(limitOf("origin", "100/s"))
		eventually(t, "b has the second limit", func() bool { return d.nodes[1].status().Budgets[0].Limit == 100 })
		time.Sleep(time.Second) // otherwise the first change may still be on its way to c
		d.restart(2, 3000, 60)
		check(d.nodes[1], "budget origin: limit 500/s -> 100/s")
		check(d.nodes[2], "budget origin: limit 3000/s -> 100/s")

		d.nodes[0].change(api.ChangeRequest{File: budgetFile(100, 60) + "    tenants: {fair: true, named: [{name: sk-secret, weight: 2}]}\n"})
		d.settle()
		check(d.nodes[1], "tenant "+epoch.IDOf("sk-secret").String())
		if strings.Contains(d.nodes[1].logged.String(), "sk-secret") {
			t.Error("the log has a tenant's name")
		}
	})
}
