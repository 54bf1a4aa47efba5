package wire

import (
	"encoding/hex"
	"testing"
)

// Released nodes decode this item, so its bytes must not change.
func TestTheEncodingOfReliabilityIsStable(t *testing.T) {
	r := Reliability{Demotes: true}
	r.Late.Add(2)
	c := NewWriter()
	r.Code(c.Begin(KindReliability))
	if got, want := hex.EncodeToString(c.Take()), "1701040001"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
