package node

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/model/api"
)

// partsCluster is the node as the replicators of the bill and of the tenants' usage see it.
func (n *Node) partsCluster() parts.Cluster {
	return parts.Cluster{
		Leaving: n.leaving.Load,
		Peers:   func() []string { return slices.Sorted(slices.Values(n.staff.peers())) },
		Ready: func() bool {
			told := n.last.Load()
			return told != nil && told.Ready
		},
	}
}

// usage returns a month's bill with the tenants' usage. Each waits for the other nodes, so both ask at once.
func (n *Node) usage(ctx context.Context, month string) (api.Usage, error) {
	restoring := n.keeper.Waiting() != ""
	var tenants *api.TenantUsage
	var tenantsErr error
	var asking sync.WaitGroup
	asking.Go(func() { tenants, tenantsErr = n.accounts.Usage(ctx, month) })
	all, err := n.bills.Usage(ctx, month)
	asking.Wait()
	if all.Tenants = tenants; restoring {
		const gap = "this node has not restored the snapshot at the witness yet; ask again once it is ready"
		if all.Complete, all.Gaps = false, append(all.Gaps, gap); tenants != nil {
			tenants.Complete, tenants.Gaps = false, append(tenants.Gaps, gap)
		}
	}
	return all, errors.Join(err, tenantsErr)
}
