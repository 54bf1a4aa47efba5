package wire

import "time"

// MaxWaitMarks is the maximum number of marks in a Waitlist, chosen so that it fits in a packet.
const MaxWaitMarks = 32

// Waitlist describes the calls that are queued for one key at the sender; see replication/waitlists.go.
type Waitlist struct {
	ID       uint64
	Number   uint64        // the item with the highest number replaces the others
	Pace     time.Duration // the time that the sender needs to admit one call
	Unserved time.Duration // the time since it last admitted one
	Marks    []WaitMark    // by falling age; empty if no call waits
}

// WaitMark gives the number and the total cost of the calls that have waited for at least Age.
type WaitMark struct {
	Age          time.Duration
	Calls, Units int64
}

// Code reads or writes the item.
func (w *Waitlist) Code(c *Coder) {
	c.id(&w.ID)
	c.word(&w.Number)
	c.span(&w.Pace)
	c.span(&w.Unserved)
	for i := range List(c, &w.Marks, MaxWaitMarks) {
		m := &w.Marks[i]
		c.span(&m.Age)
		c.amount(&m.Calls)
		c.amount(&m.Units)
	}
}
