package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestLetterCaseAndOrdinaryWordsMeanTheSame(t *testing.T) {
	key := func(limit string) string { return "key_limits: [{name: k, per: {client: true}, limit: " + limit + "}]" }
	const tokens = "budgets: [{name: t, limit: 1M tokens/s}]\n"
	const checks, unknown = "debug: false", "on_unknown: allow"
	for _, c := range [][2]string{
		{fileWith(key("100 calls/min"), checks), fileWith(key("100/min"), checks)},
		{fileWith(key("[1 Call per Second, 2k HITS an hour, 5k queries/weeks, 9k/months]"), checks), fileWith(key("[1/s, 2000/h, 5000/7d, 9000/month]"), checks)},
		{fileWith(tokens+key("200K Tokens/Day"), unknown), fileWith(tokens+key("200000 tokens/day"), unknown)},
		{fileWith(tokens+key("[2 MTOKENS a day, 1 token/s]"), unknown), fileWith(tokens+key("[2M tokens/day, 1 tokens/s]"), unknown)},
		{fileWith("budgets: [{name: b, limit: 5 MBytes/s, burst: 2 Seconds}]", "budget: b"), fileWith("budgets: [{name: b, limit: 40 MBit/s, burst: 2s}]", "budget: b")},
		{
			fileWith("budgets: [{name: b, limit: 5/s, classes: [{name: c, borrow: Unlimited}]}]", "budget: b"),
			fileWith("budgets: [{name: b, limit: 5/s, classes: [{name: c}]}]", "budget: b"),
		},
		{
			fileWith(key("1/s, window: Sliding")+"\nlog: {level: WARN}", "headers: IETF, on_unknown: Allow, limits: {body_bytes: 10mb, idle_timeout: 1 day, body_stall: 5 min, write_stall: 9S}"),
			fileWith(key("1/s, window: sliding")+"\nlog: {level: warn}", "headers: ietf, on_unknown: allow, limits: {body_bytes: 10MB, idle_timeout: 24h, body_stall: 5m, write_stall: 9s}"),
		},
		{
			fileWith(key("1/s"), "backends: [{url: 'http://b'}], steering: Price, load_metric: Auto"),
			fileWith(key("1/s"), "backends: [{url: 'http://b'}], steering: price, load_metric: auto"),
		},
		{"cluster: {name: t}\ngossip: {seeds: ['a:1']}\nnodes: Auto\n" + key("1/s"), "cluster: {name: t}\ngossip: {seeds: ['a:1']}\nnodes: auto\n" + key("1/s")},
	} {
		var read [2][]any
		for i, file := range c {
			cfg, err := Parse("f", []byte(file))
			if err != nil {
				t.Errorf("%s\n%v", file, err)
				continue
			}
			read[i] = []any{cfg.Document(), cfg.Listeners, cfg.Log}
		}
		if read[0] != nil && !reflect.DeepEqual(read[0], read[1]) {
			t.Errorf("%s\nis not read as\n%s", c[0], c[1])
		}
	}
}

func TestCallsStayAUnitWhereABudgetCountsThem(t *testing.T) {
	cfg, err := Parse("f", []byte(fileWith("budgets: [{name: b, limit: 9 calls/s}]\nkey_limits: [{name: k, per: {client: true}, limit: 100 calls/min}]", "budget: b")))
	if err != nil {
		t.Fatal(err)
	}
	if l := cfg.KeyPolicy()[0]; l.Unit != "calls" || l.CostOf != "b" {
		t.Errorf("got the unit %q and the costs of %q", l.Unit, l.CostOf)
	}
	if got, err := ParseKeyAllowed("", "5 calls/s"); err != nil || got.String() != "5/s" {
		t.Errorf("for one key of a limit in requests: got %v, %v", got, err)
	}
}

func TestAWordThatCannotBeReadGetsItsTrueCause(t *testing.T) {
	for limit, want := range map[string]string{
		"100 logins/min": "to count requests, write 100/min",
		"100 Logins/min": "in lower case",
		"2m tokens/day":  "M for a million",
		"5 Mb/s":         "bits or bytes",
	} {
		if _, err := Parse("f", []byte(fileWith("key_limits: [{name: k, per: {client: true}, limit: "+limit+"}]", "debug: false"))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", limit, err, want)
		}
	}
}
