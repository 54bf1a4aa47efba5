package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// withListener is a complete configuration. The first %s adds budget fields, and the second adds
// listener fields.
const withListener = `cluster: {name: t, single: true, data_dir: d}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:7946"}
budgets: [{name: api, %s}]
listeners: [{name: w, listen: "127.0.0.1:8080", budget: api, %s}]
`

func loadListener(t *testing.T, budget, listener string, env ...string) (*Config, error) {
	t.Helper()
	return Load([]string{write(t, fmt.Sprintf(withListener, budget, listener))}, env, flagsOf(t))
}

func TestAReferenceIsOneValueOfAnyType(t *testing.T) {
	const tricky = `a: [b, {c}] # "d" ${env:HOME}`
	saved := write(t, "\ufeff 30/min\r\n")
	c, err := loadListener(t, "limit: ${file:"+saved+"}, shadow: ${env:UNSET:-yes}",
		`trusted_hops: "${env:HOPS}", trusted_peers: [${env:NET}/8], backends: [{url: http://${env:HOST:-[::1]}:${env:PORT}}], add_headers: {A: ${env:TEXT}, B: $${env:TEXT}, C: $$5}`,
		"HOPS=2", "NET=10.0.0.0", "PORT=9000", "TEXT="+tricky, "HOME=/root")
	if err != nil {
		t.Fatal(err)
	}
	l := c.Listeners[0]
	got := fmt.Sprintln(c.Budgets[0].Limit, c.Budgets[0].Shadow, l.TrustedHops, l.TrustedPeers, l.Backends[0].URL, l.AddHeaders)
	if want := "30/min true 2 [10.0.0.0/8] http://[::1]:9000 map[A:" + tricky + " B:${env:TEXT} C:$$5]\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestAReferenceWithoutAValueNamesItsLineAndItsSource(t *testing.T) {
	for value, want := range map[string]string{
		"${env:NONE}":                          "the environment variable NONE is not set",
		"${env:EMPTY}":                         "the environment variable EMPTY is empty",
		"${file:/no/such}":                     "/no/such cannot be read",
		"${file:" + t.TempDir() + "}":          "is not a regular file",
		"${file:" + write(t, "1/s\n2/s") + "}": "has several lines",
		`"${env:LIMIT"`:                        "has a reference without its closing brace",
		"${env:A-B}":                           "names no variable",
		"${LIMIT}":                             "write ${env:LIMIT}",
	} {
		_, err := loadListener(t, "limit: "+value, "debug: false", "EMPTY=", "LIMIT=5/s")
		if got := fmt.Sprint(err); !strings.Contains(got, "c.yaml:5: budgets[0].limit: ") || !strings.Contains(got, want) || strings.Contains(got, "\n") {
			t.Errorf("%s: got %v, want only %q", value, err, want)
		}
	}
}

func TestNoMessageAndNoPrintShowsWhatAReferenceHasRead(t *testing.T) {
	const secret = "s3cret"
	env := []string{"KEY=" + secret + `"key`, "RATE=5" + secret + "/s", "SHORT=" + secret, "HOPS=2"}
	for _, c := range [][2]string{
		{"limit: ${env:RATE}", "debug: false"},
		{"limit: 5/s", "trusted_hops: ${env:KEY}"},
		{"limit: 5/s", "rules: [{match: {path: ${env:SHORT}}}]"},
		{"limit: 5/s", "backends: [{url: ftp://user:${env:KEY}@host}]"},
		{"limit: 5/s, tenants: {named: [{name: ${env:KEY}}, {name: ${env:KEY}}]}", "debug: false"},
	} {
		if _, err := loadListener(t, c[0], c[1], env...); err == nil || strings.Contains(err.Error(), secret) || !strings.Contains(err.Error(), "${env:") {
			t.Errorf("%v: got %v", c, err)
		}
	}
	c, err := loadListener(t, "limit: 5/s, tenants: {named: [{name: ${env:SHORT}}]}",
		"trusted_hops: ${env:HOPS}, trusted_peers: [127.0.0.1/32], tenant: {header: T}, add_headers: {A.b: x ${env:KEY}, C: $${file:/x}}, rules: [{match: {header: {X-Key: ${env:KEY}}}}]", env...)
	if err != nil {
		t.Fatal(err)
	}
	text, _ := c.YAML()
	asJSON, _ := c.JSON()
	if shown := fmt.Sprint(string(text), string(asJSON), c.Warnings(), *c.Summary()); strings.Contains(shown, secret) {
		t.Errorf("the secret is in %s", shown)
	}
	again, err := Load([]string{write(t, string(text))}, env, nil)
	if err != nil || fmt.Sprint(again.Listeners[0].AddHeaders, again.Listeners[0].TrustedHops) != fmt.Sprint(c.Listeners[0].AddHeaders, 2) {
		t.Errorf("the printed file loads differently: %v\n%s", err, text)
	}
}

func TestEachLoadReadsAReferencedFileAgain(t *testing.T) {
	value := write(t, "")
	file := write(t, fmt.Sprintf(withListener, `limit: "${file:`+value+`}"`, "debug: false"))
	for _, want := range []string{"5/s", "7/s"} {
		if err := os.WriteFile(value, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		if c, err := Load([]string{file}, nil, nil); err != nil || c.Budgets[0].Limit.String() != want {
			t.Fatalf("want %s: %v", want, err)
		}
	}
}

func TestAChangeNeverReadsTheNodesOwnFilesOrEnvironment(t *testing.T) {
	t.Setenv("LIMIT", "5/s")
	for _, limit := range []string{"${env:LIMIT}", "${env:LIMIT:-6/s}", "${file:" + write(t, "5/s") + "}"} {
		_, err := ParseChange("", []byte(`budgets: [{name: api, limit: "`+limit+`"}]`), []Node{{"a", 1}})
		if !strings.Contains(fmt.Sprint(err), "never reads its own") {
			t.Errorf("%s: got %v", limit, err)
		}
	}
}
