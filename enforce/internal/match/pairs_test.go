package match

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/glob"
)

func TestAQueryIsReadInEveryWay(t *testing.T) {
	for want, queries := range map[certainty][]string{
		certainly: {"do=edit", "x=1&do=edit&y", "%64o=%65dit", "do=edit+all", "do=edit&do=editor", "do=edit&DO=edit", "x=a;b&do=edit"},
		possibly: {
			"do=edit&do=view", "do=view&do=edit", "DO=edit", "do[]=edit", "do=edit&do[]=view", "x=1;do=edit", "do=edit;do=view", "do=%65dit%", "do=edit%", "do=view&x=1;do=edit;y",
			strings.Repeat("x&", MaxPairs) + "do=edit",
		},
		never: {"", "do", "do=view", "do=Edit", "DO=view", "undo=edit", "x=do=edit", "x=%26do=edit", "do=%2565dit", "do=view;x=edit", "do=100%"},
	} {
		for _, query := range queries {
			p := pairGlob{name: "do", want: glob.New("edit*")}
			if got := p.in(&Request{URI: "/?" + query}); got != want {
				t.Errorf("%.40s: got %d, want %d", query, got, want)
			}
		}
	}
}

func TestCookiesAreReadInEveryWay(t *testing.T) {
	for want, headers := range map[certainty][]string{
		certainly: {"tier=gold", "a=1; tier=gold;b", `tier="gold"`, "tier=%67old", "a=1|tier=gold", "tier=gold; tier=gold", `a={"x": 1, "y": 2}; tier=gold`},
		possibly:  {"tier=gold; tier=free", "tier=free|tier=gold", "Tier=gold", "%74ier=gold", "a=1, tier=gold", "a=1 tier=gold", "tier=gold, a=1", "tier = gold", `tier="\147old"`},
		never:     {"", "tier", "tier=free", "tier=golden", `tier="goldx`, `tier=xgold"`, "frontier=gold", "a=tier=gold", "a=1&tier=gold"},
	} {
		for _, lines := range headers {
			p := pairGlob{name: "tier", want: glob.New("gold"), cookie: true}
			if got := p.in(&Request{Header: http.Header{"Cookie": strings.Split(lines, "|")}}); got != want {
				t.Errorf("%s: got %d, want %d", lines, got, want)
			}
		}
	}
}

func TestMatchingPlainCookiesAndParametersAllocatesNothing(t *testing.T) {
	rules := NewRules([]Rule{Compile(Pattern{Query: map[string]string{"do": "edit"}, Cookies: map[string]string{"tier": "gold"}})})
	f := &Request{URI: "/?a=b&do=edit", Header: http.Header{"Cookie": {"a=1; tier=gold"}}}
	allocations := testing.AllocsPerRun(10, func() {
		if _, unmatched := rules.Match(f, make([]int, 0, 4)); unmatched {
			t.Error("the rule does not match")
		}
	})
	if allocations != 0 {
		t.Errorf("got %v allocations", allocations)
	}
}

// Go's own parsers stand for one backend: a value that they find must never be overlooked.
func FuzzPairsAgreeWithGosParsers(f *testing.F) {
	for _, seed := range []string{"a=x", "a=y&a=x", "%61=%78", `b=1; a="x"`, "a=x;a=y", "a =x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := &http.Request{Header: http.Header{"Cookie": {text}}}
		query, _ := url.ParseQuery(text)
		values := map[bool][]string{false: query["a"]}
		for _, c := range r.CookiesNamed("a") {
			if !strings.Contains(c.Value, "%") { // Go does not decode cookies
				values[true] = append(values[true], c.Value)
			}
		}
		for cookie, found := range values {
			p := pairGlob{name: "a", want: glob.New("x"), cookie: cookie}
			got := p.in(&Request{URI: "/?" + text, Header: r.Header})
			if got == never && slices.Contains(found, "x") || got == certainly && slices.ContainsFunc(found, func(v string) bool { return strings.TrimSpace(v) != "x" }) {
				t.Errorf("cookie %t: got %d, but Go reads %q", cookie, got, found)
			}
		}
	})
}
