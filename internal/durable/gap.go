package durable

import (
	"context"
	"time"
)

// Gap is a record of possible data loss: some data of one kind may be missing. The same field names
// are used in the manifest and on the wire. Times are wall clock times.
type Gap struct {
	// ID is the same at all nodes that report the same event. It has at most 64 bytes.
	ID   string `json:"id"`
	Kind string `json:"kind"`
	// Cause describes the event for an operator. It is truncated to 600 bytes.
	Cause string `json:"cause"`
	// Data that was recorded between From and To may be missing. From is zero if the start is
	// unknown.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Expires is when the missing facts would have expired anyway. The alarm ends at that time.
	Expires time.Time `json:"expires"`
	// Accepted is when an operator accepted the loss, and Recovered when the facts came back.
	Accepted  time.Time `json:"accepted,omitzero"`
	Recovered time.Time `json:"recovered,omitzero"`
	// Missing lists the nodes' copies of the state whose absence caused the gap, if any. Fatal is
	// how many copies must be absent at once for data to be lost. The gap counts as recovered once
	// fewer are absent.
	Missing []Copy `json:"missing,omitempty"`
	Fatal   int    `json:"fatal,omitempty"`
	// Crash marks the last moments of a process that ended without a handover or a final save. Such
	// a gap makes an export a lower bound, but raises no alarm: it is recorded as accepted. On the
	// wire the prefix of the ID stands for the field.
	Crash bool `json:"crash,omitempty" msgpack:"-"`
}

// Open reports whether the gap still needs an operator's attention: it is not expired, accepted or
// recovered.
func (g *Gap) Open(now time.Time) bool {
	return now.Before(g.Expires) && g.Accepted.Before(g.To) && !g.Closed()
}

// Closed reports whether the missing facts have come back.
func (g *Gap) Closed() bool { return !g.Recovered.Before(g.To) }

// Gaps lets a [Kind] report a data loss that the [Driver] cannot detect by itself. Driver
// implements it. The methods are safe for concurrent use.
type Gaps interface {
	// Report records a gap. A zero To means the current time. A second report with the same ID
	// extends the first, and reopens it if it was accepted or recovered before the new To.
	Report(g Gap)
	// Recover records that the missing facts of a gap have been recovered.
	Recover(id string)
	// Accepted reports whether an operator has accepted the gap, at any node.
	Accepted(id string) bool
	// List returns the gaps of a kind, or of all kinds for "", oldest first. It leaves out the recovered ones.
	List(kind string) []Gap
	// Missing returns the gaps of all kinds, and adds provisional ones for the nodes whose fate is
	// undecided. Use it to find out whether data is exact. In the first seconds after a start
	// or a pause, it may wait for the peers' reports.
	Missing(ctx context.Context) []Gap
}
