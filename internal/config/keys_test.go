package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

const (
	keyedHead = `cluster: {name: c}
node: {name: a}
nodes: [{name: a}, {name: b}, {name: c}]
gossip: {listen: "127.0.0.1:7946", seeds: ["b:1"]}
`
	keyedDoor    = "listeners: [{name: web, listen: '127.0.0.1:80', backends: [{url: 'http://b'}]}]\n"
	trustingDoor = "listeners: [{name: web, listen: '127.0.0.1:80', backends: [{url: 'http://b'}], " + anyPeer + "}]\n"
	everyKind    = `key_limits:
  - {name: per-key, per: {header: x-api-key}, limit: 100/min}
  - name: plans
    per: {header: X-Account}
    limit: [1000/hour, 10/s]
    plans: {header: X-Plan, limits: {pro: [100/s, 5M/month], staff: unlimited}}
    keys: {acme: 5000/hour, sk_live_0123456789abcdefghijklmn: blocked}
  - {name: login, match: {method: [POST], path: /login}, per: {client: true}, limit: 5/min, strict: true, keys: {"2001:DB8::1": 0/s}}
  - {name: pair, per: [{cookie: id}, {query: q, header: A}], limit: [3/day, 2 per 10s], burst: 4, shadow: true}
  - {name: send, limit: 9 tokens/day, concurrent: 2, plans: {limits: {pro: 90 tokens/day}}}
  - {name: signin, per: {client: true}, match: [{path: /a}, {without_header: [cookie]}], limit: 5/min, count_status: [403, 401], ban: 1h}
  - {name: slots, concurrent: 1}
`
	secretPart = "0123456789"
	perHeader  = "per: {header: K}, "
)

// loadKeyed loads a file as the subak command does. text starts at line 5.
func loadKeyed(t *testing.T, text string) (*Config, error) {
	t.Helper()
	return Load([]string{write(t, keyedHead+text)}, []string{}, flagsOf(t))
}

