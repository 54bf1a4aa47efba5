package membership

import (
	"math/rand/v2"
	"testing"
)

func TestAnyBytesDecodeToAValidStateOrNone(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	for i := range 100_000 {
		b := make([]byte, i%14)
		_, _ = source.Read(b)
		n, ok := parseState(b)
		if again, _ := parseState(n.append(nil)); again != n || n.weight < 0 || n.weight > weightMax || !ok && n != (nodeState{}) {
			t.Fatalf("%x is read as %+v, then as %+v", b, n, again)
		}
	}
}

func TestAStateWithoutAWeightIsRefused(t *testing.T) {
	for _, truncated := range [][]byte{{leaving}, {leaving, 0x80}} {
		if n, ok := parseState(truncated); ok {
			t.Errorf("%x is read as %+v", truncated, n)
		}
	}
}
