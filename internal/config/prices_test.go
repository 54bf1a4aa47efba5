package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

const (
	pricedBase = `cluster: {name: c, single: true, data_dir: d}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: calls, limit: 500/min}, {name: tokens, limit: 200k tokens/min}]
`
	pricedDoor   = "listeners: [{name: g, listen: 127.0.0.1:8080, trusted_peers: [127.0.0.1/32], tenant: {header: X-Team}, backends: [{url: 'http://127.0.0.1:1'}], budget: calls, charges: [{budget: tokens, measure: llm-tokens}]}]\n"
	pricedModels = "prices: {models: {m: {input: 2.50, output: 10}}}\n"
)

func spend(fields string) string {
	return "key_limits: [{name: spend, per: {tenant: true}, " + fields + "}]\n"
}

func TestDollarsAreReadInTheirUsualSpellings(t *testing.T) {
	for text, want := range map[string]string{
		"$500/month": "$500/month", "500 USD/month": "$500/month", "500USD/month": "$500/month", "USD 500 per month": "$500/month", "500$/day": "$500/day",
		"$0.50/day": "$0.50/day", "$2.5k/month": "$2500/month", "$70M/month": "$70000000/month", "$0.000001/s": "$0.000001/s", "$0/month": "blocked", "unlimited": "unlimited",
		"$71M/month": "more than $70M", "$0.0000001/s": "finer than", "$1,500/month": "comma", "$-5/day": "not a plain number", "$500": "no period",
		"00/month": "single quotes", "50/month": "single quotes", "bash.50/day": "single quotes", "5k tokens/day": "not in dollars",
	} {
		allowed, err := ParseKeyAllowed(money.Unit, text)
		if err == nil && allowed.Format(money.Unit) != want || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(want, "/")) {
			t.Errorf("%s: got %v, %v; want %s", text, allowed.Format(money.Unit), err, want)
		}
	}
}

