package durable

import "time"

// Gap records that facts of one kind may be missing. The JSON is that of the manifest and of the
// wire. Times are of the wall clock.
type Gap struct {
	// ID is the same at all nodes that report the same event. It has at most 64 bytes.
	ID   string `json:"id"`
	Kind string `json:"kind"`
	// Cause says what has happened, in words for an operator. It is cut at 600 bytes.
	Cause string `json:"cause"`
	// What was recorded between From and To may be missing. From is zero if the start is not known.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Expires is when the missing facts no longer matter, and the alarm ends.
	Expires time.Time `json:"expires"`
	// Accepted is when an operator accepted the loss, and Recovered when the facts came back.
	Accepted  time.Time `json:"accepted,omitzero"`
	Recovered time.Time `json:"recovered,omitzero"`
	// Missing are the copies whose absence is the cause, if any. The gap is recovered once fewer than
	// Fatal of them are absent.
	Missing []Copy `json:"missing,omitempty"`
	Fatal   int    `json:"fatal,omitempty"`
}

// Open reports whether the gap still needs an operator.
func (g *Gap) Open(now time.Time) bool {
	return now.Before(g.Expires) && g.Accepted.Before(g.To) && !g.Closed()
}

// Closed reports whether the missing facts have come back.
func (g *Gap) Closed() bool { return !g.Recovered.Before(g.To) }

// Gaps is how a kind reports a loss that only it can see. The driver implements it. The methods
// are cheap and safe for concurrent use.
type Gaps interface {
	// Report records a gap. A zero To is the present. A second report with the same ID extends the
	// first, and opens it again if it was accepted or recovered before its new To.
	Report(g Gap)
	// Recover says that the facts of a gap have come back.
	Recover(id string)
	// Accepted reports whether an operator has accepted the gap, at any node.
	Accepted(id string) bool
	// List returns the gaps of a kind, or of all kinds for "", oldest first. It leaves out the recovered ones.
	List(kind string) []Gap
}
