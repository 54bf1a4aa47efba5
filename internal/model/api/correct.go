package api

import "context"

// CorrectPath is the route that takes a [Correction] and returns [Corrected].
const CorrectPath = "/v1/correct"

// Correction sets how much of an allowance counts as used in the current day or month.
type Correction struct {
	Budget string `json:"budget,omitempty"` // required if several budgets match
	Tenant string `json:"tenant,omitempty"` // a name or an ID; empty for the budget's own allowance
	Per    string `json:"per,omitempty"`    // day or month; required if both allowances exist
	Used   int64  `json:"used"`
}

// Corrected is the result of a correction.
type Corrected struct {
	Budget string `json:"budget"`
	Unit   string `json:"unit"`
	Per    string `json:"per"`
	Amount int64  `json:"amount"`
	Before int64  `json:"before"`
	Used   int64  `json:"used"`
	// Confirmed is true if a majority of nodes has the correction. Otherwise the node keeps
	// resending it.
	Confirmed bool `json:"confirmed"`
}

// Correct changes a count for the whole cluster.
func (c *Client) Correct(ctx context.Context, correction Correction) (Corrected, error) {
	return post[Corrected](ctx, c, CorrectPath, correction)
}
