package config

import (
	"slices"
	"strings"
	"testing"
)

func TestPoolFirstWarnsThatReservesAreNotGuaranteed(t *testing.T) {
	const classes = "classes: [{name: high, reserve: 60%}, {name: low, reserve: 40%}]"
	for settings, want := range map[string]bool{
		classes:                        false,
		"mode: paper, " + classes:      false,
		"mode: pool-first":             false,
		"mode: pool-first, " + classes: true,
	} {
		c, err := Parse("subak.yaml", []byte("cluster: {name: c, single: true}\nnodes: [{name: a}]\ngossip: {listen: '127.0.0.1:7946'}\nbudgets: [{name: b, limit: 100/s, "+settings+"}]"))
		if err != nil {
			t.Fatal(err)
		}
		got := slices.ContainsFunc(c.Warnings(), func(w string) bool { return strings.Contains(w, "after high are not guaranteed") })
		if got != want {
			t.Errorf("%s: got the warnings %q", settings, c.Warnings())
		}
	}
}
