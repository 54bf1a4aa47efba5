package cli

import (
	"cmp"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/model/api"
)

// tenantsShown is the maximum number of tenants listed per class without --tenants.
const tenantsShown = 20

// tenantUsage adds a table with the first maxPerClass tenants of each class, and each class's
// total.
func (p *page) tenantUsage(month string, u *api.TenantUsage, maxPerClass int) *page {
	if len(u.Lines) == 0 {
		p.line("No request of a tenant is counted in %s. Months with requests: %s.", month, cmp.Or(list(u.Months), "none"))
		return p.countedAt(u.Nodes, withMissingTimes(u.Gaps, u.Missing))
	}
	var rows [][]string
	row := func(l *api.TenantUsageLine, tenant string, t api.Totals) {
		rows = append(rows, []string{l.Budget, l.Class, tenant, humanize.Comma(t.Requests), humanize.Comma(t.Used), humanize.Comma(t.Refusals), humanize.Comma(t.Refused)})
	}
	var sum api.Totals
	inClass, hidden := 0, 0
	for i := range u.Lines {
		l := &u.Lines[i]
		if inClass++; inClass <= maxPerClass {
			row(l, cmp.Or(l.Name, l.Tenant), l.Total)
		} else {
			hidden++
		}
		sum = api.Totals{Requests: sum.Requests + l.Total.Requests, Used: sum.Used + l.Total.Used, Refusals: sum.Refusals + l.Total.Refusals, Refused: sum.Refused + l.Total.Refused}
		if i+1 == len(u.Lines) || u.Lines[i+1].Budget != l.Budget || u.Lines[i+1].Class != l.Class {
			row(l, "(all)", sum)
			sum, inClass = api.Totals{}, 0
		}
	}
	p.line("%s, by tenant\n", month)
	p.table("", []string{"BUDGET", "CLASS", "TENANT", ">REQUESTS", ">USED", ">REFUSALS", ">REFUSED"}, rows)
	p.line("")
	if hidden > 0 {
		p.line("The sums include %s; --tenants lists all.", count(hidden, "more tenant", "more tenants"))
	}
	return p.countedAt(u.Nodes, withMissingTimes(u.Gaps, u.Missing))
}