func mustLoadKeyed(t *testing.T, text string) *Config {
	t.Helper()
	c, err := loadKeyed(t, text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func oneKeyLimit(fields string) string { return "key_limits: [{name: l, " + fields + "}]\n" }

func TestKeyLimitsNeedNoBudgetAndAreSummedUpAsTheyWereRead(t *testing.T) {
	c := mustLoadKeyed(t, everyKind+trustingDoor)
	const window = "a window opens with the key's first request"
	want := []KeyLimitSummary{
		{"login", "client", "method POST, path /login", "5 requests a minute", []string{
			window, "strict: never exceeded, and refused without a majority of the nodes",
			"exactly the path /login; /login/* would include the paths below it", `key "2001:db8::/64": blocked`,
		}},
		{"pair", "cookie id and header A and query q", "all requests", "2 requests in 10s and 3 requests in each calendar day", []string{
			"the shortest period is a token bucket: 4 at once, then evenly", "shadow: counted, but nothing is refused",
		}},
		{"per-key", "header X-Api-Key", "all requests", "100 requests a minute", []string{window}},
		{"plans", "header X-Account", "all requests", "10 requests a second and 1,000 requests an hour", []string{
			window, `plan "pro" in header X-Plan: 100 requests a second and 5,000,000 requests in each calendar month`,
			`plan "staff" in header X-Plan: unlimited`, `key "a…e": 5,000 requests an hour`, `key "sk_l…klmn": blocked`,
		}},
		{"send", "caller's key", "calls that name it", "9 tokens in each calendar day and 2 in progress at once", []string{
			`plan "pro" in the call: 90 tokens in each calendar day`,
		}},
		{"signin", "client", "path /a; or without header Cookie", "5 requests a minute", []string{
			window, "a request counts only if its status is 401 or 403, or unknown", "a key that exceeds an amount is banned for 1h0m0s",
			"exactly the path /a; /a/* would include the paths below it",
		}},
		{"slots", "caller's key", "calls that name it", "1 in progress at once", nil},
	}
	if diff := cmp.Diff(want, c.Summary().KeyLimits); diff != "" {
		t.Error(diff)
	}
	if c.Listeners[0].OnUnknown != Allow || c.Summary().Calendar == "" {
		t.Errorf("got %+v", c.Summary())
	}
}

func TestAKeysAmountsAreReadBackFromHowTheyArePrinted(t *testing.T) {
	for text, want := range map[string]string{
		"100/min": "100/min", "100 per minute": "100/min", "30r/m": "30/min", "10 rps": "10/s", "1.5k/h": "1500/hour", "5/15min": "5/15min",
		"5/90s": "5/90s", "5/31622400s": "5/366d", "1/day": "1/day", "1/24h": "1/24h", "1/1d": "1/24h", "2/week": "2/7d", "5M/month": "5000000/month",
		"0/s": "blocked", "Blocked": "blocked", "unlimited": "unlimited",
	} {
		for _, text := range []string{text, want} {
			if got, err := ParseKeyAllowed("", text); err != nil || got.String() != want || got.Validate() != nil {
				t.Errorf("%s: got %v, %v; want %s", text, got, err, want)
			}
		}
	}
	if got, err := ParseKeyAllowed("bytes", "1GB/day", "5/s"); err != nil || got.Format("bytes") != "5B/s and 1000000000B/day" {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestAMistakeInAKeyLimitIsOneErrorWithItsLineAndCause(t *testing.T) {
	const tokens = "budgets: [{name: a, limit: 5 tokens/s}, {name: b, limit: 5 tokens/s}, {name: r, limit: 5/s}]\n"
	for _, c := range []struct{ fields, more, want string }{
		{"limit: 5/s, match: {path: /a}", "", "per: is missing, so match has no effect"},
		{"limit: 5/s, plans: {header: P, limits: {pro: 9/s}}", "", "per: is missing"},
		{"concurrent: 4, strict: true", "", "strict: cannot be combined"},
		{"limit: 5/s, burst: 5, conserved: true, strict: true", "", "conserved: cannot be combined with strict"},
		{"concurrent: 0", "", "concurrent: 0 is not between"},
		{"concurrent: 4, ban: 1m", "", "concurrent starts no ban"},
		{"concurrent: 4, count_status: [401]", "", "count_status: needs an amount"},
		{"limit: 5/s, count_status: [41]", "", "write HTTP statuses"},
		{"limit: 5/s, ban: 5ms", "", "such as 15m"},
		{perHeader + "limit: 5/s, cost_of: r, count_status: [200]", tokens, "count_status: counts requests"},
		{perHeader + "limit: 5/s, match: [{path: /a}, {path: b}]", "", "match[1].path"},
		{perHeader + "limit: 5/s, match: [{path: /a}, {}]", "", "match[1]: matches all requests"},
		{perHeader + "limit: 5/s, match: {without_header: [a b]}", "", "not a header name"},
		{perHeader + "limit: 5/s, match: {without_header: [a], header: {A: b}}", "", "which header requires"},
		{"per: client, limit: 5/s", "", "per: is a single value"},
		{"per: {}, limit: 5/s", "", "per: names no part"},
		{"per: {haeder: K}, limit: 5/s", "", "did you mean header?"},
		{"per: {header: true}, limit: 5/s", "", "where a name is expected"},
		{"per: [{client: true}, {header: A B}], limit: 5/s", "", "per[1].header: \"A B\" is not a header name"},
		{"per: [{header: a}, {header: A}], limit: 5/s", "", "names header A twice"},
		{"per: {query: '?key='}, limit: 5/s", "", "not the name of a parameter"},
		{perHeader + "strict: true", "", "limit: is missing"},
		{perHeader + "limit: 100, burst: 5", "", "has no period"},
		{perHeader + "limit: [100, 5/s]", "", "comma"},
		{perHeader + "limit: '10/s, 100/min'", "", "write a list"},
		{perHeader + "limit: 0.5/s", "", "1/2s"},
		{perHeader + "limit: 5/year", "", "366d"},
		{perHeader + "limit: 5/400d", "", "366d"},
		{perHeader + "limit: 99999T/s", "", "is more than"},
		{perHeader + "limit: [5/min, 6/60s]", "", "second amount for the same period"},
		{perHeader + "limit: [5/min, unlimited]", "", "beside other amounts"},
		{perHeader + "limit: [5/min, 6 tokens/h]", "", "is not in requests"},
		{perHeader + "limit: 5/s, burst: 0", "", "burst: 0 is not between"},
		{perHeader + "limit: 5/day, burst: 2", "", "burst: needs an amount"},
		{perHeader + "limit: 5/day, window: sliding", "", "24h in place of day"},
		{perHeader + "limit: 5/s, window: sliding, burst: 2", "", "window: has no effect"},
		{perHeader + "limit: 5/s, match: {path: login}", "", "can match no path"},
		{perHeader + "limit: 5/s, plans: {limits: {pro: 9/s}}", "", "plans: names no part"},
		{perHeader + "limit: 5/s, plans: {header: P}", "", "plans.limits: is missing"},
		{perHeader + "limit: 5/s, plans: {header: P, limits: {pro: []}}", "", "limits.pro: is missing"},
		{perHeader + "limit: 5/s, keys: {'': 9/s}", "", "without a name"},
		{"per: {client: true}, limit: 5/s, keys: {10.0.0.0/8: blocked}", "", "match: {network"},
		{"per: {client: true}, limit: 5/s, keys: {'fd00::1': blocked, 'fd00::2': 1/s}", "", "the same key"},
		{"per: {client: true, header: K}, limit: 5/s, keys: {a: blocked}", "", "has 2 parts"},
		{perHeader + "limit: 5 tokens/s", "", "no budget is"},
		{perHeader + "limit: 5 tokens/s", tokens, "write one of a, b"},
		{perHeader + "limit: 5 tokens/s, cost_of: r", tokens, "r is in requests, but this limit is in tokens"},
		{perHeader + "limit: 5/s, cost_of: rr", tokens, "did you mean r?"},
	} {
		_, err := loadKeyed(t, oneKeyLimit(c.fields)+c.more)
		if faults, _ := errors.AsType[Faults](err); len(faults) != 1 || faults[0].Line != 5 || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.fields, err, c.want)
		}
	}
}

func TestAKeyLimitThatDoesLessThanItSeemsIsWarnedOf(t *testing.T) {
	const (
		open  = "listeners: [{name: web, listen: '0.0.0.0:80', backends: [{url: 'http://b'}]%s}]\n"
		check = "listeners: [{name: web, listen: '127.0.0.1:80'%s}]\n"
		bytes = "budgets: [{name: b, limit: 1GB/s}]\n"
		plans = perHeader + "limit: 5/s, plans: {header: P, limits: {pro: 9/s}}"
	)
	for _, c := range []struct{ fields, more, want string }{
		{perHeader + "limit: [10/s, 100/min, 1000/hour]", keyedDoor, ""},
		{perHeader + "limit: [100/s, 50/min]", keyedDoor, "100/s is never reached"},
		{perHeader + "limit: [5/s, 99/day], window: sliding", keyedDoor, "99/day follows the calendar"},
		{perHeader + "limit: 5M/month", keyedDoor, ""},
		{perHeader + "limit: 5M/m", keyedDoor, "to confirm that, or 5M/month"},
		{perHeader + "limit: 5/s, shadow: true", keyedDoor, "refuses nothing"},
		{perHeader + "limit: 5/s, keys: {free-*: 1/s}", keyedDoor, "stands only for itself"},
		{perHeader + "limit: 5/s, match: {path: '/users/:id'}", keyedDoor, "only * stands"},
		{perHeader + "limit: 5/s, match: {host: a.example..}", keyedDoor, "matches no host"},
		{perHeader + "limit: 5/s, match: {header: {host: 'a.example:80'}}", keyedDoor, "matches no host"},
		{perHeader + "limit: 5/s, match: {host: '*.Bücher.example.'}", keyedDoor, ""},
		{"per: {header: x-forwarded-for}, limit: 5/s", keyedDoor, "a new key for each request"},
		{"per: {descriptor: user}, limit: 5/s", keyedDoor, "no Envoy service"},
		{"per: {descriptor: user}, limit: 5/s", "envoy: [{name: e, listen: '127.0.0.1:81'}]\n", ""},
		{perHeader + "limit: 5/s", "envoy: [{name: e, listen: '127.0.0.1:81', quota: {enabled: true}}]\n", "Envoys that take quotas"},
		{"per: {tenant: true}, limit: 5/s", keyedDoor, "all requests are one key"},
		{"per: {tenant: true}, limit: 5/s", fmt.Sprintf(check, ", trusted_peers: [127.0.0.1/32], tenant: {header: T}"), ""},
		{"per: {client: true}, limit: 5/s", fmt.Sprintf(check, ", trusted_hops: 0"), "set trusted_hops"},
		{"per: {client: true}, limit: 5/s", fmt.Sprintf(check, ""), ""},
		{perHeader + "limit: 1GB/hour", bytes + fmt.Sprintf(open, ", on_unknown: allow, egress: {budget: b}"), "egress is no charge"},
		{perHeader + "limit: 1GB/hour", bytes + fmt.Sprintf(open, ", budget: b, charges: [{budget: b, measure: bytes, cost: 9, max: 99}]"), ""},
		{"limit: 5/s", keyedDoor, "it has no per"},
		{perHeader + "limit: 5/s, concurrent: 4, count_status: [401], ban: 1m", keyedDoor, ""},
		{perHeader + "limit: 5/s, ban: 1m", fmt.Sprintf(check, ""), ""},
		{perHeader + "concurrent: 4", fmt.Sprintf(check, ""), "is not enforced for the checks"},
		{perHeader + "limit: 5/s, count_status: [401]", "envoy: [{name: e, listen: '127.0.0.1:81'}]\n", "every request counts there"},
		{plans, fmt.Sprintf(open, ""), "could choose its plan"},
		{plans, fmt.Sprintf(open, ", trusted_peers: [10.0.0.0/8]"), ""},
		{perHeader + "limit: 5/s, match: {header: {A: b}}", fmt.Sprintf(open, ""), "leaving the header out"},
	} {
		got := findings(loadKeyed(t, oneKeyLimit(c.fields)+c.more))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.fields, got, c.want)
		}
	}
}

