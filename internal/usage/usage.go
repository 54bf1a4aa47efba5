// Package usage adds up what each tenant used at one node in a calendar month, in bounded
// memory.
//
// A [Store] keeps each month in a record with a checksum, and exports it as CSV for people
// (files.go). The CSV is read only where there is no record, or an older version has counted
// on in it (sheet.go). Counts that a node cannot keep pass to another, once (pass.go).
//
// The usage of the whole cluster is the sum of one book for each process, which package parts
// replicates. part.go has their format, and older.go adds what older releases have counted.
package usage

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Other is the id of the account of all tenants that have none of their own.
const Other epoch.TenantID = 0

// Class names a class of a budget.
type Class struct{ Budget, Name string }

// Compare orders classes by budget, and then by name.
func (c Class) Compare(o Class) int {
	return cmp.Or(cmp.Compare(c.Budget, o.Budget), cmp.Compare(c.Name, o.Name))
}

// Account is one tenant's totals in one class.
type Account struct {
	Name string // empty if it is hidden
	// Requests were admitted and cost Used units. Refusals would have cost Refused.
	Requests, Used, Refusals, Refused int64
}

func (a Account) plus(b Account) Account {
	return Account{cmp.Or(b.Name, a.Name), a.Requests + b.Requests, a.Used + b.Used, a.Refusals + b.Refusals, a.Refused + b.Refused}
}

// Accounts is the tenants of one class.
type Accounts map[epoch.TenantID]Account

// Totals is the accounts of one month. It is not safe for concurrent use.
type Totals struct {
	Month      string // such as 2026-03
	Classes    map[Class]Accounts
	maxTenants int
	names      bool
}

// New returns a book for up to most tenants in each class. It keeps their names only if
// names is set.
func New(month string, maxTenants int, names bool) *Totals {
	return &Totals{Month: month, Classes: map[Class]Accounts{}, maxTenants: maxTenants, names: names}
}

// Add counts use. When the class is full, its lightest quarter moves to [Other], so the
// class's sums stay exact and no tenant is ever charged for another.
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

// Heaviest returns the tenants, without Other, by falling use.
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

// Clone returns a book that shares nothing with b.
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

// merge adds the accounts of o, and returns b.
func (b *Totals) merge(o *Totals) *Totals {
	for c, accounts := range o.Classes {
		for _, id := range slices.Sorted(maps.Keys(accounts)) { // the order decides who becomes Other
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

// Requests returns how many requests the book counts, admitted or refused.
func (b *Totals) Requests() (n int64) {
	for _, accounts := range b.Classes {
		all := accounts.sum()
		n += all.Requests + all.Refusals
	}
	return n
}

// covers reports whether b can have come from o by counting on.
func (b *Totals) covers(o *Totals) bool {
	for c, accounts := range o.Classes {
		if is, was := b.Classes[c].sum(), accounts.sum(); is.Requests < was.Requests || is.Refusals < was.Refusals {
			return false
		}
	}
	return true
}
