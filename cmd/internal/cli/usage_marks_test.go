package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestTheBillShowsWhatIsEstimatedOrUnpriced(t *testing.T) {
	bill := &api.Usage{Month: "2031-03", EstimatedUSD: "1.25", Lines: []api.UsageLine{{
		Team: "search", Model: "lark", Calls: 3, Guessed: 1, USD: "5.00", EstimatedUSD: "1.25",
		UnpricedReasons: []api.UsageReason{{Reason: "tier:turbo", Calls: 2}}, IgnoredFields: []string{"moon_cost"},
		Kinds: []api.UsageKind{{Kind: "cached_audio", Tokens: 7, USD: "1.00"}, {Kind: "images", Tokens: 9, USD: "4.00"}},
	}}}
	var out strings.Builder
	billPage(bill).lines("", bill.CSV()).writeTo(&out)
	for _, want := range []string{
		"search lark 3 0 7 0 0 $5.00 $1.25", "UNPRICED: tier:turbo in 2 calls of search to lark.", "IGNORED: moon_cost",
		"lark,estimated_microdollars,1250000,0.00", "lark,unpriced:tier:turbo,2,0.00", "lark,ignored:moon_cost,3,0.00",
	} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%q is missing in\n%s", want, &out)
		}
	}
}
