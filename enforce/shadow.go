package enforce

import (
	"strings"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// In shadow mode a request passes at once. If enforcement would have let it wait, its first attempt says
// little about its outcome, so a copy of its ticket waits without it; see tokenwait.Prediction.

// shadow reports whether the ticket passes whatever its cause.
func (t *Ticket) shadow() bool { return t.Limiter.shadow && !t.detached }

// Deferred reports whether the ticket has passed only because of shadow mode, and was not counted
// because of [Ticket.Defers].
func (t *Ticket) Deferred() bool { return t.Defers && !t.Peek && t.why != cause.None && t.OK() }

// Detach returns an undecided copy of the ticket that is decided as without shadow mode. It shares no
// memory with the request, which it may outlive.
func (t *Ticket) Detach() Ticket {
	r := t.Request
	r.Name = strings.Clone(r.Name)
	return Ticket{Limiter: t.Limiter, Request: r, Extra: t.Extra, Guessed: t.Guessed, Unsure: t.Unsure, detached: true}
}
