package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestTopShowsAFloodByClassAndNodeAndEscapesItsHost(t *testing.T) {
	rates := api.Rates{Admitted: 100, Refused: 900}
	p := &page{}
	p.refusedKeys(&api.RefusedKeys{Floods: &api.Overload{Seconds: 30, Nodes: 2, Missing: []string{"syd"}, List: []api.Overloaded{
		{
			Name: "site", Title: "a\x1b[2J.example", Unit: "/s", Limit: 100, Rates: rates, MoreNodes: 3,
			Classes: []api.ClassRates{{Name: "cleared", Rates: api.Rates{Admitted: 9, Refused: 41}}}, Nodes: []api.NodeRates{{Name: "fra", Rates: rates}},
		},
		{Name: "plain", Fingerprint: "fp:1", Unit: "/s", RefusalsOnly: true, Rates: api.Rates{Refused: 5}, Nodes: []api.NodeRates{{Name: "ams", Rates: api.Rates{Refused: 5}}}},
	}}})
	got := strings.Join(strings.Fields(p.text.String()), " ")
	for _, want := range []string{
		`"a\x1b[2J.example" in site: 100/s admitted, limit 100/s, 900/s refused`, "class cleared 9/s 41/s 82.0%", "node fra 100/s 900/s 90.0% and 3 more nodes",
		"fp:1 in plain: 5/s refused", "node ams - 5/s -", "No answer from syd, so the rates may be too low",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in:\n%s", want, p.text.String())
		}
	}
}
