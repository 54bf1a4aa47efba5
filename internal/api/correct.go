package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
)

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
func (c *Client) Correct(ctx context.Context, correction Correction) (done Corrected, err error) {
	body, err := json.Marshal(correction)
	if err == nil {
		err = c.exchange(ctx, http.MethodPost, CorrectPath, nil, bytes.NewReader(body), &done)
	}
	return done, err
}
