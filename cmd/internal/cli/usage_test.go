package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/model/api"
)

func TestTheBillIsATableForPeopleAndExactForPrograms(t *testing.T) {
	kinds := []api.UsageKind{{Kind: "input", Tokens: 1_200_000, USD: "3.00"}, {Kind: "cached_input", Tokens: 4000, USD: "0.005"}, {Kind: "reasoning", Tokens: 150_000_000, USD: "1500.00"}}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(api.Usage{
			Month: "<" + r.URL.Query().Get("month") + ">", Since: time.Unix(0, 0), USD: "1503.00500014",
			Lines: []api.UsageLine{
				{Team: "ads", Model: "own", Calls: 2, Unpriced: 2, UnpricedReasons: []api.UsageReason{{Reason: spending.NoPrices, Calls: 2}}, USD: "0.00", Kinds: []api.UsageKind{{Kind: "output", Tokens: 9, USD: "0.00"}}},
				{Team: "search", Model: "lark", Calls: 1200, Guessed: 1, USD: "1503.005", Kinds: kinds},
				{Team: "search", Model: "vectors", Calls: 1, USD: "0.00000014", Kinds: []api.UsageKind{{Kind: "input", Tokens: 7, USD: "0.00000014"}}},
			},
			Nodes: []api.UsageNode{{Name: "a", State: api.UsageCurrent}, {Name: "b", State: api.UsageStopped}, {Name: "c", State: api.UsageMissing}},
			Gaps:  []string{"c does not answer"},
		})
	}))
	defer node.Close()
	var all strings.Builder
	for _, args := range []string{"--month", "--month 2031-03 --csv", "--month=2031-13", "2031-03", "--csv --json"} {
		r := subak(t, nil, append([]string{"usage", "--admin", node.Listener.Addr().String()}, strings.Fields(args)...)...)
		all.WriteString("$ subak usage " + args + "\n" + r.out + r.err + "\n")
	}
	golden(t, "usage", all.String())
}

func TestUsageShowsTheHeaviestTenantsAndSumsAll(t *testing.T) {
	tenants := &api.TenantUsage{Months: []string{"2031-03"}, Nodes: []api.UsageNode{{Name: "a", State: api.UsageCrashed}}, Gaps: []string{"a has crashed"}}
	for i := range int64(tenantsShown + 2) {
		tenants.Lines = append(tenants.Lines, api.TenantUsageLine{Budget: "api", Class: "default", Tenant: fmt.Sprintf("%016x", i), Total: api.Totals{Requests: 1, Used: 100 - i}})
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(api.Usage{Month: "2031-03", Complete: true, Tenants: tenants})
	}))
	defer node.Close()
	const lightest = "0000000000000015"
	for args, c := range map[string]struct {
		has   []string
		lacks string
	}{
		"":                {[]string{"1,969", "2 more tenants", "INCOMPLETE: a has crashed"}, lightest},
		"--tenants":       {[]string{"1,969", lightest}, "more tenants"},
		"--tenants --csv": {[]string{"2031-03,api,default," + lightest + ",,1,79,0,0\n", "warning: a has crashed"}, "(all)"},
		"--csv":           {[]string{"month,team,model", "add --tenants"}, lightest},
	} {
		r := subak(t, nil, append([]string{"usage", "--admin", node.Listener.Addr().String()}, strings.Fields(args)...)...)
		for _, want := range c.has {
			if got := r.out + r.err; !strings.Contains(got, want) || strings.Contains(got, c.lacks) {
				t.Errorf("usage %s: want %q without %q, got:\n%s", args, want, c.lacks, got)
			}
		}
	}
}
