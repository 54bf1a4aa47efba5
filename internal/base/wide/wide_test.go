package wide

import (
	"math/big"
	"testing"

	"pgregory.net/rapid"
)

func TestMulDivIsExactOrSaturates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) int64 { return rapid.Int64Min(0).Draw(t, name) }
		a, b, c, most := draw("a"), draw("b"), draw("c"), draw("most")
		want := most
		if q := new(big.Int).Mul(big.NewInt(a), big.NewInt(b)); c > 0 && q.Quo(q, big.NewInt(c)).IsInt64() {
			want = min(q.Int64(), most)
		}
		if got := MulDiv(a, b, c, most); got != want {
			t.Fatalf("%d*%d/%d = %d, want %d", a, b, c, got, want)
		}
	})
}
