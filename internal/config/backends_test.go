package config

import (
	"strings"
	"testing"
)

const deployments = oneNode + `budgets:
- {name: calls, limit: 900/min}
- {name: calls-a, limit: 500/min}
- {name: tokens-a, limit: 200k tokens/min}
- {name: calls-b, limit: 500/min}
- {name: tokens-b, limit: 200k tokens/min}
listeners:
- name: gateway
  listen: 127.0.0.1:0
`

const (
	backendA = `{url: "https://a", budget: calls-a, charges: [{budget: tokens-a, measure: llm-tokens}]}`
	backendB = `{url: "https://b", set_headers: {Api-Key: key-of-the-rule}, budget: calls-b, charges: [{budget: tokens-b, measure: llm-tokens}]}`
)

func TestBackendsWithBudgetsNeedNoOther(t *testing.T) {
	c, err := Parse("f", []byte(deployments+"  backends: ["+backendA+"]\n  rules: [{match: {model: gpt-4o*}, backends: ["+backendB+"]}]"))
	if err != nil {
		t.Fatal(err)
	}
	g, _ := c.Listeners[0].Gate()
	own := g.Rules[0].Backends[0].Budgets
	if g.Validate() != nil || g.Rules[0].Match.Model != "gpt-4o*" || own.Target.Class != DefaultClass || own.Charges[0].Budget != "tokens-b" || g.ResponseTimeout != modelTimeout {
		t.Errorf("%v: %+v", g.Validate(), g)
	}
	for _, budget := range []string{"calls-a", "tokens-a", "calls-b", "tokens-b"} {
		if !c.Sizes()[budget].SharedBucket {
			t.Errorf("%s is not sized for a model's calls: %+v", budget, c.Sizes()[budget])
		}
	}
	printed, err := c.YAML()
	if err != nil || strings.Contains(string(printed), "key-of-the-rule") || c.Listeners[0].Rules[0].Backends[0].SetHeaders["Api-Key"] != "key-of-the-rule" {
		t.Errorf("%v: %s", err, printed)
	}
}

func TestWhatCannotChooseBackendsTogetherIsRefused(t *testing.T) {
	const (
		plain  = "  budget: calls\n  backends: [{url: \"http://b\"}]\n"
		paying = "  backends: [" + backendA + "]\n"
		model  = "  rules: [{match: {model: o3}}]\n"
	)
	for lines, want := range map[string]string{
		"  budget: calls\n" + model:                                                                     "never sees",
		"  budget: calls\n  quota: {enabled: true}\n" + model:                                           "never sees",
		plain + model + "  check: {enabled: true}":                                                      "a check never sees",
		"  budget: calls\n  rules: [{match: {path: /a}, backends: [" + backendB + "]}]":                 "backends of its own",
		plain + "  rules: [{match: {model: o3}, backends: [{url: b}]}]":                                 "rules[0].backends[0].url",
		plain + "  rules: [{match: {path: /a}, allow: true, backends: [" + backendB + "]}]":             "remove allow",
		"  backends: [{url: \"http://b\"}, " + backendA + "]":                                           "default: is missing",
		paying + "  rules: [{match: {model: o3}, cost: 2}]":                                             "needs a budget besides",
		paying + "  budget: calls-a":                                                                    "and so does its backend a:443",
		paying + "  steering: price":                                                                    "cannot work with steering",
		paying + "  concurrency: {per_backend: 4}":                                                      "cannot work with concurrency.per_backend",
		"  backends: [{url: \"http://b\", budget: cals}]":                                               "backends[0].budget",
		paying + "key_limits: [{name: k, per: {tenant: true}, limit: 5 tokens/day, cost_of: tokens-a}]": "would escape this limit",
	} {
		if _, err := Parse("f", []byte(deployments+lines)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %q", lines, err, want)
		}
	}
}

func TestARuleForAModelHidesOnlyThoseForTheSameModels(t *testing.T) {
	for second, hidden := range map[string]bool{"{model: GPT-4o}": true, "{model: o3}": false, "{path: /a}": false} {
		c, err := Parse("f", []byte(deployments+"  backends: ["+backendA+"]\n  rules: [{match: {model: gpt*}}, {match: "+second+"}]"))
		if got := findings(c, err); (err != nil) != hidden || strings.Contains(got, "never decides") != hidden {
			t.Errorf("%s: %s", second, got)
		}
	}
}
