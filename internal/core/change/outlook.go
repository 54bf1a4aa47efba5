package change

import (
	"reflect"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Outlook predicts the effect of a change while it waits for unreachable nodes, from the state of this
// node. It is zero if the change waits for none. The lists of budgets are disjoint.
type Outlook struct {
	Absent []string // the unreachable nodes
	// Removes is set if the members will remove those nodes without an operator.
	Removes bool
	// Stopped lists the budgets that admit nothing meanwhile.
	Stopped []string
	// Added lists the new budgets of which the reachable nodes serve their bases.
	Added []string
	// Raised lists the budgets whose higher limit or allowance waits, and Lowered those whose limit falls.
	Raised, Lowered []string
	// KeyLimits is set if a key limit changes, so that requests must pass both versions meanwhile.
	KeyLimits bool
	// RestartsWait is set if a member that restarts meanwhile gets no base of any budget.
	RestartsWait bool
}

// outlook returns the Outlook for r, an epoch that this node has not adopted yet.
func (c *Tracker) outlook(now int64, r *epoch.Record, mustAck []string) (o Outlook) {
	led := c.node.Ledger
	for _, name := range mustAck {
		if !led.Live(now, c.node.Dir.Intern(name)) {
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
	o.KeyLimits = slices.ContainsFunc(c.Document().KeyLimits, func(old policy.Limit) bool {
		return !slices.ContainsFunc(r.Doc.KeyLimits, func(l policy.Limit) bool { return reflect.DeepEqual(l, old) })
	})
	ceilings := led.Stored().Ceilings
	for i := range r.Doc.Budgets {
		b := &r.Doc.Budgets[i]
		added := pending != nil && slices.Contains(pending.Added, b.Name)
		if list := c.classify(&o, b, added, majority, ceilings); list != nil {
			*list = append(*list, b.Name)
		}
	}
	return o
}

// classify returns the list of o to which budget b belongs, or nil. added says whether the ledger
// counts b as added, and ceilings are this node's.
func (c *Tracker) classify(o *Outlook, b *epoch.Budget, added, majority bool, ceilings []ledger.StoredCeiling) *[]string {
	at := slices.IndexFunc(c.Document().Budgets, func(x epoch.Budget) bool { return x.Name == b.Name })
	switch {
	case added && len(b.Allowances) > 0, at < 0 && !(added && majority):
		return &o.Stopped
	case at < 0:
		return &o.Added
	}
	old, base := &c.Document().Budgets[at], c.node.Base(at)
	ceiling := ceilings[slices.IndexFunc(ceilings, func(x ledger.StoredCeiling) bool { return x.Budget == b.Name })].Ceiling
	switch addsAllowance, raisesAllowance := compareAllowances(old, b); {
	case addsAllowance, ceiling == 0 && base > 0 && !(added && majority):
		return &o.Stopped
	case raisesAllowance, b.Spec.Budget > old.Spec.Budget, b.Spec.Budget == old.Spec.Budget && ceiling < base && !added:
		return &o.Raised
	case b.Spec.Budget < old.Spec.Budget:
		return &o.Lowered
	}
	return nil
}

// compareAllowances reports whether b has an allowance that old lacks, or a higher one. Both take
// effect only on activation (rule "amount-rises-last").
func compareAllowances(old, b *epoch.Budget) (adds, raises bool) {
	for _, a := range b.Allowances {
		i := slices.IndexFunc(old.Allowances, func(x epoch.Allowance) bool { return x.Per == a.Per })
		adds, raises = adds || i < 0, raises || i >= 0 && a.Amount > old.Allowances[i].Amount
	}
	return adds, raises
}
