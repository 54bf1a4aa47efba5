package keycheck

import (
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
)

// keySet collects the keys of one request, and their costs. It charges nothing.
type keySet struct {
	*compiled
	// MayChallenge is set if the frontend can respond to a refusal with a challenge that clears the
	// client; see [Outcome.ClearanceHelps]. The request is then also refused while its class is saturated,
	// if a clearance would give it a higher class. Set it before adding keys.
	MayChallenge bool

	cleared     bool // the request is in a class, and has a clearance
	noPreflight bool // the method is known, and is not OPTIONS
	calls       int  // the number of calls that AddCall has added
	costs       []Cost
	items       []item
	text        []byte // the concatenated text of all keys
}

// Cost is what a request is charged in one budget.
type Cost struct {
	Budget string
	Units  int64
	// Varies is set if Units is only an estimate.
	Varies bool
	// OutputMargin is charged on top of estimated Units, to cover the cost of the response. It is
	// capped at 1/marginDivisor of the key's limit, or a single high estimate would use up a small
	// limit.
	OutputMargin int64
	// MustFit is set if an estimate that exceeds the key's whole limit is refused, and not capped.
	MustFit bool
	// Done is the cost of work that is already complete. See [Meter.ChargeCompleted].
	Done int64
}

// item is one key of one limit.
type item struct {
	*limit
	key              keylimit.Key
	text, chargeSpan span // index ranges in keySet.text and ledger.charges
	number           int  // the index of the call or the Envoy descriptor that the key came from
	plan             string
	cost             Cost
	class            int  // the index in the limit's classes, if it has any
	avoidable        bool // with a clearance, the limit would not apply
	clearable        bool // it is avoidable, or the class would be higher
	team             bool // the key is a team name, and therefore not a secret
	personal         bool // see keyapi.Result.Personal
	listed           bool // an operator has listed the key, and it is not a secret
	// The limit takes its costs from a budget (cost_of), and this request is not charged to that
	// budget.
	free    bool
	refusal cause.Cause // set if the request is refused without consulting a count
	problem string      // the explanation for cause.BadKey
}

type span struct{ from, to int }

// Enforces reports whether the check has a limit that takes its costs from the named budget, is not in
// shadow mode, and does not leave the request's key unlimited.
func (ks *keySet) Enforces(budget string) bool {
	return slices.ContainsFunc(ks.items, func(it item) bool {
		if it.CostOf != budget || it.Shadow {
			return false
		}
		allowed, _ := it.AllowedFor(it.key, it.plan)
		return allowed.Blocked || len(allowed.Amounts) > 0
	})
}

// AddCost records the request's cost in a budget, for the limits whose cost_of names that budget.
// Call it before adding keys.
func (ks *keySet) AddCost(c Cost) { ks.costs = append(ks.costs, c) }

// add adds an item whose key is h.text[from:]. A duplicate key is charged only once, at the higher
// cost.
func (ks *keySet) add(it item, from int) {
	ks.identify(&it, from)
	if it.problem != "" {
		it.refusal = cause.BadKey
	}
	for i := len(ks.items) - 1; i >= 0 && ks.items[i].limit == it.limit; i-- {
		if have := &ks.items[i]; have.key.ID == it.key.ID && have.plan == it.plan && have.refusal == it.refusal {
			have.cost.Units = max(have.cost.Units, it.cost.Units)
			ks.text = ks.text[:from]
			have.cost.Done, have.class = max(have.cost.Done, it.cost.Done), max(have.class, it.class)
			return
		}
	}
	ks.items = append(ks.items, it)
}

// identify sets the key of an item from h.text[from:]. For a host that is counted under another name,
// such as a wildcard, that name replaces the text.
func (ks *keySet) identify(it *item, from int) {
	if it.Resolves {
		var name []byte
		it.key, name, it.listed = it.Resolve(ks.text[from:])
		ks.text = append(ks.text[:from], name...)
	} else {
		it.key = it.Hash(ks.text[from:])
	}
	it.text = span{from, len(ks.text)}
}

// itemOf returns an item with its cost set but without a key. hits is the cost for a limit that
// counts requests.
func (ks *keySet) itemOf(l *limit, hits int64) item {
	if l.CostOf == "" {
		return item{limit: l, cost: Cost{Units: hits}}
	}
	it := item{limit: l, free: true}
	for _, c := range ks.costs {
		if c.Budget == l.CostOf {
			it.cost, it.free = Cost{c.Budget, it.cost.Units + c.Units, it.cost.Varies || c.Varies, it.cost.OutputMargin + c.OutputMargin, it.cost.MustFit || c.MustFit, it.cost.Done + c.Done}, false
		}
	}
	return it
}

// KeepOnly removes the keys of all limits that do not take their costs from the named budget. Call it
// before Pay.
func (ks *keySet) KeepOnly(budget string) {
	ks.items = slices.DeleteFunc(ks.items, func(it item) bool { return it.CostOf != budget })
}
