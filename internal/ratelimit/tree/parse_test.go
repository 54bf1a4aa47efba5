package tree

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func load(text string) (*Tree, error) {
	f, err := Parse(Source{Name: "f.yaml", Text: []byte(text)})
	if err != nil {
		return nil, err
	}
	return New([]File{f}, false)
}

func mustLoad(t testing.TB, text string) *Tree {
	t.Helper()
	tree, err := load(text)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// file returns a configuration with one descriptor per line, starting at line 3.
func file(descriptors ...string) string {
	return "domain: shop\ndescriptors:\n- {" + strings.Join(descriptors, "}\n- {") + "}\n"
}

const daily = "rate_limit: {unit: day, requests_per_unit: 7}"

var readable = []struct{ name, text, want string }{
	{"numbers and booleans keep their spelling", file("key: 007, value: Yes, " + daily), "shop.007_Yes 7/DAY"},
	{"a date is text", file("key: v, value: 2024-02-01, " + daily), "shop.v_2024-02-01 7/DAY"},
	{"null is no value", file("key: k, value: ~, descriptors: null, " + daily), "shop.k 7/DAY"},
	{"null in quotes is one", file("key: k, value: 'null', " + daily), "shop.k_null 7/DAY"},
	{"null is no limit", file("key: k, rate_limit: null"), ""},
	{"old booleans", file("key: k, shadow_mode: on, "+daily, "key: l, shadow_mode: N, "+daily), "shop.k 7/DAY shadow;shop.l 7/DAY"},
	{"octal, and any case", file("key: k, rate_limit: {unit: wEEk, requests_per_unit: 0_10}"), "shop.k 8/WEEK"},
	{"unlimited passes over a bad unit", file("key: k, rate_limit: {unlimited: true, unit: UNKNOWN}"), "shop.k 0/UNKNOWN"},
	{"an alias", file("key: k, rate_limit: &l {unit: hour, requests_per_unit: 2}", "key: l, rate_limit: *l"), "shop.k 2/HOUR;shop.l 2/HOUR"},
	{"a merge overrides what is before it", file("key: k, rate_limit: {unit: day, <<: {unit: hour, requests_per_unit: 1}, requests_per_unit: 2}"), "shop.k 2/HOUR"},
	{"the first of several merges wins", file("<<: [{key: k}, {key: l}], " + daily), "shop.k 7/DAY"},
	{"a second rate_limit adds to the first", file("<<: {" + daily + "}, key: k, rate_limit: {unit: year}"), "shop.k 7/YEAR"},
	{"only the first document", "---\n" + file("key: k, "+daily) + "---\nnot: [ours\n", "shop.k 7/DAY"},
	{"saved on Windows", "\ufeff" + strings.ReplaceAll(file("key: k, "+daily), "\n", "\r\n"), "shop.k 7/DAY"},
	{"JSON", `{"domain":"shop","descriptors":[{"key":"k","rate_limit":{"unit":"second","requests_per_unit":4294967295}}]}`, "shop.k 4294967295/SECOND"},
}

func TestFilesAreReadByTheRulesOfTheOldLibrary(t *testing.T) {
	for _, c := range readable {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			for path, l := range mustLoad(t, c.text).Limits("shop") {
				got = append(got, fmt.Sprintf("%s %d/%v", path, l.Requests, l.Unit)+map[bool]string{true: " shadow"}[l.Shadow])
			}
			if strings.Join(got, ";") != c.want || !Recognize([]byte(c.text)) {
				t.Errorf("got %q, want %q; recognized: %t", got, c.want, Recognize([]byte(c.text)))
			}
		})
	}
}

