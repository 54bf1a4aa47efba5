package wire

import (
	"encoding/hex"
	"testing"
	"time"
)

// Released nodes decode this item, so its bytes must not change.
func TestTheEncodingOfAWaitlistIsStable(t *testing.T) {
	list := Waitlist{ID: 1 << 60, Number: 7, Pace: 80 * time.Millisecond, Unserved: time.Second, Marks: []WaitMark{{Age: 2 * time.Second, Calls: 3, Units: 40}}}
	c := NewWriter()
	list.Code(c.Begin(KindWaitlist))
	if got, want := hex.EncodeToString(c.Take()), "15cf100000000000000007ce04c4b400ce3b9aca0001ce773594000328"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
