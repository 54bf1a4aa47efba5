package config

import (
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Budget is a rate limit that all nodes share.
type Budget struct {
	// Name identifies the budget in metrics and rules. Required, unique.
	Name string `yaml:"name"`
	// Limit is the rate that all nodes together may admit: requests (20000/s, 600/min), bytes
	// (5MB/s, 100Mbit/s) or any plural noun (200000 tokens/min). Above 0. Required.
	Limit Limit `yaml:"limit"`
	// Adapt lowers the limit while the origin's responses show overload. Write true or a section.
	// Default false. See docs/reference/adapt.md.
	Adapt *Adapt `yaml:"adapt,omitempty"`
	// Allowances are cluster-wide totals per calendar day or month, such as 2M/month. They apply in
	// addition to the limit, and survive restarts. Default none. See docs/guides/allowances.md.
	Allowances []Allowance `yaml:"allowances,omitempty"`
	// Burst is the token bucket's size in seconds of its rate: any w seconds admit at most limit *
	// (w + burst). 10ms to 1h. Default 1s, or a twentieth of the limit's period if that is longer
	// (3s for 600/min).
	Burst time.Duration `yaml:"burst,omitempty" default:"1s"`
	// TypicalCost is the usual cost of one limit.Try call in a Go program; small token buckets grow
	// to fit it. A higher value in a node's own file wins. Default 0: none.
	TypicalCost int64 `yaml:"typical_cost,omitempty" default:"0"`
	// Mode decides how unused capacity is redistributed. With class-first, each class balances among
	// its nodes, and then lends the rest by priority. With paper, it lends the rest in proportion to
	// demand. With pool-first, a higher class may take a lower class's part of one node even if that
	// class needs it at another, so reserves are not guaranteed. Default class-first.
	Mode Mode `yaml:"mode" default:"class-first"`
	// Headroom decides how capacity beyond total demand is spread over nodes: by weight (by-base),
	// by demand (by-demand), or not at all (owner-keeps), which leaves busy nodes no slack. Default
	// by-base.
	Headroom Headroom `yaml:"headroom" default:"by-base"`
	// Insurance is spare capacity for the highest-priority class, as a percentage of its demand. It
	// is set aside before lower classes may borrow, even if it stays unused, but not from capacity
	// that they would preempt. 0% to 100%. Default 0%.
	Insurance Percent `yaml:"insurance" default:"0%"`
	// Credits is how long lending between classes is tracked for repayment. A class that has lent
	// gets spare capacity first, regardless of priority, and is repaid from the borrower's
	// unprotected reserve. 10s to 24h. Default 0s: off.
	Credits time.Duration `yaml:"credits,omitempty" default:"0s"`
	// Takeover is the fraction of a node's own capacity that its peers may use once it has been
	// silent for gossip.term. A node cut off from the majority gives up that fraction. With any
	// value, a planned stop hands over all the node's capacity. 0% to 100%. Default 0%. See
	// docs/operate/takeover.md.
	Takeover Percent `yaml:"takeover" default:"0%"`
	// Revocable lets a class spend another class's unused tokens on the same node, until that class
	// needs them. Default true.
	Revocable bool `yaml:"revocable" default:"true"`
	// Shadow counts refusals but admits every request, so the origin is unprotected. Default false.
	Shadow bool `yaml:"shadow" default:"false"`
	// Classes divide the budget among kinds of request, highest priority first; at most 64. Default
	// one class named "default" with the entire limit.
	Classes []Class `yaml:"classes"`
	// Tenants is the tenants section for every class that lacks its own. Default none: one tenant
	// may use everything.
	Tenants *Tenants `yaml:"tenants,omitempty"`
	// Cells set a minimum or maximum rate for one class on one node. Default none.
	Cells []Cell `yaml:"cells"`
}

// Mode selects how a budget's unused capacity is redistributed.
type Mode string

// The values of a budget's mode.
const (
	PoolFirst  Mode = epoch.PoolFirst
	Paper      Mode = "paper"
	ClassFirst Mode = epoch.ClassFirst
)

// Choices are in the order of allocator.Mode.
func (Mode) Choices() []string { return []string{string(PoolFirst), string(Paper), string(ClassFirst)} }

// Headroom selects which nodes hold the capacity that exceeds total demand.
type Headroom string

// The values of a budget's headroom.
const (
	ByBase     Headroom = "by-base"
	OwnerKeeps Headroom = "owner-keeps"
	ByDemand   Headroom = "by-demand"
)

// Choices are in the order of allocator.Headroom.
func (Headroom) Choices() []string {
	return []string{string(ByBase), string(OwnerKeeps), string(ByDemand)}
}

// DefaultClass names the only class of a budget that lists none.
const DefaultClass = "default"

// Class is one kind of request within a budget, with its own reserve and priority.
type Class struct {
	// Name identifies the class in metrics and rules. Required, unique in its budget.
	Name string `yaml:"name"`
	// Reserve is the class's guaranteed part of the limit. A budget's reserves must be all
	// percentages or all rates, and add up to the limit. With 0%, the class uses only spare
	// capacity. Required, unless the budget has one class.
	Reserve Portion `yaml:"reserve"`
	// Level1 decides how nodes divide the class under overload: proportional to their unmet demand,
	// or maxmin (max-min fairness), where overstating demand gains nothing. Default proportional
	// for the first class and maxmin for the others; proportional for all in mode paper with three
	// or more classes, counting insurance as one.
	Level1 Rule `yaml:"level1"`
	// Lend is the fraction of its reserve that the class may lend to other classes. 0% to 100%.
	// Default 100%.
	Lend Percent `yaml:"lend" default:"100%"`
	// Borrow is the maximum that the class may borrow from other classes, as a percentage of its
	// reserve. Default unlimited.
	Borrow Percent `yaml:"borrow" default:"unlimited"`
	// Protect is the fraction of the reserve that neither credit repayment nor a preempting class
	// can take. 0% to 100%. Default 100%.
	Protect Percent `yaml:"protect" default:"100%"`
	// Preempts lets the class take the unprotected reserve of lower-priority classes (none by default),
	// even while they use it. Except in mode paper, the class gets idle unprotected reserve before the
	// insurance and before higher classes that do not preempt. In pool-first, a class that can preempt
	// lends only what it does not need at any node. Default false.
	Preempts bool `yaml:"preempts" default:"false"`
	// Tenants shares the class fairly among tenants (customers, teams or client addresses), or caps
	// each tenant. Default none: the budget's setting. See docs/reference/tenants.md.
	Tenants *Tenants `yaml:"tenants,omitempty"`
}

// Rule selects how nodes divide a class under overload. It is the value of level1.
type Rule string

// The values of level1.
const (
	Proportional Rule = "proportional"
	MaxMin       Rule = "maxmin"
)

// Choices are in the order of allocator.Rule.
func (Rule) Choices() []string { return []string{string(Proportional), string(MaxMin)} }

// Cell sets the minimum and maximum rate of one class on one node.
type Cell struct {
	// Node is a name from the nodes list. Required.
	Node string `yaml:"node"`
	// Class names a class of this budget. Required.
	Class string `yaml:"class"`
	// Floor is the rate that the class keeps on this node even without demand. A class's floors
	// must fit within its reserve. Default 0/s.
	Floor *Amount `yaml:"floor,omitempty"`
	// Cap is the class's maximum rate on this node: at least floor, and 0/s admits nothing.
	// Capacity beyond all caps stays unused. Default none.
	Cap *Amount `yaml:"cap,omitempty"`
}
