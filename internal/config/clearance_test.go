package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func parseEdge(listener, rest string) (*Config, error) {
	return Parse("f", []byte(`cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: origin, limit: 100/s, classes: [{name: cleared, reserve: 60%}, {name: other, reserve: 40%, tenants: {fair: true}}]}]
listeners: [{name: web, listen: "127.0.0.1:8080", budget: origin, default: {class: other}, `+listener+"}]\n"+rest))
}

func TestCheckNamesClearanceSettingsThatCannotWork(t *testing.T) {
	const (
		proxy     = `backends: [{url: "http://127.0.0.1:1"}], `
		challenge = "clearance: {challenge: true}, "
		rule      = "rules: [{match: {cleared: true}, class: cleared}]"
		perCookie = "key_limits: [{name: visitor, per: {clearance: true}, limit: 50/s}]\n"
		classes   = "key_limits: [{name: site, per: {host: true}, limit: 50/s, classes: [{name: a, reserve: 60%, match: {cleared: true}}, {name: b, reserve: 40%}]}]\n"
		envoy     = `envoy: [{name: e, listen: "127.0.0.1:8081", on_unknown: allow, domains: [{name: d, budget: origin, class: other}]}]`
	)
	for _, c := range []struct{ listener, rest, want string }{
		{proxy + challenge + rule, perCookie, ""},
		{proxy + challenge, classes, ""},
		{proxy + challenge + "tenant: {clearance: true}", "", ""},
		{proxy + challenge, "key_limits: [{name: k, per: {client: true}, limit: 5/s, match: {cleared: false}}]", ""},
		{proxy + rule, "", "rules[0].match.cleared: sees no cleared request"},
		{proxy + "tenant: {clearance: true}", "", "tenant.clearance: sees no cleared request"},
		{proxy, perCookie, "key_limits[0]: depends on a clearance, but no listener has one"},
		{proxy, classes, "key_limits[0]: depends on a clearance, but no listener has one"},
		{proxy + challenge, perCookie, "clearance.challenge: is never shown"},
		{proxy + challenge + "rules: [{match: {cleared: true}, class: other, wait: 2s}]", "", "clearance.challenge: is never shown"},
		{proxy + challenge, classes + envoy, "the services for Envoy do not check"},
		{challenge + rule, "", ""},
		{"trusted_hops: 0, " + challenge + rule, "", "set trusted_hops: 1"},
		{proxy + "clearance: {ttl: 1s}", "", "clearance.ttl: 1s is not between"},
		{proxy + "clearance: true, tenant: {clearance: true, header: X-User}", "", "names a header and the clearance"},
	} {
		cfg, err := parseEdge(c.listener, c.rest)
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(cfg.Warnings(), "\n")
		}
		if !strings.Contains(got, c.want) || c.want == "" && (err != nil || strings.Contains(got, "clearance")) {
			t.Errorf("%s %s\ngot %q, want %q", c.listener, c.rest, got, c.want)
		}
	}
}

func TestClearanceAndRefusalPageCanBeSwitches(t *testing.T) {
	for word, on := range map[string]bool{"true": true, "false": false} {
		c, err := parseEdge("trusted_hops: 1, clearance: "+word+", refusal_page: "+word, "")
		if err != nil {
			t.Fatal(err)
		}
		g, _ := c.Listeners[0].Gate()
		if g.RefusalPage != on || c.HasClearance() != on || on && (g.Clearance.TTL != time.Hour || g.Clearance.Challenge) {
			t.Errorf("%s: got %v and %+v", word, g.RefusalPage, g.Clearance)
		}
	}
}

func TestARefusalPageIsReadAsUsersSaveIt(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff<h1>Später</h1>\r\n":  "<h1>Später</h1>\n",
		"<html>\n<h1>Sp\xe4ter</h1>": "busy.html:2",
		"\x1f\x8b\x08":               "not UTF-8",
		"":                           "is empty",
		strings.Repeat("a", 65<<10):  "larger than 64 KiB",
	} {
		path := filepath.Join(t.TempDir(), "busy.html")
		os.WriteFile(path, []byte(text), 0o600)
		got, err := RefusalPage(path).Read()
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: got %q and %v, want %q", text, got, err, want)
		}
	}
	c, err := parseEdge("refusal_page: absent.html", "")
	if err != nil || !strings.Contains(strings.Join(c.Warnings(), "\n"), "a node does not start without this file") {
		t.Errorf("a missing file gives no warning: %v", err)
	}
}
