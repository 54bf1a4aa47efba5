package api

// OverloadPath is the route of the budgets' [Overload].
const OverloadPath = "/v1/overload"

// Overload lists the budgets or the keys that have refused most in the last seconds. Its figures
// come from the nodes' counters, so they include refusals in short bursts.
type Overload struct {
	// Seconds is the period over which rates are averaged. A node that has counted a budget or key
	// for a shorter time averages over that time.
	Seconds int `json:"seconds"`
	// Nodes is how many nodes responded. Missing lists those that did not. Their requests are not included.
	Nodes   int      `json:"nodes"`
	Missing []string `json:"missing,omitempty"`
	// List is sorted: budgets by their refused rate relative to their limit, and keys by their
	// refused rate.
	List []Overloaded `json:"list"`
}

// Overloaded is the recent traffic of one budget, or of one key of a key limit, over all nodes.
type Overloaded struct {
	Name string `json:"name"` // of the budget or the key limit
	// Title is a budget's title, or the key itself if it is known not to be a secret.
	Title       string `json:"title,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"` // of the key
	// Unit and PeriodSeconds are as in a budget's status.
	Unit          string `json:"unit"`
	PeriodSeconds int64  `json:"period_s,omitempty"`
	// Limit is the permitted rate. It is absent for a key that has none, or whose limit depends on a plan.
	Limit float64 `json:"limit,omitempty"`
	// Blocked is true for a blocked key.
	Blocked bool `json:"blocked,omitempty"`
	// Shadow is true if the refused requests were admitted, because of shadow mode.
	Shadow bool `json:"shadow,omitempty"`
	// RefusalsOnly is true for a key limit without classes, which does not count the admitted
	// requests of each key.
	RefusalsOnly bool `json:"refusals_only,omitempty"`
	Rates
	Classes []ClassRates `json:"classes"` // in order of priority
	// Nodes lists the nodes with traffic, those that refuse most first. MoreNodes is how many more
	// there are.
	Nodes     []NodeRates `json:"nodes"`
	MoreNodes int         `json:"more_nodes,omitempty"`
}

// Rates are admitted and refused units per second.
type Rates struct {
	Admitted float64 `json:"admitted"`
	Refused  float64 `json:"refused"`
}

// Add adds other to r.
func (r *Rates) Add(other Rates) {
	r.Admitted += other.Admitted
	r.Refused += other.Refused
}

// ClassRates is the traffic of one class.
type ClassRates struct {
	Name string `json:"name"` // empty for a key limit without classes
	Rates
}

// NodeRates is the traffic at one node.
type NodeRates struct {
	Name string `json:"name"`
	Rates
	Classes []ClassRates `json:"classes"`
}
