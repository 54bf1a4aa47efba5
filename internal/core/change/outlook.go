package change

import (
	"math"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Outlook predicts the effect of a change while it waits for unreachable nodes, from the state of this
// node. It is zero if the change waits for none. The lists of budgets are disjoint, apart from NewlyStopped.
type Outlook struct {
	Absent []string // the unreachable nodes
	// Removes is set if the members will remove those nodes without an operator.
	Removes bool
	// Stopped lists the budgets that admit nothing meanwhile. NewlyStopped has those of them that this change stops, apart
	// from the limits of single tenants.
	Stopped, NewlyStopped []string
	// Added lists the new budgets of which the reachable nodes serve their bases.
	Added []string
	// Held lists the budgets in which this node's base rises only when the change finishes.
	Held []string
	// Lowered lists the budgets whose limit falls.
	Lowered []string
	// RestartsWait is set if a member that restarts meanwhile, unless quickly, gets no base of any budget.
	RestartsWait bool
}

// outlook returns the Outlook for r, an epoch that this node has not adopted yet.
func (c *Tracker) outlook(now int64, r *epoch.Record, mustAck []string) (o Outlook) {
	led := c.node.Ledger
	for _, name := range mustAck {
		if !c.runs(now, c.node.Dir.Intern(name)) {
			o.Absent = append(o.Absent, name)
		}
	}
	if len(o.Absent) == 0 {
		return o
	}
	pending := led.PendingAfter(r.Epoch)
	majority := 2*len(o.Absent) < len(mustAck)
	o.Removes = majority && r.Doc.Auto != nil && r.Doc.Auto.RemoveAfter > 0
	o.RestartsWait = pending == nil && len(r.Epoch.ParentRoster) > 2
	holdings := c.holdings()
	for i := range r.Doc.Budgets {
		b := &r.Doc.Budgets[i]
		added := pending != nil && slices.Contains(pending.Added, b.Name)
		has := holdings[b.Name]
		if pending == nil || !majority {
			has.parked = 0
		}
		list := c.classify(&o, r, i, added, majority, has)
		if list != nil {
			*list = append(*list, b.Name)
		}
		exists := slices.ContainsFunc(c.Document().Budgets, func(x epoch.Budget) bool { return x.Name == b.Name })
		stoppedBefore := exists && has.ceiling == 0
		if list == &o.Stopped && b.Tenant == nil && !stoppedBefore {
			o.NewlyStopped = append(o.NewlyStopped, b.Name)
		}
	}
	return o
}

// holding is what this node has of one budget before the change, whatever the takeover votes.
type holding struct {
	ceiling  allocator.Rate
	fraction float64 // of the limit; the node keeps it under a new limit (rule "own-fraction")
	parked   float64 // the same for a budget that has been removed (rule "restored-by-majority")
}

func (c *Tracker) holdings() map[string]holding {
	stored := c.node.Ledger.Stored()
	fractions := map[string]float64{}
	for _, f := range stored.Fractions {
		fractions[f.Budget] = float64(f.Base) / float64(f.Limit)
	}
	if stored.Active == stored.Epoch {
		for i, b := range c.Document().Budgets {
			fractions[b.Name] = float64(c.node.Base(i)) / float64(b.Spec.Budget)
		}
	}
	holdings := map[string]holding{}
	for _, x := range stored.Ceilings {
		holdings[x.Budget] = holding{ceiling: x.Ceiling, fraction: fractions[x.Budget]}
	}
	for _, f := range stored.Parked {
		holdings[f.Budget] = holding{parked: float64(f.Base) / float64(f.Limit)}
	}
	return holdings
}

// classify returns the list of o to which the budget at position i of r belongs, or nil. added says whether
// the ledger counts the budget as added.
func (c *Tracker) classify(o *Outlook, r *epoch.Record, i int, added, majority bool, has holding) *[]string {
	b := &r.Doc.Budgets[i]
	at := slices.IndexFunc(c.Document().Budgets, func(x epoch.Budget) bool { return x.Name == b.Name })
	opens := added && majority
	old := b
	switch {
	case at >= 0:
		old = &c.Document().Budgets[at]
	case opens:
		return &o.Added
	case has.parked == 0:
		return &o.Stopped
	}
	reach := has.ceiling
	if r.Epoch.Scales {
		reach = max(reach, allocator.Rate(math.Round(max(has.fraction, has.parked)*float64(b.Spec.Budget))))
	}
	var base allocator.Rate
	if self := r.Epoch.Position(c.node.ID); self >= 0 {
		base = r.Epoch.Budgets[i].Base[self]
	}
	switch {
	case addsAllowance(old, b) && !(majority && r.Epoch.Scales), reach == 0 && base > 0 && !opens:
		return &o.Stopped
	case !Reaches(reach, base) && !opens:
		return &o.Held
	case b.Spec.Budget < old.Spec.Budget:
		return &o.Lowered
	}
	return nil
}

// addsAllowance reports whether b has an allowance that old lacks. Only a majority can reserve its units.
func addsAllowance(old, b *epoch.Budget) bool {
	return slices.ContainsFunc(b.Allowances, func(a epoch.Allowance) bool {
		return !slices.ContainsFunc(old.Allowances, func(x epoch.Allowance) bool { return x.Per == a.Per })
	})
}
