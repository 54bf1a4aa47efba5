// Package usage sums up each tenant's usage of the budgets per node and calendar month, in bounded
// memory.
//
// A [Store] (store.go) saves each month's [Totals] in a record file with a checksum, and exports
// them as CSV for people (files.go). The CSV is read back only if the record is missing, or if the
// CSV may have later counts (csvparse.go). A node that cannot keep its counts
// hands them over to a peer, at most once (handover.go).
//
// The usage of the entire cluster is the sum of one Totals per process, which package parts
// replicates as "parts". part.go has their encoding, and import.go adds the counts that only
// the files have. Package accounts connects all this to a running node. Bills in money are kept by
// package spending.
package usage

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Other is the ID of the overflow account, which sums up all tenants without an account of their
// own.
const Other epoch.TenantID = 0

// Class names a class of a budget.
type Class struct{ Budget, Name string }

// Compare orders classes by budget, and then by name.
func (c Class) Compare(o Class) int {
	return cmp.Or(cmp.Compare(c.Budget, o.Budget), cmp.Compare(c.Name, o.Name))
}

// Account is one tenant's totals in one class.
type Account struct {
	Name string // empty if tenant names are hidden
	// Requests counts the admitted requests, and Used is their cost in units. Refusals counts the
	// refused requests, and Refused is the cost that they would have had.
	Requests, Used, Refusals, Refused int64
}

func (a Account) plus(b Account) Account {
	return Account{cmp.Or(b.Name, a.Name), a.Requests + b.Requests, a.Used + b.Used, a.Refusals + b.Refusals, a.Refused + b.Refused}
}

// Accounts holds the accounts of one class, by tenant.
type Accounts map[epoch.TenantID]Account

// Totals holds the usage of one month, by class and tenant. It is not safe for concurrent use.
type Totals struct {
	Month      string // such as 2026-03
	Classes    map[Class]Accounts
	maxTenants int
	names      bool
}

// New returns empty totals that track up to maxTenants tenants per class. Tenant names are stored
// only if names is set.
func New(month string, maxTenants int, names bool) *Totals {
	return &Totals{Month: month, Classes: map[Class]Accounts{}, maxTenants: maxTenants, names: names}
}

// Add adds use to a tenant's account. When the class is full, the quarter of its tenants with the
// lowest usage is merged into [Other]. The sums of the class thus stay exact, and no tenant is ever
// charged for another's usage.
func (b *Totals) Add(c Class, id epoch.TenantID, use Account) {
	accounts := b.Classes[c]
	if accounts == nil {
		accounts = Accounts{Other: {}}
		b.Classes[c] = accounts
	}
	if _, ok := accounts[id]; !ok && len(accounts) > b.maxTenants {
		for _, light := range accounts.Heaviest()[b.maxTenants*3/4:] {
			b.Add(c, Other, accounts[light])
			delete(accounts, light)
		}
	}
	if !b.names || id == Other {
		use.Name = ""
	}
	accounts[id] = accounts[id].plus(use)
}

// Heaviest returns the tenants, except Other, in descending order of usage.
func (a Accounts) Heaviest() []epoch.TenantID {
	type rank struct {
		id             epoch.TenantID
		used, refusals int64
	}
	ranks := make([]rank, 0, len(a))
	for id, x := range a {
		if id != Other {
			ranks = append(ranks, rank{id, x.Used, x.Refusals})
		}
	}
	slices.SortFunc(ranks, func(x, y rank) int {
		return cmp.Or(cmp.Compare(y.used, x.used), cmp.Compare(y.refusals, x.refusals), cmp.Compare(x.id, y.id))
	})
	ids := make([]epoch.TenantID, len(ranks))
	for i, r := range ranks {
		ids[i] = r.id
	}
	return ids
}

// Clone returns a deep copy.
func (b *Totals) Clone() *Totals {
	c := New(b.Month, b.maxTenants, b.names)
	for class, accounts := range b.Classes {
		c.Classes[class] = maps.Clone(accounts)
	}
	return c
}

func (b *Totals) blank() *Totals { return New(b.Month, b.maxTenants, b.names) }

func (b *Totals) classes() []Class {
	return slices.SortedFunc(maps.Keys(b.Classes), Class.Compare)
}

// Merge adds the accounts of o, and returns b.
func (b *Totals) Merge(o *Totals) *Totals {
	for c, accounts := range o.Classes {
		// Sorted, because the order determines which tenants are merged into Other.
		for _, id := range slices.Sorted(maps.Keys(accounts)) {
			b.Add(c, id, accounts[id])
		}
	}
	return b
}

func (a Accounts) sum() (all Account) {
	for _, x := range a {
		all = all.plus(x)
	}
	all.Name = ""
	return all
}

// Requests returns the total number of requests, admitted or refused.
func (b *Totals) Requests() (n int64) {
	for _, accounts := range b.Classes {
		all := accounts.sum()
		n += all.Requests + all.Refusals
	}
	return n
}

// Covers reports whether b could be a later state of o, that is, whether no class has fewer
// requests or refusals in b.
func (b *Totals) Covers(o *Totals) bool {
	for c, accounts := range o.Classes {
		if is, was := b.Classes[c].sum(), accounts.sum(); is.Requests < was.Requests || is.Refusals < was.Refusals {
			return false
		}
	}
	return true
}
