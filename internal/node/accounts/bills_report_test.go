package accounts

import (
	"testing"

	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
)

func TestNamesStayTextInTheCSV(t *testing.T) {
	line := &spending.Line{Key: spending.Key{Team: "=cmd|' /C x'!A0", Model: "-a,\"b\"\n\x1b[2J"}, Calls: 1, Tokens: pricing.Tokens{pricing.Input: 2}}
	bill := usageOf("2031-03", []*spending.Line{line})
	if got, want := bill.CSV()[2], "2031-03,%3Dcmd%7C%27%20/C%20x%27%21A0,%2Da%2C%22b%22%0A%1B%5B2J,input,2,0.00"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
