package config

import (
	"fmt"
	"strings"
	"testing"
)

func parseCacheListener(fields string) (*Config, error) {
	return Parse("test", []byte("cluster: {name: c, single: true}\nnode: {name: a}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 1/s}]\n"+
		"listeners: [{name: x, listen: '127.0.0.1:1', budget: b, "+fields+"}]"))
}

const secondListener = "backends: [{url: 'http://127.0.0.1:2'}], behind_cache: "

func TestBehindACacheChangesOnlyTheDefaults(t *testing.T) {
	const given = ", trusted_peers: [10.0.0.0/8], trusted_hops: 1, headers: x, response_timeout: 1s, limits: {body_stall: 2s, write_stall: 3s}"
	for fields, want := range map[string]string{
		"true":         "[127.0.0.1/32 ::1/128] true off 24h0m0s 0s 0s",
		"true" + given: "[10.0.0.0/8] false x 1s 2s 3s",
		"false":        "[] false ietf 1m0s 1m0s 1m0s",
	} {
		cfg, err := parseCacheListener(secondListener + fields)
		if err != nil {
			t.Fatal(err)
		}
		l := cfg.Listeners[0]
		got := fmt.Sprintln(l.TrustedPeers, l.TrustedHops == AutoHops, l.Headers, l.ResponseTimeout, l.Limits.BodyStall, l.Limits.WriteStall)
		if got != want+"\n" {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

func TestSettingsThatDefeatACachesRecipeAreFaults(t *testing.T) {
	for fields, want := range map[string]string{
		"behind_cache: true":                                         "has no backends",
		secondListener + "true, rewrite_host: true":                  "hides the domain",
		secondListener + "true, trusted_hops: 0":                     "count as one client",
		secondListener + "true, trusted_peers: [0.0.0.0/0]":          "trusted_peers does not single out your proxies",
		secondListener + "true, trusted_peers: [], trusted_hops: 1 ": "trusted_peers does not single out your proxies",
	} {
		if _, err := parseCacheListener(fields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}