func TestPricesAreExactAndSurviveBeingPrinted(t *testing.T) {
	table := write(t, "\ufeff{\r\n\"azure/big\": {\"input_cost_per_token\": 1e-6, \"output_cost_per_token\": 3e-6}}\r\n")
	text := pricedBase + pricedDoor + spend("limit: $500/month, keys: {search: 2000 USD/month}") +
		fmt.Sprintf("prices: {file: %q, providers: [azure], default: {like: big}, models: {gpt-4.1: {input: $0.1, output: 1.1250}, Prod: {like: big}}}\n", table)
	for range 2 {
		c, err := Parse("f", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		read, _ := c.Prices.ReadTable()
		for model, want := range map[string]string{"GPT-4.1": "100000 1125000", "prod": "1000000 3000000", "else": "1000000 3000000"} {
			if p, _ := c.PriceList(read).Find(model); fmt.Sprint(p.Standard(pricing.Input), p.Standard(pricing.Output)) != want {
				t.Errorf("%s costs %+v, want %s", model, p, want)
			}
		}
		if s := c.Summary().KeyLimits[0]; s.Limit != "$500 in each calendar month" || strings.Contains(strings.Join(c.Warnings(), "\n"), "prices") {
			t.Errorf("the summary is %+v, with the warnings %q", s, c.Warnings())
		}
		if words := c.Summary().Prices; !strings.Contains(words, "first those of azure; other models have the default; a call is refused if its tier or tool has no price") {
			t.Error(words)
		}
		c.KeyLimits[0].Keys = nil // they are printed redacted
		printed, _ := c.YAML()
		text = string(printed)
	}
}

func TestTheDomainOfABackendNamesItsProvider(t *testing.T) {
	const entry = `{"input_cost_per_token": 1e-6, "output_cost_per_token": 1e-6}`
	table := write(t, fmt.Sprintf(`{"m": %s, "north/m": %[1]s, "south_ai/m": %[1]s}`, entry))
	for host, want := range map[string]string{"api.north.example": "north/m", "eu.api.south.example": "south_ai/m", "north.west.example": "m"} {
		c, err := Parse("f", []byte(pricedBase+strings.Replace(pricedDoor, "127.0.0.1:1", host, 1)+fmt.Sprintf("prices: {file: %q}", table)))
		if err != nil {
			t.Fatal(err)
		}
		if read, _ := c.Prices.ReadTable(); c.PriceList(read).Lookup("m").Name != want {
			t.Errorf("%s has the price of %s, want %s", host, c.PriceList(read).Lookup("m").Name, want)
		}
	}
}

func TestAModelsOwnPriceOverridesOnlyItsFieldsInTheTable(t *testing.T) {
	const entry = `{"input_cost_per_token": 2e-6, "output_cost_per_token": 8e-6, "input_cost_per_token_priority": 4e-6, "cache_creation_input_token_cost": 3e-6,
		"search_context_cost_per_query": {"search_context_size_medium": 0.01}}`
	table := write(t, fmt.Sprintf(`{"m": %s, "m-2031-05-06": %[1]s, "m-mini": {"input_cost_per_token": 1e-6, "output_cost_per_token": 1e-6}}`, entry))
	used := pricing.Tokens{pricing.Input: 1e6, pricing.CacheWrite: 1e6, pricing.Output: 1e6, pricing.Searches: 1000}
	for _, tc := range []struct {
		models, requested, served string
		tier                      pricing.Tier
		want                      string
	}{
		{"m: {input: 1, output: 4}", "m", "m", "", "16.50"},
		{"m: {input: 1, output: 4}", "m", "m-2031-05-06", "", "16.50"},
		{"m: {input: 1, output: 4}", "m-mini", "m", "", "16.50"},
		{"m: {input: 10}", "m", "", pricing.Priority, "68.00"},
		{"m: {searches: 25}", "m", "", "", "38.00"},
		{"m: {input: 0, output: 0}", "m", "m-2031-05-06", "", "0.00"},
		{"own: {input: 4, output: 4, searches: 10}", "own", "", "", "23.00"},
	} {
		c, err := Parse("f", []byte(pricedBase+pricedDoor+fmt.Sprintf("prices: {file: %q, models: {%s}}", table, tc.models)))
		if err != nil {
			t.Fatal(err)
		}
		read, _ := c.Prices.ReadTable()
		list := c.PriceList(read)
		q := list.Served(list.Lookup(tc.requested), tc.served).Quote(&used, 1, &pricing.Mode{Tier: tc.tier})
		if got := q.Costs.Total().String(); got != tc.want {
			t.Errorf("%+v: got $%s", tc, got)
		}
		if p := c.PriceList(nil).Lookup("m"); p != nil && !strings.Contains(tc.models, "output") {
			t.Errorf("%s: without the table, the price is %+v", tc.models, p)
		}
	}
}

func TestTheTablesKindsOfTokenFollowAnOverrideOfTheirGeneralKind(t *testing.T) {
	table := write(t, `{"m": {"input_cost_per_token": 3e-6, "output_cost_per_token": 15e-6, "output_cost_per_reasoning_token": 15e-6,
		"cache_read_input_token_cost": 3e-7, "cache_creation_input_token_cost": 3.75e-6, "cache_creation_input_token_cost_above_1hr": 6e-6}}`)
	for fields, want := range map[string][4]pricing.Rate{ // in cents for a million
		"input: 6":                  {60, 750, 1200, 1500},
		"output: 30":                {30, 375, 600, 3000},
		"input: 6, cache_write: 15": {60, 1500, 2400, 1500},
		"input: 6, cached_input: 1": {100, 750, 1200, 1500},
	} {
		c, err := Parse("f", []byte(pricedBase+pricedDoor+fmt.Sprintf("prices: {file: %q, models: {m: {%s}}}", table, fields)))
		if err != nil {
			t.Fatal(err)
		}
		read, _ := c.Prices.ReadTable()
		price := c.PriceList(read).Lookup("m")
		for i, kind := range []pricing.Kind{pricing.CachedInput, pricing.CacheWrite, pricing.CacheWriteHour, pricing.Reasoning} {
			if got := price.Standard(kind); got != want[i]*10_000 {
				t.Errorf("%s: %v costs %d, want %d", fields, kind, got, want[i]*10_000)
			}
		}
	}
}

func TestDollarsThatNothingCanCountAreRefusedWithTheCause(t *testing.T) {
	dollars := spend("limit: $500/month")
	prices := func(text string) string { return pricedBase + pricedDoor + "prices: " + text + "\n" }
	for _, c := range []struct{ text, want string }{
		{pricedBase + pricedDoor + dollars, "there are no prices"},
		{pricedBase + pricedModels + dollars + "listeners: [{name: g, listen: 127.0.0.1:8080, check: {enabled: true}, budget: calls}]", "no listener measures tokens"},
		{pricedBase + pricedModels + pricedDoor + spend("limit: $5/day, cost_of: tokens"), "dollars come from prices"},
		{pricedBase + pricedModels + pricedDoor + spend("limit: $5/day, keys: {a: 2000/month}"), "not in dollars"},
		{pricedBase + pricedModels + pricedDoor + spend("limit: 5 dollars/day"), "write it as $500/month"},
		{strings.Replace(pricedBase, "500/min", "$5/min", 1), "only key_limits count"},
		{strings.Replace(pricedBase, "500/min", "500/min, allowances: [500 USD/month]", 1), "only key_limits count"},
		{prices("{}"), "has no price"},
		{pricedBase + pricedModels + "listeners: [{name: g, listen: 127.0.0.1:8080, budget: calls, backends: [{url: 'http://127.0.0.1:1'}]}]", "has no effect"},
		{prices("{models: {m: {input: 1}}}"), "output: is missing"},
		{prices("{models: {m: {input: -1, output: 1}}}"), "not a decimal number"},
		{prices("{models: {m: {like: n}}}"), `"n" has no price`},
		{prices(`{models: {"gpt-*": {input: 1, output: 1}}}`), "prices.default is for all other models"},
		{prices(fmt.Sprintf("{file: %q}", write(t, "<html>"))), "not a JSON object"},
		{prices("{providers: [azur], default: {input: 1, output: 1}}"), "begins with azur/"},
		{pricedBase + pricedModels + "listeners: [{name: g, listen: 127.0.0.1:8080, budget: calls, backends: [{url: 'http://127.0.0.1:1', charges: [{budget: tokens, measure: llm-tokens}]}, {url: 'http://127.0.0.1:2'}]}]", "free at the others"},
	} {
		if _, err := Parse("f", []byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q, for\n%s", err, c.want, c.text)
		}
	}
}

func TestADeploymentNeedsAPriceOnlyWhereItsCallsAreMeasured(t *testing.T) {
	const measure, prod = "charges: [{budget: tokens, measure: llm-tokens}]", "url: 'http://127.0.0.1:1/openai/deployments/prod'"
	const measuredElsewhere = "backends: [{" + prod + "}], rules: [{match: {path: /chat}, backends: [{url: 'http://127.0.0.1:2'}], " + measure + "}]"
	for listener, needsPrice := range map[string]bool{
		"backends: [{" + prod + "}], " + measure:                                       true,
		"backends: [{" + prod + ", " + measure + "}]":                                  true,
		"backends: [{" + prod + "}], rules: [{match: {path: /chat}, " + measure + "}]": true,
		measuredElsewhere: false,
		measuredElsewhere + ", auth: {key_file: teams.txt}":                                       true,
		"backends: [{" + prod + ", budget: calls}, {url: 'http://127.0.0.1:2', " + measure + "}]": true,
	} {
		_, err := Parse("f", []byte(pricedBase+pricedModels+"listeners: [{name: g, listen: 127.0.0.1:8080, budget: calls, "+listener+"}]\n"))
		if (err != nil) != needsPrice || needsPrice && !strings.Contains(err.Error(), `selects the model "prod"`) {
			t.Errorf("%s: got %v", listener, err)
		}
	}
}
