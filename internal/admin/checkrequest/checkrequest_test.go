package checkrequest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/dryrun"
)

const (
	singleNode = `cluster: {name: c, single: true, data_dir: d}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:7946"}
`
	perClient = "key_limits: [{name: l, per: {client: true}, limit: 5/min}]\n"
	budget    = "budgets: [{name: api, limit: 100/s}]\n"
	proxy     = "backends: [{url: 'http://b'}]"
)

// withListener returns a file with one listener, which has further fields.
func withListener(fields string) string {
	if !strings.Contains(fields, "listen:") {
		fields += ", listen: '127.0.0.1:80'"
	}
	return budget + perClient + "listeners: [{name: web, budget: api, " + fields + "}]\n"
}

// request is the arguments of subak config check.
type request struct {
	line       string
	headers    []string
	body, from string
}

// tryExplain writes the configuration beside the other files, each of which is a name followed by its text.
func tryExplain(t *testing.T, file string, r request, others ...string) ([]dryrun.Result, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	for pair := range slices.Chunk(append(others, "subak.yaml", singleNode+file), 2) {
		if err := os.WriteFile(pair[0], []byte(pair[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := config.Load([]string{"subak.yaml"}, []string{"SECRET=s3cret-of-the-proxy"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := Parse(cmp.Or(r.line, "/"), r.headers, r.body, r.from)
	if err != nil {
		t.Fatal(err)
	}
	checker, err := New(cfg)
	if err != nil {
		return nil, err
	}
	return checker.Explain(parsed)
}

func explain(t *testing.T, file string, r request, others ...string) dryrun.Result {
	t.Helper()
	results, err := tryExplain(t, file, r, others...)
	if err != nil || len(results) != 1 {
		t.Fatalf("got %+v, %v, want one result", results, err)
	}
	return results[0]
}

func TestEveryFrontendSeesTheRequestThatTheClientSends(t *testing.T) {
	for fields, frontend := range map[string]dryrun.Frontend{proxy: dryrun.Proxy, "quota: {enabled: true}": dryrun.Quota, "trusted_hops: 1": dryrun.Check, proxy + ", behind_cache: true": dryrun.Proxy} {
		// A proxy overwrites the headers with which it describes a request.
		forged := []string{"X-Forwarded-Uri: /other", "X-Original-Method: GET", "X-Subak-Host: other.example"}
		got := explain(t, withListener(fields), request{line: "PUT https://shop.example/items/7?a=b", headers: forged, from: "198.51.100.7"})
		if seen := fmt.Sprint(got.Method, " ", got.Host, got.Path, " ", got.Client.Address); got.Frontend != frontend || seen != "PUT shop.example/items/7 198.51.100.7" {
			t.Errorf("%s: got %+v", fields, got)
		}
		if len(got.Charges) != 1 || got.Charges[0].Limit != "100/s" || len(got.KeyLimits) != 1 || *got.KeyLimits[0].Key != "198.51.100.7" {
			t.Errorf("%s: got the charges %+v and %+v", fields, got.Charges, got.KeyLimits)
		}
	}
}

func TestAPortSelectsAReverseProxyButNoListenerForChecks(t *testing.T) {
	file := perClient + "listeners: [{name: a, listen: '127.0.0.1:81', " + proxy + "}, {name: b, listen: '127.0.0.1:82', " + proxy + "}, {name: checks, listen: '127.0.0.1:83', trusted_hops: 1}]"
	for url, want := range map[string]string{"shop.example:82/": "b", "shop.example/": "a b checks", "shop.example:83/": "a b checks"} {
		results, err := tryExplain(t, file, request{line: url})
		var got []string
		for _, r := range results {
			got = append(got, r.Listener)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v, want %s", url, got, err, want)
		}
	}
}

func TestACheckHasTheHopsOfABalancerButNotThoseOfAStranger(t *testing.T) {
	for _, hops := range []string{"2", "auto"} {
		file := withListener("trusted_hops: " + hops + ", trusted_peers: [127.0.0.1/32, 10.0.0.0/8]")
		for from, want := range map[string]string{"10.0.0.5": "192.0.2.1", "203.0.113.9": "203.0.113.9"} {
			if got := explain(t, file, request{headers: []string{"X-Forwarded-For: 192.0.2.1"}, from: from}).Client.Address; got != want {
				t.Errorf("with trusted_hops: %s, a request from %s counts as %s, want %s", hops, from, got, want)
			}
		}
	}
}

func TestTheNotesSayWhatAResultAssumesAndIgnores(t *testing.T) {
	const (
		peers      = ", trusted_peers: [10.0.0.0/8]"
		cdn        = proxy + peers + ", client_header: CF-Connecting-IP"
		rules      = proxy + ", rules: [{match: {path: /a}}, {match: {path: /A}}, {match: {path: /b}}]"
		models     = proxy + ", rules: [{match: {model: 'gpt-*'}}]"
		loopback   = "assumes a proxy at 127.0.0.1 with"
		nodeDecide = "This is the node's decision"
	)
	forwarded := request{headers: []string{"X-Forwarded-For: 192.0.2.1"}}
	stated := []string{"CF-Connecting-IP: 192.0.2.1"}
	for _, c := range []struct {
		fields  string
		request request
		want    []string
	}{
		{proxy, request{}, nil},
		{proxy, forwarded, []string{"because trusted_hops is 0"}},
		{proxy + peers + ", trusted_hops: 0", forwarded, []string{"because trusted_hops is 0"}},
		{proxy + ", trusted_hops: 1", forwarded, nil},
		{proxy + ", trusted_hops: 1" + peers, request{}, nil},
		{proxy + ", trusted_hops: 1" + peers, forwarded, []string{"because 203.0.113.1 is not in trusted_peers"}},
		{proxy + ", proxy_protocol_from: [10.0.0.0/8]", request{}, []string{"PROXY protocol"}},

		{"quota: {enabled: true}", request{}, []string{nodeDecide}},
		{"quota: {enabled: true}", forwarded, []string{nodeDecide, "X-Forwarded-For is ignored"}},

		{"trusted_hops: 0", request{}, []string{"Set trusted_hops: 1"}},
		{"trusted_hops: 1", request{}, []string{loopback}},
		{"trusted_hops: 1", forwarded, []string{loopback, "own X-Forwarded-For is ignored"}},
		{"trusted_hops: 2", request{}, []string{loopback}},
		{"trusted_hops: 2", forwarded, []string{loopback, "ignored, because 203.0.113.1 is not in trusted_peers"}},
		{"trusted_hops: 2, trusted_peers: [127.0.0.1/32, 203.0.113.0/24]", forwarded, []string{loopback, "trusts 203.0.113.1 and appends"}},
		{"trusted_hops: 1", request{headers: stated}, []string{loopback, "not taken from Cf-Connecting-Ip"}},
		{"quota: {enabled: true}", request{headers: stated}, []string{nodeDecide, "not taken from Cf-Connecting-Ip"}},
		{proxy + ", behind_cache: true", request{headers: stated}, []string{"assumes a cache", "not taken from Cf-Connecting-Ip"}},
		{"trusted_hops: 1, client_header: CF-Connecting-IP, trusted_peers: [127.0.0.1/32, 203.0.113.0/24]", request{headers: stated}, []string{loopback}},
		{"trusted_hops: 1" + peers, request{}, []string{"because 127.0.0.1 is not in trusted_peers"}},
		{"trusted_hops: 1, listen: '[::1]:80'", request{}, []string{"assumes a proxy at ::1 with"}},
		{"trusted_hops: 1, listen: '127.0.0.2:80'", request{}, []string{loopback}},
		{"trusted_hops: 1, listen: '[::]:80', trusted_peers: [0.0.0.0/0]", request{}, []string{loopback}},
		{"trusted_hops: 1, listen: '0.0.0.0:80', trusted_peers: [10.0.0.5/32]", request{}, []string{"assumes a proxy at 10.0.0.5 with"}},
		{"trusted_hops: 1, listen: '0.0.0.0:80', trusted_peers: [10.0.0.5/32, 127.0.0.0/8]", request{}, []string{loopback}},

		{cdn, request{headers: stated, from: "10.0.0.5"}, nil},
		{cdn, request{headers: stated}, []string{"CF-Connecting-IP changes nothing here"}},
		{cdn, request{from: "10.0.0.5"}, []string{"has no CF-Connecting-IP"}},

		{rules, request{line: "/b"}, nil},
		{rules, request{line: "/c"}, nil},
		{rules, request{line: "/B"}, []string{"for each reading"}},
		{proxy + ", rules: [{match: {method: [PUT]}}, {match: {method: [POST]}}]", request{line: "POST /?_method=PUT"}, []string{"for each reading"}},

		{models, request{line: "POST /v1/chat/completions"}, []string{"Name one with --data"}},
		{models, request{line: "/v1/chat/completions", body: "{}"}, nil},
		{models, request{line: "POST /v1beta/models/gemini:generateContent"}, nil},
	} {
		if got := explain(t, withListener(c.fields), c.request).Notes; !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s, %+v: got %q, want %q", c.fields, c.request, got, c.want)
		}
	}
}

func TestWithoutAListenerOnlyTheKeyLimitsAreShown(t *testing.T) {
	got := explain(t, budget+perClient, request{})
	if len(got.Charges) > 0 || !got.KeyLimits[0].Applies || len(got.Notes) != 1 || !strings.Contains(got.Notes[0], "has no listener") {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyAFairClassCountsAnAnonymousClientAsATenant(t *testing.T) {
	for tenants, want := range map[string]bool{", tenants: {fair: true}": true, ", tenants: {fair: false, each: 5/s per node}": false, "": false} {
		got := explain(t, "budgets: [{name: api, limit: 100/s"+tenants+"}]\nlisteners: [{name: web, listen: '127.0.0.1:80', budget: api, "+proxy+"}]", request{})
		if tenant := got.Charges[0].Tenant; (tenant != nil && *tenant == DefaultFrom) != want {
			t.Errorf("%q: got %+v", tenants, got.Charges[0])
		}
	}
}

func TestAMissingFileIsANoteUnlessTheTeamsAreInIt(t *testing.T) {
	const hosts = "key_limits: [{name: l, per: {host: true}, limit: 5/s, keys_file: hosts.csv}]\nlisteners: [{name: web, listen: '127.0.0.1:80', " + proxy + "}]"
	shop := request{line: "shop.example/"}
	if got := explain(t, hosts, shop, "hosts.csv", "shop.example,70/s\n"); got.KeyLimits[0].Amount != "70/s" || got.Notes != nil {
		t.Errorf("with the file: got %+v", got)
	}
	if got := explain(t, hosts, shop); got.KeyLimits[0].Amount != "5/s" || !strings.Contains(fmt.Sprint(got.Notes), "hosts.csv is missing here") {
		t.Errorf("without the file: got %+v", got)
	}

	const key = "sk-4f9a1c7e2b8d3f6a5c0e9b7d"
	teams, call := withListener(proxy+", auth: {key_file: teams.txt}"), request{headers: []string{"Authorization: Bearer " + key}}
	if got := explain(t, teams, call, "teams.txt", "search "+key+"\n"); got.Team != "search" {
		t.Errorf("with the teams: got %+v", got)
	}
	if got, err := tryExplain(t, teams, call); err == nil || !strings.Contains(err.Error(), "teams.txt") {
		t.Errorf("without the teams: got %+v, %v", got, err)
	}
}

func TestAResultShowsNoSecretOfTheConfiguration(t *testing.T) {
	const match = "{header: {X-Secret: '${env:SECRET}'}}"
	file := budget + "key_limits: [{name: a, per: {client: true}, limit: 5/min, match: " + match + "}, {name: b, per: {client: true}, limit: 5/min, match: {except: " + match + "}}]\n" +
		"listeners: [{name: web, listen: '127.0.0.1:80', budget: api, trusted_hops: 1, trusted_peers: [203.0.113.0/24], rules: [{match: " + match + "}], " + proxy + "}]"
	for _, value := range []string{"guess", "s3cret-of-the-proxy"} {
		text, err := json.Marshal(explain(t, file, request{headers: []string{"X-Secret: " + value}}))
		if err != nil || strings.Contains(string(text), "s3cret") || !strings.Contains(string(text), "${env:SECRET}") {
			t.Errorf("got %s, %v", text, err)
		}
	}
}
