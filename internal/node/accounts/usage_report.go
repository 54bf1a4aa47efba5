package accounts

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/usage"
)

// tenantsSummed limits the tenants per class in a cluster-wide sum, to bound its memory. Beyond the
// limit, the tenants with the lowest usage are combined as "other".
const tenantsSummed = 250_000

// Export implements [durable.Facts].
func (k *usageKind) Export(ctx context.Context, scope durable.Scope) iter.Seq2[[]byte, error] {
	k.accounts.collect()
	return k.Replicator.Export(ctx, scope)
}

// Usage returns the tenants' usage in a month, summed over all nodes. The month "" means the
// current one. It returns nil if the cluster has never had a fair class.
func (a *Accounts) Usage(ctx context.Context, month string) (*api.TenantUsage, error) {
	k := a.usage
	if !k.InUse() {
		return nil, nil
	}
	a.collect()
	sum := usage.New(cmp.Or(month, k.parts.Month(time.Now())), tenantsSummed, a.deps.Config.Usage.Names)
	q := parts.Query{Month: sum.Month, Items: "requests", Escape: usage.Field}
	if roster := a.roster.Load(); roster != nil {
		q.Roster = *roster
	}
	report, err := k.Gather(ctx, q, func(body []byte) { usage.DecodePart(body, sum.Add) })
	if err != nil {
		return nil, err
	}
	all := &api.TenantUsage{
		Months: append([]string{}, k.parts.Counted()...), Lines: []api.TenantUsageLine{},
		Nodes: NodesOf(&report), Complete: len(report.Gaps) == 0, Gaps: report.Gaps, Missing: missingOf(&report),
	}
	for _, c := range slices.SortedFunc(maps.Keys(sum.Classes), usage.Class.Compare) {
		for _, id := range append(sum.Classes[c].Heaviest(), usage.Other) {
			x := sum.Classes[c][id]
			line := api.TenantUsageLine{Budget: c.Budget, Class: c.Name, Tenant: id.String(), Name: usage.Field(x.Name), Total: addTotals(api.Totals{}, x)}
			if id == usage.Other {
				line.Tenant = "other"
			}
			if !x.Empty() {
				all.Lines = append(all.Lines, line)
			}
		}
	}
	return all, nil
}
