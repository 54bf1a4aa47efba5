package money

import (
	"math/big"
	"testing"

	"pgregory.net/rapid"
)

func TestDecimalMatchesExactArithmetic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[0-9]{1,4}(\.[0-9]{1,20})?([eE](-[0-9]{1,2}|\+?[0-9]))?`).Draw(t, "text")
		exactly, _ := new(big.Rat).SetString(text)
		exactly.Mul(exactly, big.NewRat(1e12, 1))
		half := new(big.Rat).Add(exactly, big.NewRat(1, 2))
		want := new(big.Int).Quo(half.Num(), half.Denom())
		n, exact, err := Decimal(text, 12)
		if err != nil && want.Cmp(big.NewInt(1e18)) < 0 || err == nil && (big.NewInt(n).Cmp(want) != 0 || exact != exactly.IsInt()) {
			t.Fatalf("got %d, exact %v, error %v; want %v", n, exact, err, want)
		}
	})
	if n, exact, _ := Decimal("2.5e-12", 12); n != 3 || exact {
		t.Errorf("half a picodollar is rounded to %d", n-2)
	}
	for _, text := range []string{"", ".", "-1", "1e", "1e99999", "NaN", "0x10", "1.2.3", "1 000", "1e20"} {
		if n, _, err := Decimal(text, 0); err == nil {
			t.Errorf("%q was read as %d", text, n)
		}
	}
}