func TestNoMessageRepeatsAWrittenKey(t *testing.T) {
	c := mustLoadKeyed(t, everyKind)
	printed, err := c.YAML()
	if err != nil {
		t.Fatal(err)
	}
	_, again := Parse("printed", printed)
	if again == nil || !strings.Contains(again.Error(), "redacted") {
		t.Errorf("a printed file would silently lose its keys: %v", again)
	}
	said := []any{string(printed), *c.Summary(), epoch.Diff(&epoch.Document{}, c.Document())}
	for _, entry := range []string{"5", "[]", "{a: b}", "", "1B/s", "9M/m", "[9/s, 1/min]", "1/s, " + secretPart + ": 2/s"} {
		c, err := loadKeyed(t, oneKeyLimit(perHeader+"limit: 5/s, keys: {"+secretPart+": "+entry+"}"))
		if err == nil {
			err = errors.New(strings.Join(c.Warnings(), "\n"))
		}
		said = append(said, err)
		if !strings.Contains(err.Error(), ":5") {
			t.Errorf("%s: no line in %v", entry, err)
		}
	}
	for _, x := range said {
		if text := fmt.Sprint(x); strings.Contains(text, secretPart) {
			t.Errorf("the key is in %s", text)
		}
	}
}

func TestAPrintedFileWithoutSecretKeysGivesTheSameEpoch(t *testing.T) {
	c := mustLoadKeyed(t, strings.Replace(everyKind, "    keys: {acme", "    # keys: {acme", 1)+trustingDoor)
	printed, err := c.YAML()
	if err != nil {
		t.Fatal(err)
	}
	again, err := Parse("printed", printed)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(c.KeyPolicy(), again.KeyPolicy()); diff != "" {
		t.Error(diff)
	}
}

