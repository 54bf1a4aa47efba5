package keycheck_test

import (
	"encoding/json"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// requestOf takes a path and header lines, separated by "|". Its peer is trusted unless it has the header Outside.
func requestOf(text string) *match.Request {
	lines := strings.Split(text, "|")
	r, f := httptest.NewRequest("GET", lines[0], nil), &match.Request{}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	var trust match.Trust
	if r.Header["Outside"] != nil {
		trust.Peers = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	}
	f.Read(r, &trust)
	return f
}

// checkerOf returns a node with one limit of 5 requests a minute for each X-Api-Key, after a change to it.
func checkerOf(t *testing.T, change func(*policy.Limit)) (*keycheck.Checker, *keylimittest.Node) {
	l := keylimittest.Limit(5)
	change(&l)
	n := keylimittest.New(t, true, l)
	return keycheck.New(&n.Service, answer.Plain), n
}

func unchanged(*policy.Limit) {}

func TestAnExplanationSaysWhyALimitAppliesOrNotAndNothingThatIsUntrue(t *testing.T) {
	const keyed = "/a|X-Api-Key: k"
	type limit = *policy.Limit
	plans := func(l limit) {
		l.PlanBy, l.Plans = policy.Source{From: policy.Header, Name: "X-Plan"}, map[string]policy.Allowed{"pro": keylimittest.PerMinute(9)}
	}
	excepting := func(l limit) {
		l.SetMatches([]policy.Match{
			{Path: "/a*", Except: []policy.Match{{Path: "/ab*"}, {Path: "/abc"}}},
			{Path: "/ab", Except: []policy.Match{{Methods: []string{"PUT"}}}},
			{Descriptor: map[string]string{"job": "*"}, Except: []policy.Match{{Path: "/d"}}},
		})
	}
	costOf := func(budget string) func(limit) { return func(l limit) { l.CostOf = budget } }
	classes := func(l limit) {
		l.Classes = []policy.Class{{Name: "gold", Reserve: 500_000, Matches: []policy.Match{{Path: "/gold"}}}, {Name: "rest"}}
	}
	for name, c := range map[string]struct {
		change        func(limit)
		request, want string // want has texts of the JSON form, separated by "|", which must be missing after a "!"
	}{
		"applies":           {unchanged, keyed, "applies:true,key:k|amount:5/min,source:default,cost:1}"},
		"no key":            {unchanged, "/a", "notes:[the key is empty"},
		"an ambiguous key":  {unchanged, "/a|X_Api_Key: k", "notes:[the header X-Api-Key|!is empty"},
		"a key's own name":  {unchanged, "/a|X-Api-Key: " + policy.Unlisted, "!notes"},
		"a burst":           {func(l limit) { l.Burst = 3 }, keyed, "burst:3"},
		"only programs":     {func(l limit) { l.Per = nil }, keyed, "because:it has no per"},
		"only Envoy":        {func(l limit) { l.Per[0] = policy.Source{From: policy.Descriptor, Name: "job"} }, keyed, "because:it reads descriptors"},
		"only cleared":      {func(l limit) { l.Per[0] = policy.Source{From: policy.Clearance} }, keyed, "because:it counts only requests with a clearance"},
		"another path":      {func(l limit) { l.Match.Path = "/b" }, keyed, "applies:false,missed:[{field:match,unmet:[{condition:path,want:/b,got:[/a]}]}]"},
		"excepted":          {excepting, "/abc", "{field:match[0],except:path /ab*}|{field:match[2],unmet:[{condition:descriptor"},
		"not excepted":      {excepting, "/a", "applies:true|field:match[0].except[0]|field:match[0].except[1]|!match[1]|!match[2]"},
		"by another match":  {excepting, "/ab", "applies:true|field:match[1].except,|!match[0]"},
		"a plan":            {plans, keyed + "|X-Plan: pro", "amount:9/min,source:plan,plan:pro,cost:1}"},
		"no plan":           {plans, keyed + "|Outside: 1", "source:default,cost:1}"},
		"an unknown plan":   {plans, keyed + "|X-Plan: gold", "notes:[there is no plan gold]"},
		"an untrusted plan": {plans, keyed + "|X-Plan: pro|Outside: 1", "amount:5/min|notes:[the header X-Plan is ignored"},
		"a fixed cost":      {costOf("fixed"), keyed, "cost:7}"},
		"a measured cost":   {costOf("measured"), keyed, "source:default}"},
		"a host's own name": {func(l limit) {
			l.Per[0], l.Keys = policy.Source{From: policy.Host}, map[string]policy.Allowed{"example.com": {}}
		}, keyed, "source:keys|!notes"},
		"a price":           {costOf(policy.Priced), keyed, "notes:[the request has no price, and so uses none of the amount]"},
		"another budget":    {costOf("other"), keyed, "notes:[the request does not pay budget other, and so uses none of the amount]"},
		"a lower class":     {classes, keyed, "field:classes[0].match,unmet:[{condition:path|class:rest"},
		"the highest class": {classes, "/gold|X-Api-Key: k", "class:gold|!missed"},
	} {
		checker, _ := checkerOf(t, c.change)
		check, f := checker.Open(), requestOf(c.request)
		check.AddCost(keycheck.Cost{Budget: "fixed", Units: 7})
		check.AddCost(keycheck.Cost{Budget: "measured", Units: 7, Varies: true})
		check.AddRequest(f, keycheck.Tenant{})
		limits, _ := check.Explain(f)
		encoded, _ := json.Marshal(limits)
		got := strings.NewReplacer(`\"`, "", `"`, "").Replace(string(encoded))
		for text := range strings.SplitSeq(c.want, "|") {
			if text, lacks := strings.CutPrefix(text, "!"); strings.Contains(got, text) == lacks {
				t.Errorf("%s: got %s\nwant %q in it: %t", name, got, text, !lacks)
			}
		}
	}
}

func TestAnExplanationSaysWhetherTheListenerCanEnforceHolds(t *testing.T) {
	for sees, want := range map[bool][2]string{true: {"at most 2", "the request counts only if"}, false: {"concurrent is not enforced", "the request counts despite"}} {
		for i, change := range []func(*policy.Limit){func(l *policy.Limit) { l.Concurrent = 2 }, func(l *policy.Limit) { l.CountStatus = []int{401} }} {
			checker, _ := checkerOf(t, change)
			check, f := checker.Open(), requestOf("/|X-Api-Key: k")
			if sees {
				check.HoldFor = keycheck.RenewedTTL
			}
			check.AddRequest(f, keycheck.Tenant{})
			if limits, _ := check.Explain(f); len(limits[0].Notes) != 1 || !strings.HasPrefix(limits[0].Notes[0], want[i]) {
				t.Errorf("got %q, want %q", limits[0].Notes, want[i])
			}
		}
	}
}

func TestAnExplanationFindsTheRefusalsThatNeedNoCount(t *testing.T) {
	checker, _ := checkerOf(t, func(l *policy.Limit) { l.Keys = map[string]policy.Allowed{"bad": {Blocked: true}} })
	for keys, want := range map[string]cause.Cause{"k": cause.None, "bad": cause.Blocked, "bad|X-Api-Key: k": cause.BadKey, "k|X-Api-Key: bad": cause.BadKey} {
		check, f := checker.Open(), requestOf("/|X-Api-Key: "+keys)
		check.AddRequest(f, keycheck.Tenant{})
		if _, got := check.Explain(f); got.Limit.Cause != want {
			t.Errorf("%s: got %v, want %v", keys, got.Limit.Cause, want)
		}
	}
	if limits, _ := checker.Open().Explain(requestOf("/")); limits[0].Because != "the request is exempt" {
		t.Errorf("without its keys: got %+v", limits)
	}
}

func TestARequestWithAPriceGetsNoNoteAboutIt(t *testing.T) {
	checker, _ := checkerOf(t, func(l *policy.Limit) { l.CostOf = policy.Priced })
	check, f := checker.Open(), requestOf("/|X-Api-Key: k")
	check.AddCost(keycheck.Cost{Budget: policy.Priced, Units: 7, Varies: true})
	check.AddRequest(f, keycheck.Tenant{})
	if limits, _ := check.Explain(f); limits[0].Notes != nil {
		t.Errorf("got %q", limits[0].Notes)
	}
}