var unreadable = []struct{ text, want string }{
	{"", "1: there is no domain"},
	{"# later\n\ndomain:\n", "3: there is no domain"},
	{"- domain: shop\n", "1: the file must have fields"},
	{"```yaml\ndomain: d\n```\n", "1: "},
	{"domain: shop\n\n# caf\xe9 \n", "3: invalid YAML"},
	{"domain: shop\ndescriptors:\n\t- key: k\n", "3: invalid YAML: found character that cannot start any token; fix: indent with spaces"},
	{file("key: k", "key: l, value: *png"), "4: invalid YAML: unknown anchor"},
	{"apiVersion: v1\nkind: ConfigMap\n", "1: this is a Kubernetes manifest"},
	{"domain: {{ .Values.domain }}\n", "1: a field's name must be text"},
	{"domain: shop\ndescriptors:\n  key: k\n", "3: descriptors must be a list"},
	{"domain: shop\ndescriptors:\n- k\n", "3: each item of descriptors must have fields"},
	{"domain: shop\ndescriptors: &d\n- key: k\n  descriptors: *d\n", "is an anchor that contains itself"},
	{file("key: k, metadata: &m {a: *m}"), "3: this is nested too deeply"},
	{file("key: k, metadata: text"), "3: metadata must have fields"},
	{file("key: k, rateLimits: {}"), `3: unknown field "rateLimits"; fix: write rate_limit`},
	{file("key: k, <<: 5"), "3: the value of << must have fields"},
	{file("key: k, value: 1.1"), "3: value: 1.1 reads as a fraction"},
	{file("key: k, value: []"), "3: value must be text"},
	{file("key: k, shadow_mode: 'true'"), "3: shadow_mode is neither true nor false"},
	{file("key: k, rate_limit: {unit: day, requests_per_unit: 1e+06}"), `3: requests_per_unit is "1e+06"`},
	{file("key: k, rate_limit: {unit: day, requests_per_unit: '5'}"), `3: requests_per_unit is "5"`},
	{file("key: k, rate_limit: {unit: day, requests_per_unit: -1}"), `3: requests_per_unit is "-1"`},
	{file("key: k, rate_limit: {unit: day, requests_per_unit: 4294967296}"), `3: requests_per_unit is "4294967296"`},
	{file("key: k, rate_limit: {\n  unit: days}"), `4: "days" is not a unit`},
	{file("key: k, rate_limit: {}"), "3: the limit has no unit"},
	{file("key: k, rate_limit: {unlimited: true, unit: day}"), "3: a limit that is unlimited cannot have a unit"},
	{file("key: k, rate_limit: {unit: day, replaces: [{}]}"), "3: an entry of replaces has no name"},
	{file("key: k, rate_limit: {unit: day, name: a, replaces: [{name: a}]}"), `3: limit "a" replaces itself`},
	{file("value: v"), "3: a descriptor has no key"},
	{file("key: a_b", "key: a, value: b"), `4: descriptor "shop.a_b" is also in f.yaml:3`},
	{file("key: k, value: v, share_threshold: true"), `3: descriptor "shop.k_v" has share_threshold`},
	{file(nested(MaxDepth + 1)), "3: descriptors are nested more than 32 deep"},
}

func nested(depth int) string {
	return strings.Repeat("key: k, descriptors: [{", depth-1) + "key: k, " + daily + strings.Repeat("}]", depth-1)
}

func TestAnErrorNamesItsLineItsCauseAndAFix(t *testing.T) {
	for _, c := range unreadable {
		_, err := load(c.text)
		if f, _ := errors.AsType[Diagnostic](err); f.File != "f.yaml" || !strings.Contains(f.Error(), c.want) || !strings.Contains(f.Text, "; fix: ") {
			t.Errorf("%q: got %v, want %s", c.text, err, c.want)
		}
	}
}

func TestAllErrorsAreReportedUpToABound(t *testing.T) {
	for errorCount, want := range map[int]int{3: 3, 500: maxDiagnostics + 1} {
		_, err := load("domain: shop\ndescriptors:\n" + strings.Repeat("- value: v\n", errorCount))
		if got := strings.Count(fmt.Sprint(err), "f.yaml:"); got != want {
			t.Errorf("%d errors: got %d lines, want %d", errorCount, got, want)
		}
	}
}

