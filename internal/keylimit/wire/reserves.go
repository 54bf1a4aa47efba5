package wire

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

// Session says what the sender has delivered since it last found the receiver live. It precedes a hello, and is
// left out if it is zero.
type Session struct {
	// HandedOver is set once the receiver has the sender's counts of the slots that it stores.
	HandedOver bool
	// GrantsReserves lets the receiver use its local reserves of the sender's keys; see replication/reserves.go.
	GrantsReserves bool
}

// Code reads or writes the item.
func (s *Session) Code(c *Coder) {
	c.flag(&s.HandedOver)
	c.flag(&s.GrantsReserves)
}

// Closure ends the receiver's local reserve of a key for some time.
type Closure struct {
	ID     uint64
	Number uint64 // echoed in Closed; 0 asks for no confirmation
	For    time.Duration
	// PastHalf is set if the key has used half of its amount, and not only half of one side's part.
	PastHalf bool
}

// Code reads or writes the item.
func (m *Closure) Code(c *Coder) {
	c.id(&m.ID)
	c.word(&m.Number)
	c.span(&m.For)
	c.flag(&m.PastHalf)
}

// Closed confirms a Closure. The receiver has all that the sender has admitted, except for Debt. Rule is not sent if Debt is 0.
type Closed struct {
	ID, Number uint64
	Debt       int64
	Rule       count.Rule
}

// Code reads or writes the item.
func (m *Closed) Code(c *Coder) {
	c.id(&m.ID)
	c.word(&m.Number)
	c.amount(&m.Debt)
	if m.Debt > 0 {
		c.rule(&m.Rule)
	}
}
