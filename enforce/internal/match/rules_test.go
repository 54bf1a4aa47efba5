package match

import (
	"fmt"
	"slices"
	"testing"
)

// strength orders the tests of one rule. A request that passes one also passes the weaker ones.
type strength int

const (
	unrelated strength = iota
	covered            // a key limit counts it
	selected           // a listener charges it under the rule
	always             // and under nothing else
	excepted           // an exception removes its charge
)

func TestEachConditionHoldsAsFarAsAllBackendsAgree(t *testing.T) {
	const outsider = "|:peer: 192.0.2.9"
	for _, c := range []struct {
		pattern  Pattern
		requests map[string]strength
	}{
		{Pattern{}, map[string]strength{"GET //a.php/b?_method=PUT|X_Plan: a": excepted}},
		{Pattern{Methods: []string{"POST", "PUT"}}, map[string]strength{
			"POST /": excepted, "POST /?_method=PUT": excepted, "POST /?_method=DELETE": selected,
			"GET /|X-Http-Method-Override: PUT": selected, "post /": covered, "GET /": unrelated,
		}},
		{Pattern{Host: "*.example"}, map[string]strength{"GET /": excepted, "GET /|:authority: a.test": unrelated}},
		{Pattern{Host: "shop.*"}, map[string]strength{"GET /": excepted, "GET /|:authority: a.example": unrelated}},
		{Pattern{Headers: map[string]string{"host": "Shop.Example"}}, map[string]strength{
			"GET /" + outsider: excepted, "GET /|:authority: a.example": unrelated,
		}},
		{Pattern{Headers: map[string]string{"x-plan": "pro*"}}, map[string]strength{
			"GET /|X-Plan: pro|X-Plan: pro2|X-Other: a": excepted, "GET /|X-Plan: pro|X_Plan: free": always,
			"GET /|X-Plan: pro|X-Plan: free": covered, "GET /|X-Plan: pro" + outsider: covered,
			"GET /|X-Plan: free": unrelated, "GET /": unrelated,
		}},
		{Pattern{WithoutHeaders: []string{"x-key"}}, map[string]strength{
			"GET /": excepted, "GET /|X-Key: \x01 \u00a0\ufeff": excepted, "GET /|X_Key: a": always,
			"GET /|X-Key: a|X-Key: ": covered, "GET /|X-Key: a": unrelated,
		}},
		{Pattern{Networks: networks("10.0.0.0/8")}, map[string]strength{"GET /": excepted, "GET /" + outsider: unrelated}},
		{Pattern{ExceptNetworks: networks("10.0.0.0/8")}, map[string]strength{
			"GET /" + outsider: excepted, "GET /|:peer: unknown": selected, "GET /": unrelated,
		}},
		{Pattern{Cleared: new(false)}, map[string]strength{"GET /": excepted}},
		{Pattern{Cleared: new(true)}, map[string]strength{"GET /": unrelated}},
		{Pattern{Query: map[string]string{"do": "edit it"}, Cookies: map[string]string{"tier": "a+b"}}, map[string]strength{
			"GET /?do=edit+it|Cookie: tier=a+b": excepted, "GET /?do=edit+it&do=view|Cookie: tier=a+b": selected,
			"GET /?do=edit+it|Cookie: tier=a+b; tier=c": selected, "GET /?do=edit+it": unrelated, "GET /|Cookie: tier=a+b": unrelated,
		}},
		{Pattern{Path: "/static/*"}, map[string]strength{
			"GET /static/a.css": excepted, "GET /static/a;v=1": excepted, "GET //static/login": always, "GET /static/a.PHP/b": always,
			"GET /static/../login": selected, "GET /login/../static/a": selected, "GET /static%2Fa": selected, "GET /Static/a": selected,
			"GET /login": unrelated,
		}},
		{Pattern{Path: "/index.php/*"}, map[string]strength{"GET /index.php/a": excepted}},
	} {
		rule := Compile(c.pattern)
		for text, want := range c.requests {
			got := []bool{rule.Covers(read(text)), rule.Selects(read(text)), rule.AlwaysSelects(read(text)), rule.Excepts(read(text))}
			if !slices.Equal(got, []bool{want >= covered, want >= selected, want >= always, want >= excepted}) {
				t.Errorf("%+v, %s: covered, selected, always selected and excepted are %v, want the first %d", c.pattern, text, got, want)
			}
		}
	}
}