func TestOversizedFilesAreRejected(t *testing.T) {
	bomb := "key: k, metadata: {l0: &l0 {}"
	for i := range 8 {
		bomb += fmt.Sprintf(", l%d: &l%[1]d {<<: [%s]}", i+1, strings.Repeat(fmt.Sprintf("*l%d,", i), 20))
	}
	for want, text := range map[string]string{
		"larger than 16 MiB":    strings.Repeat("#", MaxBytes+1),
		"fields and list items": strings.Repeat(",", marksMax+1),
		"too many values":       file(bomb + "}"),
	} {
		if _, err := load(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestMetadataHasTheTypesOfJSON(t *testing.T) {
	tree := mustLoad(t, file("key: k, "+daily+", metadata: {no: 0x10, any name: {no: [1.5, off, ~, '2']}}"))
	want := map[string]any{"no": 16.0, "any name": map[string]any{"false": []any{1.5, false, nil, "2"}}}
	if diff := cmp.Diff(want, tree.Match("shop", entries("k=v")).Limit.Metadata); diff != "" {
		t.Error(diff)
	}
}

func TestLikelyMistakesAreAcceptedWithOneWarning(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"name: from xDS\n" + file("key: k, value: a*, "+daily, "key: k, value: '*b', "+daily, "key: k, "+daily) + "---\n", ""},
		{file("<<: {key: l}, key: k, rate_limit: {unit: day, requests_per_unit: 0}"), ""},
		{file("key: k, shadow_mode: true, descriptors: [{key: l, shadow_mode: true, " + daily + "}]"), ""},
		{"domain: shop\n", `1: domain "shop" has no rate_limit`},
		{file("key: k, "+daily) + "---\ndomain: other\n", "4: only the first YAML document"},
		{file("key: k, rate_limit: {unit: day, requests_per_unit: 1, shadow_mode: true}"), "3: shadow_mode has no effect here; fix: put it beside key"},
		{file("key: k,\n key: l, " + daily), "3: key is overridden by line 4"},
		{file("key: k, rate_limit: {unit: day}"), "3: the limit has no requests_per_unit"},
		{file("key: k, rate_limit: {unlimited: true, requests_per_unit: 1}"), "3: requests_per_unit has no effect"},
		{file("key: k, value: a*, "+daily, "key: k, value: ab*c, "+daily), `4: no request reaches "shop.k_ab*c", because "k_a*" in f.yaml:3`},
		{file("key: k, "+daily, "key: k, value: '*', "+daily), `3: no request reaches "shop.k"`},
		{file("key: k, shadow_mode: true, descriptors: [{key: l, " + daily + "}]"), "3: shadow_mode has no effect, because"},
		{file("key: k, rate_limit: {unlimited: true, replaces: [{name: gone}]}"), `3: the limit replaces "gone"`},
		{file("key: path, value: /api/.*, " + daily), `3: "/api/.*" is not read as a regular expression`},
		{file("key: remote_address, value: 10.0.0.0/8, " + daily), `3: "10.0.0.0/8" is compared as text`},
	} {
		got := mustLoad(t, c.text).Warnings()
		if len(got) != min(len(c.want), 1) || len(got) == 1 && !strings.HasPrefix(got[0], "f.yaml:"+c.want) {
			t.Errorf("%q: got %q, want %q", c.text, got, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range readable {
		f.Add(c.text)
	}
	for _, c := range unreadable {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := Parse(Source{Name: "f.yaml", Text: []byte(text)})
		var tree *Tree
		if err == nil {
			tree, err = New([]File{parsed}, false)
		}
		if err != nil {
			if f, _ := errors.AsType[Diagnostic](err); f.File != "f.yaml" || f.Line < 1 || !strings.Contains(f.Text, "; fix: ") {
				t.Fatalf("no place or no fix: %v", err)
			}
			return
		}
		tree.Warnings()
		for _, d := range parsed.Descriptors {
			if got := tree.Match(parsed.Domain, []Entry{{d.Key, d.Value}}).Limit; d.Value != "" && (got == nil) != (d.RateLimit == nil) {
				t.Fatalf("%+v matches %+v", d, got)
			}
		}
	})
}
