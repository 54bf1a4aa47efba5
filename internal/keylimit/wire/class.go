package wire

import "time"

// ClassState is the state of one class of a key; see replication/class_states.go. An owner sends it to
// every node when the class is overloaded, and to one node before a response.
type ClassState struct {
	ID                  uint64        // of the class's reserve bucket
	Overloaded, Flooded time.Duration // how long each state lasts
	// Credit is the number of units that the receiver may admit without tokens. It is sent only if
	// HasCredit is set, in reply to a token request with Spare.
	HasCredit bool
	Credit    int64
}

// Code reads or writes the item.
func (s *ClassState) Code(c *Coder) {
	c.id(&s.ID)
	c.span(&s.Overloaded)
	c.span(&s.Flooded)
	c.flag(&s.HasCredit)
	if s.HasCredit {
		c.amount(&s.Credit)
	}
}

// Refusals reports to an owner the requests of a class for which the sender had no tokens.
type Refusals struct {
	ID     uint64 // of the class's reserve bucket
	Weight int64  // 1 for each request that has queued; one that could not queue counts for more
}

// Code reads or writes the item.
func (r *Refusals) Code(c *Coder) {
	c.id(&r.ID)
	c.amount(&r.Weight)
}
