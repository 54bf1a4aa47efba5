package api

import "context"

// CorrectPath takes a [Correction] and answers with [Corrected].
const CorrectPath = "/v1/correct"

// Correction sets how much of an allowance counts as used in the present window.
type Correction struct {
	Budget string `json:"budget,omitempty"` // needed if several fit
	Tenant string `json:"tenant,omitempty"` // a name or an ID; empty for the budget's own allowance
	Per    string `json:"per,omitempty"`    // day or month; needed if there are both
	Used   int64  `json:"used"`
}

// Corrected says what a correction did.
type Corrected struct {
	Budget string `json:"budget"`
	Unit   string `json:"unit"`
	Per    string `json:"per"`
	Amount int64  `json:"amount"`
	Before int64  `json:"before"`
	Used   int64  `json:"used"`
	// Confirmed says that a majority has the correction. If not, the node keeps sending it.
	Confirmed bool `json:"confirmed"`
}

// Correct changes a count for the whole cluster.
func (c *Client) Correct(ctx context.Context, correction Correction) (Corrected, error) {
	return post[Corrected](ctx, c, CorrectPath, correction)
}
