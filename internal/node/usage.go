package node

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/model/api"
)

// partsCluster returns the view of the cluster that package parts needs in order to replicate the
// bills and the tenants' usage.
func (n *Node) partsCluster() parts.Cluster {
	return parts.Cluster{
		Leaving: n.leaving.Load,
		Foreign: func() []string { return n.joining.Foreign() },
		Peers:   func() []string { return slices.Sorted(slices.Values(n.keyAdmin.peers())) },
		Ready: func() bool {
			status := n.lastStatus.Load()
			return status != nil && status.Ready
		},
	}
}

// usage returns a month's bill together with the tenants' usage. Both require a round trip to all
// nodes, so they are fetched concurrently.
func (n *Node) usage(ctx context.Context, month string) (api.Usage, error) {
	restoring := n.checkpointer.Waiting() != ""
	var tenants *api.TenantUsage
	var tenantsErr error
	var asking sync.WaitGroup
	asking.Go(func() { tenants, tenantsErr = n.accounts.Usage(ctx, month) })
	all, err := n.bills.Usage(ctx, month)
	asking.Wait()
	all.Tenants = tenants
	if restoring {
		const gap = "this node has not restored the snapshot at the witness yet; ask again once it is ready"
		all.Complete = false
		all.Gaps = append(all.Gaps, gap)
		all.Missing = n.bills.MonthSoFar(all.Month)
		if tenants != nil {
			tenants.Complete = false
			tenants.Gaps = append(tenants.Gaps, gap)
			tenants.Missing = all.Missing
		}
	}
	return all, errors.Join(err, tenantsErr)
}
