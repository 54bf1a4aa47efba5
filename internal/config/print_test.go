package config

import (
	"strings"
	"testing"
)

func TestTheCredentialsOfAProbeAreNotPrinted(t *testing.T) {
	c, err := Parse("subak.yaml", []byte(`
cluster: {name: shop, single: true}
nodes: [{name: one}]
budgets: [{name: api, limit: 500/s}]
listeners:
  - name: web
    listen: 127.0.0.1:8080
    backends: [{url: "http://127.0.0.1:9000"}]
    budget: api
    probe: {path: /healthz, headers: {authorization: Bearer sesame, X-Api-Key: sesame, Accept: text/plain}}`))
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.YAML()
	if err != nil || strings.Contains(string(out), "sesame") || !strings.Contains(string(out), "text/plain") {
		t.Errorf("%v:\n%s", err, out)
	}
	if got := c.Listeners[0].Probe.Headers["X-Api-Key"]; got != "sesame" {
		t.Errorf("after printing, the probe sends %q", got)
	}
}
