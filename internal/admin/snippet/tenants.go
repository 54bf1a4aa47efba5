package snippet

import (
	"slices"

	"github.com/subak-io/subak/internal/config"
)

// tenants describes what a proxy does about the tenants of a class. The zero value ignores them.
type tenants struct {
	keys      int  // the most tenants that are counted by name
	usage     bool // the proxy reports per-tenant counts to the node
	needsNode bool // tenants have limits of their own, which only the node enforces
}

// CountsTenants reports whether the proxy counts the bucket's tenants.
func (t tenants) CountsTenants() bool { return t.usage }

func tenantsOf(b *config.Budget, class string) tenants {
	given := b.Classes[slices.IndexFunc(b.Classes, func(c config.Class) bool { return c.Name == class })].Tenants
	if given == nil {
		return tenants{}
	}
	t := tenants{keys: given.Keys, usage: given.Fair, needsNode: given.Each.Amount.Rate > 0 || given.Each.Percent > 0}
	for _, n := range given.Named {
		t.needsNode = t.needsNode || n.Limit != nil
	}
	return t
}
