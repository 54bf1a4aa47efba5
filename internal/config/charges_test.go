package config

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/cost"
)

const oneNode = "cluster: {name: c, single: true}\nnode: {name: a}\nnodes: [{name: a}]\n"

func TestUnitsMayBeAnyPlural(t *testing.T) {
	for text, unit := range map[string]Unit{
		"120000 tokens/min": " tokens/s", "120k tokens per minute": " tokens/s", "0.12Mtokens/min": " tokens/s",
		"2000 ms/s": " ms/s", "2000 keys/s": " keys/s", "2k requests/s": Requests,
	} {
		got, err := ParseAmount(text)
		if again, _ := ParseAmount(got.String()); err != nil || got != (Amount{2000 * allocator.Unit, unit}) || again != got {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"5 megabytes/s", "5 kilobits/s", "5 mtokens/s", "5 million tokens/s", "5 averylongnameofunits/s"} {
		if got, err := ParseAmount(text); err == nil {
			t.Errorf("%s was read as %v", text, got)
		}
	}
}

func TestAGatewayWithItsOwnSizesLoads(t *testing.T) {
	c, err := Parse("x", []byte(oneNode+`budgets: [{name: calls, limit: 60/min}, {name: tokens, limit: 100000 tokens/min}]
listeners:
  - name: gateway
    listen: 127.0.0.1:8080
    backends: [{url: "http://127.0.0.1:9000"}]
    budget: calls
    rules:
      - match: {method: [POST]}
        charges: [{budget: tokens, measure: llm-tokens, cost: 2000, max: 50000, estimate: recent, ask_usage: true}]
`))
	if err != nil {
		t.Fatal(err)
	}
	g, _ := c.Listeners[0].Gate()
	if got := g.Rules[0].Charges[0]; got.Measure != cost.Tokens || got.Estimate != cost.ByRecent || got.Class != DefaultClass || got.Validate() != nil {
		t.Errorf("%+v", got)
	}
	if got := c.Sizes(); len(got) != 2 || got["calls"].Typical != 1 || got["tokens"].Typical != 2000 {
		t.Errorf("typical costs %v", got)
	}
}

func TestMistakesInChargesAreNamed(t *testing.T) {
	const head = oneNode + "budgets: [{name: t, limit: 100 tokens/s}]\nlisteners:\n- name: l\n  listen: 127.0.0.1:0\n  budget: t\n  backends: [{url: \"http://b\"}]\n  "
	const sized = "charges: [{budget: t, cost: 5, max: 9, "
	for line, want := range map[string]string{
		"charges: [{budget: t}, {budget: t}]":             "a second time",
		"charges: [{budget: t, measure: bytes}]":          "cost: is missing",
		"charges: [{budget: t, measure: bytes, cost: 5}]": "max: is missing",
		sized + "}]":              "measure: is missing",
		sized + "measure: json}]": "fields: is missing",
		sized + "measure: json, fields: [$.usage]}]": "not a path of keys",
		sized + "measure: header, fields: [a b]}]":   "not a header name",
		sized + "measure: time}]":                    "t is in tokens",
		sized + "measure: bytes, unreported: 10}]":   "not between 0 and the max",
		sized + "measure: bytes, ask_usage: true}]":  "has no use",
		sized + "estimate: recent}]":                 "nothing to learn from",
		"egress: {budget: t}":                        "t is in tokens",
		"concurrency: {queue: 5}":                    "nothing to wait for",
		"concurrency: {per_tenant: 5}":               "identifies no tenants",
		"shed: {memory: 1MB}":                        "below 64MiB",
	} {
		if _, err := Parse("f", []byte(head+line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestAPathOfKeysIsBounded(t *testing.T) {
	for path, want := range map[string]bool{
		"usage.total_tokens": true, "@é-1": true, strings.Repeat("é", 64): true, strings.Repeat("a.", 15) + "a": true,
		"": false, "a..b": false, "a.": false, "a.0": false, "-a": false, "a\xff": false, "a٣": false, "a[0]": false, strings.Repeat("a", 65): false, strings.Repeat("a.", 16) + "a": false,
	} {
		if got := isJSONPath(path); got != want {
			t.Errorf("%q: %v, want %v", path, got, want)
		}
	}
}
