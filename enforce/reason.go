package enforce

import "github.com/subak-io/subak/enforce/internal/cause"

// Cause explains a refusal in more detail than a [Reason]. String returns its name, Words returns a
// human-readable clause, and Final reports whether a retry can never succeed. The zero value means
// not refused.
type Cause = cause.Cause

// Reason says why a request was refused, or would have been in shadow mode.
type Reason uint8

// The reasons. Their names are metric label values and must not change.
const (
	Admitted      = Reason(cause.None)         // not refused
	ClassEmpty    = Reason(cause.Class)        // the class's share is spent, or kept for other tenants
	BudgetEmpty   = Reason(cause.Budget)       // the node's share is spent
	CostOverBurst = Reason(cause.TooLarge)     // the cost exceeds the bucket's size
	NoShare       = Reason(cause.NoShare)      // the share is 0
	UnknownClass  = Reason(cause.UnknownClass) // no such class
	BadCost       = Reason(cause.BadCost)      // cost under 1
	TenantEmpty   = Reason(cause.Each)         // the tenant's own limit is exhausted
	Sibling       = Reason(cause.Sibling)      // another charge of the same call was refused
	Reasons       = iota
)

// String returns the reason's name as used in metrics and headers.
func (r Reason) String() string {
	if r < Reasons {
		return [Reasons]string{
			"admitted", "class-empty", "budget-empty", "cost-over-burst", "no-share",
			"unknown-class", "bad-cost", "tenant-empty", "sibling-refused",
		}[r]
	}
	return "unknown"
}
