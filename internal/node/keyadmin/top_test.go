package keyadmin

import (
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

func TestADeeplyNestedResponseIsMalformed(t *testing.T) {
	unknownField := "\x81\xa1x" + strings.Repeat("\x91", 8<<20) + "\x01"
	response, _ := msgpack.Marshal([]byte(unknownField))
	if parts := decodeResponse(response); parts != nil {
		t.Errorf("got %v", parts)
	}
}
