package config

import (
	"strings"
	"testing"
)

func rateLimitFile(frontend string) []byte {
	return []byte(`
cluster: {name: c, single: true}
nodes: [{name: a, weight: 1}]
envoy: [{name: e, listen: "127.0.0.1:8081", ` + frontend + `}]`)
}

func TestAFrontendWithRateLimitNeedsNoOtherLimit(t *testing.T) {
	file := rateLimitFile("ratelimit: {xds: {address: 'eg:18001', server_name: eg}}, headers: x")
	c, err := Parse("f", file)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Document().Validate(); err != nil {
		t.Error(err)
	}
	if e := c.Envoy[0]; e.OnUnknown != Allow || !e.RateLimit.XDS.TLS || e.RateLimit.XDS.Node != "default" || e.RateLimit.Settings.Headers.Reset != "X-RateLimit-Reset" {
		t.Errorf("%+v, %+v, %+v", e, e.RateLimit, e.RateLimit.XDS)
	}
	if said := strings.Join(c.Warnings(), "\n"); strings.Contains(said, "Envoy service") {
		t.Error(said)
	}
	if _, err := ParseChange("f", file, nil); err != nil {
		t.Errorf("as a change: %v", err)
	}
}

func TestFaultsOfRateLimitNameTheirField(t *testing.T) {
	for frontend, want := range map[string]string{
		"ratelimit: {}": "ratelimit.dir: is missing",
		"ratelimit: {dir: d, xds: {address: 'a:1'}}":                  "ratelimit.xds: is given together with dir",
		"ratelimit: {xds: {node: n}}":                                 "xds.address: is missing",
		"ratelimit: {xds: {address: 'a:1', cert_file: c}}":            "only one of cert_file and key_file",
		"ratelimit: {xds: {address: 'a:1', ca_file: c, tls: false}}":  "xds.tls: is false",
		"ratelimit: {dir: d, http: '127.0.0.1:8081'}":                 "ratelimit.http: 127.0.0.1:8081 is the address of",
		"ratelimit: {dir: d}, rls: false, quota: {enabled: true}":     "rls is false",
		"ratelimit: {dir: d, settings: {shadow: true}}":               "settings",
		"ratelimit: {dir: d}, domains: [{name: d, budget: nowhere}] ": "there is no budget",
	} {
		if _, err := Parse("f", rateLimitFile(frontend)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", frontend, err, want)
		}
	}
}

func TestQuotasBesideRateLimitAreAnError(t *testing.T) {
	_, err := Parse("f", append(rateLimitFile("ratelimit: {dir: d}, quota: {enabled: true}"), "\nbudgets: [{name: b, limit: 10/s}]"...))
	if err == nil || !strings.Contains(err.Error(), "ratelimit: does not apply to Envoys that take quotas") {
		t.Error(err)
	}
}
