package wide

import (
	"math/big"
	"testing"

	"pgregory.net/rapid"
)

func TestMulDivIsExactOrSaturates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) int64 { return rapid.Int64Min(0).Draw(t, name) }
		a, b, c, limit := draw("a"), draw("b"), draw("c"), draw("most")
		want := limit
		if q := new(big.Int).Mul(big.NewInt(a), big.NewInt(b)); c > 0 && q.Quo(q, big.NewInt(c)).IsInt64() {
			want = min(q.Int64(), limit)
		}
		if got := MulDiv(a, b, c, limit); got != want {
			t.Fatalf("%d*%d/%d = %d, want %d", a, b, c, got, want)
		}
	})
}
