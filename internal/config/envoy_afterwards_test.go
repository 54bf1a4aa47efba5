package config

import (
	"strings"
	"testing"
)

func TestARuleCannotContradictCostsAfterwards(t *testing.T) {
	for domain, want := range map[string]string{
		"costs_afterwards: true, rules: [{match: {path: /a}, costs_afterwards: false}]": "cannot undo",
		"rules: [{match: {path: /a}, allow: true, costs_afterwards: true}]":             "has no effect",
	} {
		_, err := Parse("f.yaml", []byte(envoyHead+"    domains: [{name: ai, budget: api, "+domain+"}]\n"))
		if err == nil || !strings.Contains(err.Error(), "rules[0].costs_afterwards: "+want) {
			t.Errorf("%s: %v", domain, err)
		}
	}
}
