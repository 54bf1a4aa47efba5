package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAColonBetweenBracesIsTextUnlessASpaceFollows(t *testing.T) {
	for gossip, want := range map[string]string{
		"{seeds: [10.0.0.1:7946]}":                                    "[10.0.0.1:7946] ",
		`{seeds: [a:1,b:2, "[::1]:3"], advertise: c:4}`:               "[a:1 b:2 [::1]:3] c:4",
		"{seeds: [a:1, # the first: a:1\n  b:2],\n advertise:\n c:4}": "[a:1 b:2] c:4",
		`{"seeds":["a:1"],"advertise":'c:4'}`:                         "[a:1] c:4",
		`{seeds: ["a:1"], tick:100ms}`:                                "[a:1] ", // invalid YAML, but released versions accepted it
	} {
		c, err := Parse("f", []byte(strings.Replace(small, `{seeds: ["a:1"], tick: 100ms}`, gossip, 1)))
		if err != nil {
			t.Errorf("%s: %v", gossip, err)
		} else if got := fmt.Sprint(c.Gossip.Seeds, " ", c.Gossip.Advertise); got != want {
			t.Errorf("%s: got %s", gossip, got)
		}
	}
	c, err := loadListener(t, "limit: 5/s", "trusted_peers: [fd00::/8, ::1/128, 2001:db8:0:1::/64], rules: [{match: {path: /v1/a:b}}]")
	if err != nil || fmt.Sprint(c.Listeners[0].TrustedPeers, c.Listeners[0].Rules[0].Match.Path) != "[fd00::/8 ::1/128 2001:db8:0:1::/64]/v1/a:b" {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestEveryWordThatYAMLOnceTookForABooleanMeansTheSame(t *testing.T) {
	const backends = "backends: [{url: 'http://b', capacity: 9/s}]"
	for word := range strings.FieldsSeq("false False FALSE off Off OFF no No NO n N") {
		c, err := loadListener(t, "limit: 5/s, revocable: "+word, strings.ReplaceAll("steering: W, headers: W, retry_by: W", "W", word))
		if err != nil || c.Budgets[0].Revocable || fmt.Sprint(c.Listeners[0].Steering, c.Listeners[0].Headers, c.Listeners[0].RetryBy) != "offoffoff" {
			t.Errorf("%s: %v", word, err)
		}
		if c, err = loadListener(t, "limit: 5/s", backends+", steering: price, load_metric: "+word); err != nil || c.Listeners[0].LoadMetric != "off" {
			t.Errorf("load_metric: %s: %v", word, err)
		}
	}
	for word := range strings.FieldsSeq("true True on On ON yes Yes YES y Y") {
		if c, err := loadListener(t, "limit: 5/s", "debug: "+word); err != nil || !c.Listeners[0].Debug {
			t.Errorf("%s: %v", word, err)
		}
	}
	if c, err := loadListener(t, "limit: 5/s", "limits: {connections: 1.5e+06}"); err != nil || c.Listeners[0].Limits.Connections != 1_500_000 {
		t.Errorf("a number as Helm writes it: %v", err)
	}
}

func TestACommaInsideANumberOfAListIsNamed(t *testing.T) {
	for list, whole := range map[string]string{"2,500/day": "2,500/day", "9/day, 1,000,000/month": "1,000,000/month", "1,5M/month": "1,5M/month"} {
		_, err := loadListener(t, "limit: 50/s, allowances: ["+list+"]", "debug: false")
		if got := fmt.Sprint(err); !strings.Contains(got, "the comma in "+whole+" ") || strings.Contains(got, "\n") {
			t.Errorf("%s: got %v", list, err)
		}
	}
}

func TestALaterFileThatReplacesAListIsWarnedOf(t *testing.T) {
	first := write(t, fmt.Sprintf(withListener, "limit: 5/s", "backends: [{url: 'http://b'}]"))
	c, err := Load([]string{first, write(t, "listeners: [{name: w, listen: '127.0.0.1:81', budget: api}]")}, nil, nil)
	if err != nil || len(c.Warnings()) != 1 || !strings.Contains(c.Warnings()[0], "c.yaml:1: listeners: replaces the whole list of "+first) {
		t.Errorf("got %q, %v", c.Warnings(), err)
	}
}

// A file for one site usually sets a few fields of a section that a common file has filled.
func TestALaterFileKeepsTheOtherFieldsOfEverySection(t *testing.T) {
	tokens := write(t, "0123456789abcdef0123456789abcdef\n")
	common := write(t, fmt.Sprintf(withListener, "limit: 5/s", "backends: [{url: 'http://b'}]")+fmt.Sprintf(`
limit_api: {token_file: %q, tls: {cert_file: c.pem, key_file: k.pem}}
prices: {file: prices.json, default: {input: 1, output: 2}, models: {a: {input: 1, cached_input: 0.5, output: 2}, b: {like: a}}}
`, tokens))
	site := write(t, "limit_api: {listen: '127.0.0.1:7901'}\nprices: {default: {input: 3}, models: {a: {output: 4}, c: {like: a}}}")
	r, c := read([]string{common, site}, nil, nil)
	if !r.OK() {
		t.Fatal(r.Faults())
	}
	if a := c.LimitAPI; a.TokenFile != tokens || a.TLS.CertFile != besideFile(common, "c.pem") || a.Listen.String() != "127.0.0.1:7901" {
		t.Errorf("limit_api is %+v", a)
	}
	if p := c.Prices; p.File != besideFile(common, "prices.json") || p.Default.Output == nil || p.Default.Input.Rate != 3_000_000 || len(p.Models) != 3 {
		t.Errorf("prices is %+v", p)
	}
	if a := c.Prices.Models["a"]; a.CachedInput == nil || a.Output.Rate != 4_000_000 {
		t.Errorf("the price of model a is %+v", a)
	}
}
