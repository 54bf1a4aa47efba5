package config

import (
	"strings"
	"testing"
	"time"
)

func TestOnlyForwardedRequestsMayWaitLongerThanASecond(t *testing.T) {
	parse := func(fields string) (*Config, error) {
		return Parse("a.yaml", []byte(`
cluster: {name: test, single: true}
nodes: [{name: a}]
budgets: [{name: origin, limit: 10/s}]
listeners: [{name: edge, listen: "127.0.0.1:80", budget: origin, `+fields+"}]\n"))
	}
	const proxy = `backends: [{url: "http://127.0.0.1:81"}], `
	for fields, want := range map[string]string{
		"wait: 2m": "wait: is too long for a check",
		proxy + "check: {enabled: true}, rules: [{match: {path: /a}, wait: 2s}]": "rules[0].wait: is too long for a check",
		proxy + "wait: 2h": "is not between 0s and 1h",
		proxy + "rules: [{match: {path: /a}, allow: true, wait: 1s}]": "rules[0].wait",
	} {
		if _, err := parse(fields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
	for fields, want := range map[string]time.Duration{"wait: 1s": time.Second, "wait: 0s": -1, "retry_by: off": 0} {
		c, err := parse(fields)
		if err != nil {
			t.Fatal(err)
		}
		if g, err := c.Listeners[0].Gate(); err != nil || g.Wait != want {
			t.Errorf("a check with %s waits %v (%v), want %v", fields, g.Wait, err, want)
		}
	}
	c, err := parse(proxy + "wait: 2m, rules: [{match: {path: /a}, wait: 0s}, {match: {path: /b}}, {match: {path: /c}, wait: 5s}]")
	if err != nil {
		t.Fatal(err)
	}
	g, err := c.Listeners[0].Gate()
	if err != nil || g.Wait != 2*time.Minute || g.Rules[0].Wait >= 0 || g.Rules[1].Wait != 0 || g.Rules[2].Wait != 5*time.Second {
		t.Errorf("%+v, %v", g, err)
	}
}
