// Package hatch lets the HTTP door hand its own tickets to a cost.Bill, and adds nothing to the
// public API. A ticket knows more than an enforce.Verdict, and finds its tenant only once.
//
// A Hatch belongs to the owner of its bill.
package hatch

import "github.com/subak-io/subak/enforce/internal/admit"

// Hatch is embedded in cost.Bill, under an unexported name.
type Hatch struct{ tickets []admit.Ticket }

func (h *Hatch) open() *[]admit.Ticket { return &h.tickets }

// Tickets returns the place of a *cost.Bill's tickets.
func Tickets(bill interface{ open() *[]admit.Ticket }) *[]admit.Ticket { return bill.open() }
