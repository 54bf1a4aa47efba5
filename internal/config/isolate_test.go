package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestTeamsThatShareAProviderAreIsolatedUnlessTheFileSaysOtherwise(t *testing.T) {
	const (
		plain    = `backends: [{url: "http://127.0.0.1:1"}]`
		withKey  = `backends: [{url: "http://127.0.0.1:1", set_headers: {x-api-key: sk-0123456789}}]`
		measured = plain + ", charges: [{budget: tokens, measure: llm-tokens}]"
	)
	for _, tc := range []struct {
		auth, rest string
		want       bool
	}{{"", withKey, true}, {"", measured, true}, {", isolate: false", measured, false}, {"", plain, false}, {", isolate: true", plain, true}} {
		text := []byte(pricedBase + `listeners: [{name: g, budget: calls, listen: "127.0.0.1:8080", auth: {key_file: teams.txt` + tc.auth + "}, " + tc.rest + "}]")
		c, err := Parse("f", text)
		if err != nil {
			t.Fatal(err)
		}
		printed, _ := c.YAML()
		if got := c.Listeners[0].Auth.Isolate; got != tc.want || !strings.Contains(string(printed), fmt.Sprint("isolate: ", tc.want)) {
			t.Errorf("%+v: got %v, and printed\n%s", tc, got, printed)
		}
	}
}

func TestKeysAreNotExposedToANetwork(t *testing.T) {
	const (
		key    = "set_headers: {Authorization: Bearer sk-0123456789}"
		secure = "backends: [{url: 'https://api.example.com', " + key + "}]"
		teams  = "listen: 0.0.0.0:8080, auth: {key_file: teams.txt}, " + secure
		cert   = "cert_file: a.crt, key_file: a.key"
	)
	local := func(url, headers string) string {
		return "listen: 127.0.0.1:8080, backends: [{url: '" + url + "', " + headers + "}]"
	}
	for fields, want := range map[string]string{
		"listen: 0.0.0.0:8080, " + secure:                                                                                              "add auth",
		"listen: '[::]:8080', tls: {" + cert + "}, " + secure:                                                                          "add auth",
		"listen: 0.0.0.0:8080, tls: {client_ca_file: ca.crt, " + cert + "}, " + secure:                                                 "",
		"listen: 0.0.0.0:8080, backends: [{url: 'http://origin', set_headers: {Authorization: ''}}]":                                   "",
		"listen: 0.0.0.0:8080, backends: [{url: 'https://origin', set_headers: {X-Api-Key: 0a1b2c3d4e5f6a7b, X-Site: sk-bratislava}}]": "",

		teams:                                    "add tls",
		teams + ", tls: {" + cert + "}":          "",
		teams + ", trusted_peers: [10.0.0.1/32]": "",

		local("http://api.example.com/v1", key):                            "write https://api.example.com/v1;",
		local("http://shop.openai.azure.com", "set_headers: {api-key: k}"): "write https://shop.openai.azure.com;",
		local("http://api.example.com:80", key):                            "",
		local("http://api.example.com", "set_headers: {X-Region: eu}"):     "",
		local("http://api.models.svc", key):                                "",
		local("http://api.example.com", "set_headers: {Forwarded: ''}"):    "",
	} {
		_, err := Parse("f", []byte(pricedBase+"listeners: [{name: g, budget: calls, "+fields+"}]"))
		if (err != nil) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}

func TestAKeyThatMayNotBeAProvidersOnlyGetsAWarning(t *testing.T) {
	const open, teams = "listen: 0.0.0.0:8080", "listen: 127.0.0.1:8080, auth: {key_file: teams.txt}"
	for _, tc := range []struct {
		fields, host, want string
		refused, warned    bool
	}{
		{open, "origin.example.com", "anyone who reaches", false, true},
		{open, "api.example.com", "anyone who reaches", false, true},
		{open, "api.groq.com", "anyone who reaches", true, false},
		{open, "us-east5-aiplatform.googleapis.com", "anyone who reaches", true, false},
		{open + ", charges: [{budget: tokens, measure: llm-tokens}]", "origin.example.com", "anyone who reaches", true, false},
		{teams, "api.example.com", "isolate: false", false, true},
		{teams, "api.groq.com", "isolate: false", false, false},
	} {
		c, err := Parse("f", fmt.Appendf(nil, "%slisteners: [{name: g, budget: calls, %s, backends: [{url: 'https://%s', set_headers: {X-Api-Key: 0a1b2c3d4e5f6a7b}}]}]", pricedBase, tc.fields, tc.host))
		if said := findings(c, err); (err != nil) != tc.refused || strings.Contains(said, tc.want) != (tc.refused || tc.warned) {
			t.Errorf("%+v: got %s", tc, said)
		}
	}
}

func TestAKeyGoesToNoKnownProviderWithoutTLS(t *testing.T) {
	for host, refused := range map[string]bool{"openrouter.ai": true, "bedrock-runtime.us-east-1.amazonaws.com": true, "openrouter.ai:80": false, "bedrock-proxy.default": false} {
		_, err := Parse("f", fmt.Appendf(nil, "%slisteners: [{name: g, budget: calls, listen: 127.0.0.1:8080, backends: [{url: 'http://%s', set_headers: {X-Api-Key: 0a1b2c3d4e5f6a7b}}]}]", pricedBase, host))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "without TLS") {
			t.Errorf("%s: got %v", host, err)
		}
	}
}

func TestTheSummaryNamesTheStepForObjectsFromBeforeIsolation(t *testing.T) {
	c, err := Parse("f", []byte(pricedBase+"listeners: [{name: g, budget: calls, listen: 127.0.0.1:8080, auth: {key_file: teams.txt}, backends: [{url: 'https://api.groq.com', set_headers: {X-Api-Key: 0a1b2c3d4e5f6a7b}}]}]"))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(c.listenerDetails(&c.Listeners[0]), "\n"); !strings.Contains(got, "write isolate: false") {
		t.Errorf("got %s", got)
	}
}

func TestTheSpentStatusIs402Or429(t *testing.T) {
	for field, want := range map[string]int{"": 0, ", spent_status: 402": 402, ", spent_status: 429": 429, ", spent_status: 403": -1} {
		c, err := Parse("f", []byte(`cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
budgets: [{name: calls, limit: 100/min}]
listeners: [{name: g, budget: calls, listen: "127.0.0.1:8080", auth: {key_file: teams.txt`+field+`}, backends: [{url: "http://127.0.0.1:1"}]}]`))
		if err != nil {
			if want >= 0 || !strings.Contains(err.Error(), "auth.spent_status") {
				t.Errorf("with %q: %v", field, err)
			}
			continue
		}
		if g, err := c.Listeners[0].Gate(); err != nil || g.SpentStatus != want {
			t.Errorf("with %q: got %d (%v), want %d", field, g.SpentStatus, err, want)
		}
	}
}
