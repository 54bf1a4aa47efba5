//go:build upgrade

package upgrade

import (
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// Each tenant calls only one node, so the other nodes must query that node for the tenant's name
// and refusals.
func TestUpgradeAsksBothVersionsForTenantNamesAndRefusedKeys(t *testing.T) {
	old := lastRelease(t)
	f := newFleet(t, listed+"key_limits: [{name: api, per: {header: X-Key}, limit: 1/hour}]\nnode: {key_wait: 1s}\n")
	f.Node("ams").Start(fleet.Options{Binary: old.binary, Flags: first})
	f.Start(fleet.Options{Binary: present, Flags: first}, "fra", "sin")
	nodes, requests := f.Running(), 0
	f.AwaitShared(nodes...)
	for _, asker := range nodes {
		f.Await(asker.Name+" shows the tenants and the refused keys of all nodes", func() bool {
			for _, n := range nodes {
				requests++
				n.Check(http.Header{"X-Tenant": {"at-" + n.Name}, "X-Key": {"spent"}})
				n.Check(http.Header{"X-Tenant": {"at-" + n.Name}, "X-Key": {strconv.Itoa(requests)}})
			}
			refused, err := asker.Admin.RefusedKeys(t.Context(), "api", 1)
			must(t, err)
			tenants, err := asker.Admin.Tenants(t.Context(), api.TenantQuery{By: "use", Top: api.TenantsDefault})
			must(t, err)
			lacksName := func(n *fleet.Node) bool {
				return !slices.ContainsFunc(tenants.Classes[0].Tenants, func(x api.Tenant) bool { return x.Name == "at-"+n.Name })
			}
			top := refused.Limits[0].Keys
			return len(top) == 1 && top[0].Nodes == len(nodes) && !slices.ContainsFunc(nodes, lacksName)
		})
	}
}
