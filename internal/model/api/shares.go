package api

import (
	"context"
	"time"
)

// Shares is what a node enforces at this instant. Unlike [Status], which is a
// snapshot that may be a quarter of a second old, it is read from the data plane
// when asked, without the decision loop, so it can be asked for often.
type Shares struct {
	Time    time.Time `json:"time"`
	Budgets []Share   `json:"budgets"`
}

// Share is one budget's part of [Shares], in units per second.
type Share struct {
	Name    string    `json:"name"`
	Total   float64   `json:"total"`
	Classes []float64 `json:"classes"` // by priority
}

// Shares asks what the node enforces now.
func (c *Client) Shares(ctx context.Context) (Shares, error) {
	return get[Shares](ctx, c, "/v1/shares", nil)
}

// ShareTotal adds up the shares of one budget from the statuses of several nodes. Those are taken
// at different moments, so a loan that has just moved can show both in its lender's share and in
// its borrower's. A loan therefore counts at a borrower only as far as lenders show it too.
type ShareTotal struct{ shares, lent, borrowed float64 }

// Add counts one node.
func (t *ShareTotal) Add(b Budget) {
	t.shares, t.lent, t.borrowed = t.shares+b.Share, t.lent+b.Lent, t.borrowed+b.Borrow
}

// Sum returns the total in units per second.
func (t *ShareTotal) Sum() float64 { return t.shares - max(0, t.borrowed-t.lent) }
