package match

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/glob"
)

func oneOf[T any](t *rapid.T, label string, values ...T) T {
	return rapid.SampledFrom(values).Draw(t, label)
}

func drawHostPattern(t *rapid.T) string {
	return oneOf(t, "host pattern", "", "", "*", "a.example", "A.Example", "b.a.example", "*.example", "*.a.example", "*.A.EXAMPLE", "*a.example",
		"*e", "a.*", "*.a.*", "b*.example", "*.*.example", "example", "a.example.", "a.example:80", "[::1]")
}

func drawRule(t *rapid.T) Rule {
	r := Compile(Pattern{
		Host:     drawHostPattern(t),
		Path:     oneOf(t, "path pattern", "", "", "/login", "/api/*", "/API/x", "*.json"),
		Methods:  oneOf(t, "methods", nil, nil, []string{"POST"}),
		Headers:  oneOf(t, "headers", nil, nil, map[string]string{"X-Plan": "pro"}, map[string]string{"host": drawHostPattern(t)}),
		Networks: oneOf(t, "network", nil, nil, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}),
		Query:    oneOf(t, "query", nil, nil, map[string]string{"do": "edit"}),
		Model:    oneOf(t, "model", "", "", "", "gpt*"),
	})
	r.Void, r.Cheap = oneOf(t, "void", false, false, false, true), rapid.Bool().Draw(t, "cheap")
	return r
}

func drawRequest(t *rapid.T) (f Request) {
	f.Read(&http.Request{
		Method:     oneOf(t, "method", "GET", "POST"),
		Host:       oneOf(t, "host", "", "a.example", "A.EXAMPLE.", "a.example:80", "b.a.example.:08", "ba.example", "c.b.a.example", "example", "a.test", "[::1]:80"),
		RequestURI: oneOf(t, "path", "/", "/login", "/Login/", "/login.json", "/api/x", "/api%2Fx") + oneOf(t, "query", "", "?do=edit", "?do=edit&do=view"),
		RemoteAddr: oneOf(t, "client", "10.1.1.1:1", "192.0.2.1:1"),
		Header:     oneOf(t, "header", http.Header{}, http.Header{"X-Plan": {"pro"}}, http.Header{"X-Http-Method-Override": {"POST"}}),
	}, &Trust{})
	if f.Problem != "" {
		t.Fatal(f.Problem)
	}
	return f
}

func TestTheIndexChoosesWhatAScanChooses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		indexed := NewRules(rapid.SliceOfN(rapid.Custom(drawRule), 0, 30).Draw(t, "rules"))
		scanned := *indexed
		scanned.byHost = NewIndex(indexed.Len(), func(int) []string { return []string{"*"} })
		for range 20 {
			request := drawRequest(t)
			decide := func(rs *Rules) string {
				f := request
				found, unmatched := rs.Match(&f, nil)
				return fmt.Sprint(found, unmatched, rs.Matching(&f), rs.TurnsOnModel(&f))
			}
			if got, want := decide(indexed), decide(&scanned); got != want {
				t.Fatalf("%s%s: got %s, want %s", request.Host, request.URI, got, want)
			}
		}
	})
}

func TestCandidatesAreInOrderAndIncludeEveryMatch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entries := rapid.SliceOf(rapid.SliceOfN(rapid.StringMatching(`[ab.*]{0,4}`), 0, 3)).Draw(t, "patterns")
		index := NewIndex(len(entries), func(i int) []string { return entries[i] })
		for _, text := range rapid.SliceOfN(rapid.StringMatching(`[ab.]{0,5}`), 10, 10).Draw(t, "texts") {
			got := slices.Collect(index.Find(text).All)
			if !slices.Equal(got, slices.Compact(slices.Sorted(slices.Values(got)))) {
				t.Fatalf("%q: the candidates %v are not increasing", text, got)
			}
			for i, patterns := range entries {
				if slices.ContainsFunc(patterns, func(p string) bool { return new(glob.New(p)).Matches(text) }) && !slices.Contains(got, i) {
					t.Fatalf("%q: the candidates %v lack %d", text, got, i)
				}
			}
		}
	})
}

func TestALookupAmongManyHostsTestsFewRulesAndAllocatesNothing(t *testing.T) {
	var list []Rule
	for i := range 2500 {
		list = append(list, Compile(Pattern{Host: fmt.Sprintf("shop-%d.example", i)}), Compile(Pattern{Host: fmt.Sprintf("*.shop-%d.example", i)}))
	}
	rules := NewRules(append(list, Compile(Pattern{Path: "/"})))
	for host, want := range map[string][]int{
		"shop-2499.example": {4998, 5000}, "www.shop-7.example": {15, 5000}, "other.example": {5000},
		strings.Repeat("a.", 30_000) + "shop-0.example": {1, 5000},
	} {
		if got := slices.Collect(rules.byHost.Find(host).All); !slices.Equal(got, want) {
			t.Errorf("%.30s: got %d candidates, want %v", host, len(got), want)
		}
		var f Request
		f.Describe("GET", "/", "", "")
		f.Hostname = host // a request cannot have the longest, but an Envoy descriptor's other values can
		allocations := testing.AllocsPerRun(10, func() {
			if found, _ := rules.Match(&f, make([]int, 0, 4)); len(found) != 1 || found[0] != want[0] {
				t.Errorf("%.30s: rule %d was not chosen", host, want[0])
			}
		})
		if allocations != 0 {
			t.Errorf("%.30s: got %v allocations", host, allocations)
		}
	}
}