// An untrusted client could otherwise choose its class by omitting a header.
func TestOnlyATrustedPeerSelectsARuleByAMissingHeader(t *testing.T) {
	rule, f := Compile(Pattern{WithoutHeaders: []string{"X-Key"}}), read("GET /|:peer: 192.0.2.9")
	if rule.Selects(f) || !rule.Covers(f) {
		t.Errorf("got selected %t and covered %t", rule.Selects(f), rule.Covers(f))
	}
}

func TestADescriptorWithoutAPathMeetsNoConditionOnThePath(t *testing.T) {
	var f Request
	f.Describe("GET", "", "shop.example", "")
	for path, want := range map[string]bool{"": true, "*": false} {
		if rule := Compile(Pattern{Path: path}); rule.Covers(&f) != want || rule.Excepts(&f) != want {
			t.Errorf("%q: got covered %t and excepted %t", path, rule.Covers(&f), rule.Excepts(&f))
		}
	}
}

// charged returns the indices of the rules under which a request is charged, and -1 for the default.
func charged(rules []Rule, text string) []int {
	found, unmatched := NewRules(rules).MatchEveryMethod(read(text), nil)
	if unmatched {
		found = append(found, -1)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestAnAmbiguousRequestIsChargedUnderEveryRuleThatABackendMayApply(t *testing.T) {
	path := func(p string) Rule { return Compile(Pattern{Path: p}) }
	void := func(r Rule) Rule {
		r.Void = true
		return r
	}
	cheap := path("/health")
	cheap.Cheap = true
	edit := Compile(Pattern{Path: "/wiki", Query: map[string]string{"do": "edit"}})
	put := Compile(Pattern{Path: "/wiki", Methods: []string{"PUT"}})
	putEdit := Compile(Pattern{Methods: []string{"PUT"}, Query: map[string]string{"do": "edit"}})
	editOther := Compile(Pattern{Path: "/blog", Query: map[string]string{"do": "edit"}})
	view := Compile(Pattern{Query: map[string]string{"as": "pdf"}})
	const both = "GET /wiki?do=edit&do=view"
	for _, c := range []struct {
		name    string
		rules   []Rule
		request string
		want    []int
	}{
		{"only the first match", []Rule{path("/a/*"), path("/a/b")}, "GET /a/b", []int{0}},
		{"although the later rule is wider", []Rule{path("/a/b"), path("/a/*")}, "GET /a/b", []int{0}},
		{"each reading", []Rule{path("/a/b"), path("/a*")}, "GET /a%2Fb", []int{0, 1}},
		{"the standard reading has no rule", []Rule{path("/a/b")}, "GET /a%2Fb", []int{-1, 0}},
		{"another reading has no rule", []Rule{path("/a%2Fb")}, "GET /a%2Fb", []int{-1, 0}},
		{"a trailing slash", []Rule{path("/a")}, "GET /a/", []int{0}},
		{"a rule names the slash", []Rule{path("/a/"), path("/b")}, "GET /a/", []int{0}},
		{"a cheap rule", []Rule{cheap}, "GET /health", []int{0}},
		{"a cheap rule with a slash", []Rule{cheap}, "GET /health/", []int{-1, 0}},
		{"a void rule hides later ones", []Rule{void(path("/a")), path("/*")}, "GET /a", []int{-1}},
		{"an alias of a void rule", []Rule{void(path("/a")), path("/*")}, "GET /A", []int{1}},
		{"an alias adds a charge", []Rule{path("/a"), path("/*")}, "GET /A", []int{0, 1}},
		{"an alias of a rule that never applies", []Rule{path("/a*"), path("/ab")}, "GET /AB", []int{-1, 0}},
		{"an alias of a rule for another method", []Rule{put}, "GET /Wiki", []int{-1}},
		{"a format with its own rule", []Rule{path("/report"), path("/report.pdf")}, "GET /report.pdf", []int{1}},
		{"a format under a wildcard", []Rule{path("/report"), path("/*")}, "GET /report.pdf", []int{0, 1}},
		{"a format under a rule without a path", []Rule{path("/report"), path("")}, "GET /report.pdf", []int{0, 1}},
		{"a parent with its own rule", []Rule{path("/api/*"), path("/api")}, "GET /api", []int{1}},
		{"an override", []Rule{put, path("/*")}, "POST /wiki?_method=PUT", []int{0, 1}},
		{"an override without a rule", []Rule{put}, "PUT /wiki?_method=GET", []int{-1, 0}},
		{"a second value", []Rule{edit, path("/*")}, both, []int{0, 1}},
		{"a second value without a later rule", []Rule{edit}, both, []int{-1, 0}},
		{"a second value behind a match", []Rule{editOther, edit, path("/*"), edit}, both, []int{1, 2}},
		{"a second value for other rules", []Rule{void(edit), putEdit, view, path("/*")}, both, []int{3}},
	} {
		if got := charged(c.rules, c.request); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestMatchingListsEveryRuleThatWouldMatchAlone(t *testing.T) {
	rules := NewRules([]Rule{Compile(Pattern{Path: "/a/*"}), Compile(Pattern{Path: "/b"}), Compile(Pattern{})})
	if got := rules.Matching(read("GET /a/b")); !slices.Equal(got, []int{0, 2}) {
		t.Errorf("got %v", got)
	}
}

func TestOverridesThatNoRuleNamesAreOneOtherMethod(t *testing.T) {
	rules := NewRules([]Rule{Compile(Pattern{Methods: []string{"POST", "PUT"}})})
	f := read("POST /?_method=POST&_method=PUT&_method=PATCH&_method=DELETE")
	if got := rules.OtherMethods(f); !slices.Equal(got, []string{"PUT", ""}) {
		t.Errorf("got %q", got)
	}
}

func TestAModelMatchesInAnyCaseAndOnlyIfItIsNamed(t *testing.T) {
	for _, c := range []struct {
		pattern, model string
		want           bool
	}{{"GPT*", "gPt-5", true}, {"gpt*", "llama", false}, {"*", "", false}, {"", "", true}} {
		rule, f := Compile(Pattern{Model: c.pattern}), read("POST /")
		f.Model = c.model
		if got := rule.Selects(f); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestTheBodyIsReadExactlyIfTheModelCanChangeTheCharges(t *testing.T) {
	var kinds []Rule
	for _, p := range []Pattern{{}, {Model: "gpt"}, {Path: "/other"}, {Path: "/other", Model: "gpt"}, {Methods: []string{"PUT"}, Model: "gpt"}} {
		kinds = append(kinds, Compile(p))
	}
	for i := range len(kinds) * len(kinds) * 2 {
		list := []Rule{kinds[i%len(kinds)], kinds[i/len(kinds)%len(kinds)], kinds[0]}
		list[0].Void = i >= len(kinds)*len(kinds)
		if list[0].Void && list[0].model == nil && list[1].model != nil {
			continue // reading the body in vain is harmless
		}
		rules := NewRules(list)
		for _, text := range []string{"POST /chat", "POST /chat?_method=PUT"} {
			with, without := read(text), read(text)
			with.Model = "gpt"
			turns := rules.TurnsOnModel(without)
			want := fmt.Sprint(rules.MatchEveryMethod(with, nil)) != fmt.Sprint(rules.MatchEveryMethod(without, nil))
			if turns != want {
				t.Errorf("rules %d, %s: got %t", i, text, turns)
			}
		}
	}
}