func TestAChangeKeepsWhatAPartLeavesOutAndRemovesWhatAWholeFileDoes(t *testing.T) {
	const budgets = "budgets: [{name: llm, limit: 900 tokens/s}]\n"
	limit := func(amount string) string { return oneKeyLimit(perHeader + "limit: " + amount) }
	present := mustLoadKeyed(t, budgets+limit("5/s")).Document()
	for file, want := range map[string]string{
		budgets:                             "[]",
		"nodes: [{name: a}, {name: b}]":     "[node c: removed (was weight 1)]",
		limit("6/s"):                        "[key limit l: limit 5/s -> 6/s]",
		limit("5/s, strict: true"):          "[key limit l: strict no -> yes key limit l: what is now counted in another way begins again at 0, except for days and months]",
		limit("5/s, keys: {acme: blocked}"): "[key limit l: key a…e: none -> blocked]",
		limit("6 tokens/s"):                 "[key limit l: limit 5/s -> 6 tokens/s key limit l: unit requests -> tokens key limit l: cost_of llm]",
		limit("5/s, concurrent: 4"):         "[key limit l: concurrent none -> 4]",
		limit("5/s, count_status: [401]"):   "[key limit l: count_status all -> 401 key limit l: what is now counted in another way",
		limit("5/s, ban: 15m"):              "[key limit l: ban none -> 15m0s]",
		limit("6 cents/s"):                  "name it in cost_of",
		"key_limits: []":                    "[key limit l: removed (was 5/s per header K)]",
		keyedHead + budgets:                 "[key limit l: removed (was 5/s per header K)]",
		keyedHead + limit("5/s"):            "[budget llm: removed (was 900 tokens/s)]",
	} {
		c, err := ParseChange("", []byte(file), RosterOf(present))
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		next := c.Over(present)
		got := fmt.Sprint(epoch.Diff(present, next))
		if err := next.Validate(); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
}

func TestAnEpochHasTheLowestFormatThatExpressesIt(t *testing.T) {
	for file, want := range map[string]byte{everyKind: 2, oneKeyLimit(perHeader + "limit: 5/s, match: [{path: /a}]"): 1} {
		doc, dir := mustLoadKeyed(t, file).Document(), ledger.NewDirectory()
		root, err := epoch.Root(doc, dir)
		if err != nil {
			t.Fatal(err)
		}
		back, err := epoch.Decode(root.ID, root.Body, dir)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(doc.KeyLimits, back.Doc.KeyLimits); diff != "" || root.Body[0] != want {
			t.Errorf("format %d, want %d\n%s", root.Body[0], want, diff)
		}
	}
}

func TestAnEpochHoldsTheMostKeysThatAFileMayHave(t *testing.T) {
	random, keys := rand.New(rand.NewPCG(1, 2)), map[string]string{}
	for len(keys) < policy.MaxKeys {
		key := make([]byte, policy.MaxKeyBytes)
		for i := range key {
			key[i] = nameLetters[random.IntN(len(nameLetters))]
		}
		keys[string(key)] = fmt.Sprint(1+random.IntN(1e6), "/min")
	}
	file := func(other string) string {
		text, _ := json.MarshalIndent(keys, "   ", "")
		return fmt.Sprintf("key_limits:\n  - {name: many, %slimit: 5/s, keys: %s}\n  - {name: other, %[1]slimit: 5/s, keys: {%[3]s}}\n", perHeader, text, other)
	}
	doc, dir := mustLoadKeyed(t, file("")).Document(), ledger.NewDirectory()
	root, err := epoch.Root(doc, dir)
	if err != nil {
		t.Fatal(err)
	}
	back, err := epoch.Decode(root.ID, root.Body, dir)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(doc.KeyLimits, back.Doc.KeyLimits); diff != "" {
		t.Error(diff)
	}
	inTwo := file("more: 1/s")
	keys["more"] = "1/s"
	for _, text := range []string{inTwo, file("")} {
		if _, err := loadKeyed(t, text); err == nil || !strings.Contains(err.Error(), "subak key set") {
			t.Errorf("got %v", err)
		}
	}
}

func TestTheSummarySaysWhatEachComesToOverAllNodes(t *testing.T) {
	got := mustLoadKeyed(t, "budgets: [{name: a, limit: 50/s, tenants: {each: 5/min per node}}]").Summary().Budgets[0].Details[0]
	if !strings.Contains(got, "5 requests a minute at each node, so up to 15 requests a minute over the 3 nodes") {
		t.Error(got)
	}
}
