package tree

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// entries reads "key=value key=value".
func entries(text string) (list []Entry) {
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		list = append(list, Entry{key, value})
	}
	return list
}

func named(name string) string { return "rate_limit: {unlimited: true, name: " + name + "}" }

var shop = file(
	"key: path, "+named("any"),
	"key: path, value: /a/*/z, "+named("middle"),
	"key: path, value: /a/*, value_to_metric: true, "+named("prefix"),
	"key: path, value: /a/b/z, "+named("exact"),
	"key: path, value: /deep, descriptors: [{key: user, "+named("deep")+"}]",
	"key: file, value: '*.png', share_threshold: true, "+named("shared")+
		", descriptors: [{key: user, "+named("below")+"}, {key: ip, detailed_metric: true, "+named("sharedDetail")+"}]",
	"key: plan, descriptors: [{key: user, detailed_metric: true, "+named("detail")+"}, {key: ip, value_to_metric: true, "+named("valued")+"}]",
	"key: a_b, "+named("joined"),
)

func TestADescriptorGetsItsLimitAndItsMetric(t *testing.T) {
	tree := mustLoad(t, shop)
	for request, want := range map[string]string{
		"path=/a/b/z":       "exact shop.path_/a/b/z",
		"path=/a/c/z":       "middle shop.path_/a/*/z",
		"path=/a/z":         "prefix shop.path_/a/z",
		"path=/b":           "any shop.path",
		"path=/deep":        "", // matching does not backtrack to the descriptor with only the key
		"path=/deep user=u": "deep shop.path_/deep.user",
		"path=/b user=u":    "",
		"Path=/b":           "",
		"":                  "",
		"file=x.png user=u": "below shop.file_*.png.user",
		"file=x.png ip=1":   "sharedDetail shop.file_*.png.ip_1",
		"file=x.png ip=":    "sharedDetail shop.file_*.png.ip",
		"plan=p user=u":     "detail shop.plan_p.user_u",
		"plan= user=u":      "detail shop.plan_.user_u",
		"plan=p ip=1":       "valued shop.plan.ip_1",
		"a=b":               "joined shop.a_b",
	} {
		got := ""
		if m := tree.Match("shop", entries(request)); m.Limit != nil {
			got = m.Limit.Name + " " + string(m.AppendMetric(nil))
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
	if got := Override("shop", entries("a=1 b="), &Limit{}).AppendMetric(nil); string(got) != "shop.a_1.b" {
		t.Errorf("an override has the metric %s", got)
	}
	if tree.Match("other", entries("path=/b")).Limit != nil || (*Tree)(nil).Match("shop", entries("path=/b")).Limit != nil {
		t.Error("an unknown domain has a limit")
	}
	if mustLoad(t, file(nested(MaxDepth))).Match("shop", entries(strings.Repeat("k=v ", MaxDepth))).Limit == nil {
		t.Error("the deepest descriptor has no limit")
	}
}

func TestOnlyASharedThresholdJoinsCounters(t *testing.T) {
	tree := mustLoad(t, shop)
	counter := func(request string) string { return string(tree.Match("shop", entries(request)).AppendCounter(nil)) }
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"file=x.png", "file=y.png", true},
		{"file=x.png user=u", "file=y.png user=u", true},
		{"file=x.png user=u", "file=x.png user=v", false},
		{"path=/a/1", "path=/a/2", false},
		{"path=/b", "path=/c", false},
		{"plan=p user=_user_u", "plan=p_user_ user=u", false},
	} {
		if same := counter(c.a) == counter(c.b); same != c.same {
			t.Errorf("%s and %s: same is %t", c.a, c.b, same)
		}
	}
}

func TestAWildcardMatchesLikeItsRegularExpression(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern := rapid.StringMatching(`[ab]{0,2}\*[ab*]{0,4}`).Draw(t, "pattern")
		w, re := newWildcard(&node{id: pattern}), regexp.MustCompile("^"+strings.ReplaceAll(pattern, "*", ".*")+"$")
		for _, value := range rapid.SliceOf(rapid.StringMatching(`[ab]{0,6}`)).Draw(t, "values") {
			if got := w.matches([]byte(value)); got != re.MatchString(value) {
				t.Fatalf("%q: got %t", value, got)
			}
		}
	})
}

func TestMatchingAllocatesNothing(t *testing.T) {
	tree, request, buf := mustLoad(t, shop), entries("file=x.png ip="+strings.Repeat("1", 500)), make([]byte, 0, 2000)
	if got := testing.AllocsPerRun(100, func() {
		m := tree.Match("shop", request)
		m.AppendMetric(m.AppendCounter(buf))
	}); got != 0 {
		t.Errorf("got %v allocations", got)
	}
}

func TestFilesOfOneDomainJoinOnlyIfAsked(t *testing.T) {
	with := func(name, key string) File {
		return File{Name: name, Domain: "shop", Descriptors: []Descriptor{{Key: key, Quota: true, RateLimit: &RateLimit{Unit: "MONTH", Requests: 3}}}}
	}
	if _, err := New([]File{with("one", "a"), with("two", "b")}, false); !strings.HasPrefix(fmt.Sprint(err), `two: domain "shop" is also in one`) {
		t.Errorf("without merging: %v", err)
	}
	if _, err := New([]File{with("one", "a"), with("two", "a")}, true); !strings.HasPrefix(fmt.Sprint(err), `two: descriptor "shop.a" is also in one`) {
		t.Errorf("with one descriptor twice: %v", err)
	}
	const rest = ": unit=MONTH requests_per_unit=3, shadow_mode: false, quota_mode: true\n"
	if tree, err := New([]File{with("one", "a"), with("two", "b")}, true); tree.String() != "shop.a"+rest+"shop.b"+rest {
		t.Errorf("got %v, %v", tree, err)
	}
}

// customers returns a configuration with one descriptor for each of n values.
func customers(n int, suffix string) string {
	var b strings.Builder
	b.WriteString("domain: shop\ndescriptors:\n")
	for i := range n {
		fmt.Fprintf(&b, "  - key: customer\n    value: c%06d%s\n    rate_limit:\n      unit: minute\n      requests_per_unit: %d\n", i, suffix, i)
	}
	return b.String()
}

func BenchmarkLoad(b *testing.B) {
	text := customers(100_000, "")
	b.ReportAllocs()
	for b.Loop() {
		mustLoad(b, text).Warnings()
	}
}

func BenchmarkMatch(b *testing.B) {
	for name, suffix := range map[string]string{"exact": "", "wildcards": "*"} {
		b.Run(name, func(b *testing.B) {
			tree, last := mustLoad(b, customers(100_000, suffix)), entries("customer=c099999")
			for b.Loop() {
				if tree.Match("shop", last).Limit == nil {
					b.Fatal("no limit")
				}
			}
		})
	}
}
