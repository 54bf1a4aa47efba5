package config

import (
	"strings"
	"testing"
)

func TestMistakesAboutDrainAccessLogAndProxyProtocolAreNamed(t *testing.T) {
	const start = `
cluster: {name: test, single: true}
nodes: [{name: a}]
budgets: [{name: origin, limit: 10/s}]
`
	frontend := func(fields string) string {
		return `listeners: [{name: edge, listen: "127.0.0.1:80", budget: origin, ` + fields + "}]\n"
	}
	for text, want := range map[string]string{
		"node: {drain: 0s}": "node.drain: 0s is not between 1s and 24h",
		"node: {drain: 2s}\n" + frontend("quota: {enabled: true}"):     "may end before the quotas",
		"access_log: {file: /var/log/subak/access.log}":                "set access_log.requests",
		frontend("proxy_protocol_from: [0.0.0.0/0], trusted_hops: 0"):  "can name any address",
		frontend("proxy_protocol_from: [10.0.0.0/8], trusted_hops: 1"): "trusted_peers: is missing",
		frontend("proxy_protocol: true"):                               "proxy_protocol_from",
	} {
		c, err := Parse("a.yaml", []byte(start+text))
		said := ""
		if err != nil {
			said = err.Error()
		} else {
			said = strings.Join(c.Warnings(), "\n")
		}
		if !strings.Contains(said, want) {
			t.Errorf("%s: got %q, want %q", text, said, want)
		}
	}
}
