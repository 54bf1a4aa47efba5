// Package billstate gives the HTTP frontend access to the internal state of a cost.Bill, without
// adding to the public API of package cost.
//
// The frontend (package charging) supplies its own admission tickets, because a ticket has more
// detail than an enforce.Verdict and looks up its tenant only once. It also exchanges a [Call] with
// the bill's meters.
//
// Like its bill, a [State] is not safe for concurrent use.
package billstate

import (
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// State is embedded in cost.Bill under an unexported name.
type State struct {
	tickets []admit.Ticket
	call    Call
}

// Call holds the data that the HTTP frontend and the meters of a bill exchange.
type Call struct {
	// Request is nil unless the frontend has parsed the request as a language model call.
	Request *llm.Request
	// Interrupted is set if the response broke off while the client was still connected.
	Interrupted bool
	// SoFar has the tokens that the response has stated or shown, as of the last Progress.
	SoFar llm.Tally

	// The remaining fields are set by the meter that ended last. In a WebSocket session, Usage
	// grows with each turn.
	Spent  int64 // the part of the meter's charge that the caller actually used
	Usage  llm.Usage
	Outage bool // the backend failed before producing any output
}

func (h *State) state() *State { return h }

// CallOf returns the Call of a *cost.Bill.
func CallOf(bill interface{ state() *State }) *Call { return &bill.state().call }

// Tickets returns a pointer to the admission tickets of a *cost.Bill.
func Tickets(bill interface{ state() *State }) *[]admit.Ticket { return &bill.state().tickets }
