package api

import (
	"context"
	"time"
)

// Shares holds the rates that a node is enforcing right now. They are read directly from the data
// plane, bypassing the decision loop, so they are cheap to poll. A Status can be a quarter of a
// second old.
type Shares struct {
	Time    time.Time `json:"time"`
	Budgets []Share   `json:"budgets"`
}

// Share is the rate that a node enforces for one budget, in units per second.
type Share struct {
	Name    string    `json:"name"`
	Total   float64   `json:"total"`
	Classes []float64 `json:"classes"` // one rate per class, highest priority first
}

// Shares returns the rates that the node is enforcing right now.
func (c *Client) Shares(ctx context.Context) (Shares, error) {
	return get[Shares](ctx, c, "/v1/shares", nil)
}

// ShareTotal adds up one budget's shares from the statuses of several nodes. The statuses are taken
// at different times, so a new loan can appear in both the lender's and the borrower's share.
// Borrowed capacity therefore counts only up to the total that lenders report as lent.
type ShareTotal struct{ shares, lent, borrowed float64 }

// Add counts one node.
func (t *ShareTotal) Add(b Budget) {
	t.shares = t.shares + b.Share
	t.lent = t.lent + b.Lent
	t.borrowed = t.borrowed + b.Borrow
}

// Sum returns the total in units per second.
func (t *ShareTotal) Sum() float64 { return t.shares - max(0, t.borrowed-t.lent) }
