package keyadmin

import (
	"strings"
	"testing"
)

func TestADeeplyNestedResponseIsMalformed(t *testing.T) {
	unknownField := "\x81\xa1x" + strings.Repeat("\x91", 8<<20) + "\x01"
	if parts := decodeResponse(asBin([]byte(unknownField))); parts != nil {
		t.Errorf("got %v", parts)
	}
}
