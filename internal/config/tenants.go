package config

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/model/epoch"
)

const minCredits = 10 * time.Second

// inheritTenants copies a budget's tenants section to each class that has none. Later code reads
// only the classes.
func (k *checker) inheritTenants(path string, b *Budget) {
	if b.Tenants == nil {
		return
	}
	unreserved := false
	for i := range b.Classes {
		if class := &b.Classes[i]; class.Tenants == nil {
			class.Tenants = b.Tenants
			k.CopyReferences(path+".tenants", fmt.Sprintf("%s.classes[%d].tenants", path, i))
			unreserved = unreserved || k.unreserved(fmt.Sprintf("%s.classes[%d]", path, i), class)
		}
	}
	k.tenants(path+".tenants", b, b.Tenants, unreserved)
	b.Tenants = nil
}

func (k *checker) unreserved(path string, class *Class) bool {
	return class.Reserve.Percent == 0 && class.Reserve.Amount.Rate == 0 && k.Given(path+".reserve") && !k.Bad(path+".reserve")
}

func (k *checker) tenants(path string, b *Budget, t *Tenants, unreserved bool) {
	if t == nil {
		return
	}
	k.fairTenants(path, t)
	k.tenantLimits(path, b, t)
	const fix = "write a part of the class such as 10%, or a rate such as 50/s per node"
	each := path + ".each"
	switch r := t.Each; {
	case !k.Given(each) && (t.Fair || k.Bad(path+".fair")):
	case !k.Given(each):
		k.Fault(each, "is missing", fix+"; or write fair: true to share the class without a bound")
	case r.isZero():
		k.Fault(each, "is 0: no tenant would get anything", fix)
	case !r.IsRate && r.Percent > Whole:
		k.Fault(each, fmt.Sprintf("%v is above 100%%", r.Percent), fix)
	case !r.IsRate && unreserved:
		k.Fault(each, "is a percentage of a class that reserves nothing, so it could fall to zero", "write a rate, such as 50/s per node")
	case r.IsRate && b.Limit.Unit != "" && r.Amount.Unit != b.Limit.Unit:
		k.Fault(each, fmt.Sprintf("%v is not in the limit's unit, %s", r.Amount, b.Limit.Unit), "write it in the same unit, or as a percentage")
	case r.IsPlainRate:
		k.Fault(each, "is a plain rate, but a tenant would get it at every node", plainRateFix(b, r))
	}
	if t.Burst != 0 && t.Burst < minBurst || t.Burst > maxBurst {
		k.Fault(path+".burst", fmt.Sprintf("%v is not between %v and %v", t.Burst, minBurst, maxBurst), "remove it, to use the budget's burst")
	}
	between(k.Report, path+".keys", t.Keys, 1, maxTenants, "write 100000")
}

// fairTenants checks the fields of a fair class, and sets Fair if any of them is given.
func (k *checker) fairTenants(path string, t *Tenants) {
	for _, field := range []string{"named", "unnamed", "retry_budget", "credits"} {
		if !k.Given(path + "." + field) {
			continue
		}
		if !t.Fair && k.Given(path+".fair") {
			k.Fault(path+".fair", "is false, but "+field+" applies only to a fair class", "remove one of the two")
		}
		t.Fair = true
	}
	if at := path + ".retry_budget"; k.Given(at) && (t.RetryBudget < tenant.MinRetryBudget || t.RetryBudget > tenant.MaxRetryBudget) {
		k.Fault(at, fmt.Sprintf("%v is not between 200%% and 10000%%", t.RetryBudget), "write 200%, which clients that obey Retry-After stay below, or remove it")
	}
	if t.Credits != 0 && t.Credits < minCredits || t.Credits > tenant.MaxCredits {
		k.Fault(path+".credits", fmt.Sprintf("%v is not between 10s and 24h", t.Credits), "write 5m, or remove it")
	}
	if len(t.Named) > tenant.MaxNamed {
		k.Fault(path+".named", fmt.Sprintf("lists %d tenants; a class can name at most %d", len(t.Named), tenant.MaxNamed), "list only those that differ from the default")
		return
	}
	first := map[string]int{}
	for i := range t.Named {
		at, named := fmt.Sprintf("%s.named[%d]", path, i), &t.Named[i]
		if j, again := first[named.Name]; again && named.Name != "" {
			k.Fault(at+".name", fmt.Sprintf("%q is the name of named[%d] too", named.Name, j), "list each tenant once")
		}
		first[named.Name] = i
		k.namedTenant(at, named)
	}
}

func (k *checker) namedTenant(path string, t *NamedTenant) {
	if t.Name == "" {
		k.Fault(path+".name", "is missing", "write the tenant as requests name it, such as acme")
	} else if tenant.Label(t.Name) != t.Name {
		k.Fault(path+".name", "is longer than 64 bytes", "identify tenants by a shorter value, such as an account's name")
	}
	between(k.Report, path+".weight", t.Weight, 1, int64(tenant.MaxWeight/tenant.UnitWeight), "write 2 for twice the part of a tenant that is not named")
}

// EpochTenants returns the cluster-wide tenant settings of each class.
func (b *Budget) EpochTenants() (out []epoch.Tenants) {
	for _, class := range b.Classes {
		t := class.Tenants
		if t == nil {
			continue
		}
		e := epoch.Tenants{Class: class.Name, Burst: t.Burst, Keys: t.Keys, Fair: t.epochFair()}
		if t.Each.IsRate {
			e.Rate = t.Each.Amount.Rate
		} else {
			e.SharePPM = int64(t.Each.Percent)
		}
		out = append(out, e)
	}
	return out
}

func (t *Tenants) epochFair() *epoch.Fair {
	if !t.Fair {
		return nil
	}
	f := &epoch.Fair{Together: t.Unnamed == Together, RetryBudgetPPM: int64(t.RetryBudget), Credits: t.Credits}
	for _, n := range t.Named {
		f.Named = append(f.Named, epoch.NamedTenant{Name: n.Name, Weight: tenant.Weight(n.Weight) * tenant.UnitWeight})
	}
	slices.SortFunc(f.Named, func(a, b epoch.NamedTenant) int { return cmp.Compare(a.Name, b.Name) })
	return f
}
