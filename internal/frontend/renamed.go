package frontend

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A budget's new name reaches the nodes' files one at a time, but comes into force at all nodes at once. Meanwhile a
// rule charges the budget under whichever name is in force, so that its requests are neither refused nor charged to a
// second limit.

// renames has the names in force of the budgets that this node's file names otherwise. It is never modified in place.
type renames map[string]string

func (r renames) inForce(budget string) string { return cmp.Or(r[budget], budget) }

// renamesIn pairs the budgets of cfg with those of doc.
func (d *Deps) renamesIn(cfg *config.Config, doc *epoch.Document) renames {
	classes := classesOf(doc)
	if !slices.ContainsFunc(cfg.Budgets, func(b config.Budget) bool { return classes[b.Name] == nil }) {
		return nil // the usual case, which is not worth a document of cfg
	}
	return doc.RenamedIn(d.Source, cfg.Document())
}

// chargeable returns the budgets that rules can name: those in force, and the renamed ones.
func (d *Deps) chargeable() gate.Budgets {
	budgets := slices.Clip(d.Budgets())
	for inFile, inForce := range *d.renames.Load() {
		if i := slices.IndexFunc(budgets, func(b gate.Budget) bool { return b.Name == inForce }); i >= 0 {
			budgets = append(budgets, gate.Budget{Name: inFile, Classes: budgets[i].Classes, Limiter: budgets[i].Limiter})
		}
	}
	return budgets
}

// chargeableLimit is like Limit, for the names of chargeable.
func (d *Deps) chargeableLimit(budget string) allocator.Rate {
	return d.Limit(d.renames.Load().inForce(budget))
}
