// Package billstate lets the HTTP door hand its own tickets to a cost.Bill, and adds nothing to the
// public API. A ticket knows more than an enforce.Verdict, and finds its tenant only once.
//
// A Hatch belongs to the owner of its bill.
package billstate

import (
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// State is embedded in cost.Bill, under an unexported name.
type State struct {
	tickets []admit.Ticket
	call    Call
}

// Call is what the door and the meters of a bill tell each other.
type Call struct {
	// Request is nil unless the door has read the request as one to a language model.
	Request *llm.Request
	// Interrupted says that the exchange broke off while the client was still waiting.
	Interrupted bool

	// The meter that has ended last sets the rest. In a session, Used grows with each turn.
	Spent  int64 // the part of its charge that the caller has used
	Usage  llm.Usage
	Outage bool // the backend has failed before any output
}

func (h *State) state() *State { return h }

// CallOf returns the call of a *cost.Bill.
func CallOf(bill interface{ state() *State }) *Call { return &bill.state().call }

// Tickets returns the place of a *cost.Bill's tickets.
func Tickets(bill interface{ state() *State }) *[]admit.Ticket { return &bill.state().tickets }
