package match

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/dryrun"
)

// Selects reports whether the rule alone would be charged for some reading of the request. It is the test
// that a listener's rules use.
func (r *Rule) Selects(f *Request) bool {
	found, _ := NewRules([]Rule{*r}).MatchEveryMethod(f, nil)
	return len(found) > 0
}

// AlwaysSelects is like Selects, but for every reading. It is the test that the classes of key limits use.
func (r *Rule) AlwaysSelects(f *Request) bool {
	_, unmatched := NewRules([]Rule{*r}).MatchEveryMethod(f, nil)
	return !unmatched
}

// Unmet returns the conditions of p that the request does not meet. It compiles each as a rule of its own, and
// gives it to holds, which is one of the tests that decide real requests. It is too slow for those.
func Unmet(p *Pattern, f *Request, holds func(*Rule, *Request) bool) (unmet []dryrun.Unmet) {
	for _, c := range conditionsOf(p, f) {
		rule := Compile(c.alone)
		if holds(&rule, f) {
			continue
		}
		switch readsHeader := len(c.alone.Headers)+len(c.alone.WithoutHeaders) > 0; {
		case !rule.Covers(f):
		case readsHeader && !f.vouched:
			c.Remark = "headers count here only from trusted_peers"
		default:
			c.Remark = "only some servers would read the request as matching"
		}
		unmet = append(unmet, c.Unmet)
	}
	return unmet
}

// condition is one condition of a pattern, with its description for a request that does not meet it.
type condition struct {
	dryrun.Unmet
	alone Pattern
}

func conditionsOf(p *Pattern, f *Request) (all []condition) {
	add := func(field, want string, alone Pattern, got ...string) {
		if want != "" {
			all = append(all, condition{dryrun.Unmet{Condition: field, Want: want, Got: slices.DeleteFunc(got, isEmpty)}, alone})
		}
	}
	addEach := func(field string, patterns map[string]string, alone func(map[string]string) Pattern, got func(string) []string) {
		for _, name := range slices.Sorted(maps.Keys(patterns)) {
			unmet := dryrun.Unmet{Condition: field, Name: name, Want: patterns[name], Got: got(name)}
			all = append(all, condition{unmet, alone(map[string]string{name: patterns[name]})})
		}
	}
	add("method", strings.Join(p.Methods, " or "), Pattern{Methods: p.Methods}, slices.Concat([]string{f.Method}, f.overrides())...)
	add("host", p.Host, Pattern{Host: p.Host}, f.Hostname)
	add("path", p.Path, Pattern{Path: p.Path}, f.Path)
	if parent := strings.TrimSuffix(p.Path, "/"); p.Path != "" && strings.HasPrefix(f.text, parent+"/") {
		all[len(all)-1].Remark = "a path is no prefix, but " + parent + "/* would match"
	}
	addEach("query", p.Query, func(m map[string]string) Pattern { return Pattern{Query: m} }, f.parameters)
	addEach("header", p.Headers, func(m map[string]string) Pattern { return Pattern{Headers: m} }, f.headerValues)
	for _, name := range p.WithoutHeaders {
		all = append(all, condition{dryrun.Unmet{Condition: "without_header", Name: name, Got: f.headerValues(name)}, Pattern{WithoutHeaders: []string{name}}})
	}
	addEach("cookie", p.Cookies, func(m map[string]string) Pattern { return Pattern{Cookies: m} }, f.cookies)
	add("network", matchspec.Join(p.Networks, " or "), Pattern{Networks: p.Networks}, f.Client.String())
	add("except_network", matchspec.Join(p.ExceptNetworks, " or "), Pattern{ExceptNetworks: p.ExceptNetworks}, f.Client.String())
	if p.Cleared != nil {
		add("cleared", strconv.FormatBool(*p.Cleared), Pattern{Cleared: p.Cleared}, strconv.FormatBool(f.Clearance != 0))
	}
	add("model", p.Model, Pattern{Model: p.Model}, f.Model)
	return all
}

func isEmpty(text string) bool { return text == "" }

func (f *Request) headerValues(name string) []string {
	if name = http.CanonicalHeaderKey(name); name == "Host" {
		return []string{f.Hostname}
	}
	return f.Header[name]
}

func (f *Request) parameters(name string) []string {
	_, query, _ := strings.Cut(f.URI, "?")
	return sentValues(query, "&", name)
}

func (f *Request) cookies(name string) []string {
	return sentValues(strings.Join(f.Header["Cookie"], ";"), ";", name)
}

// sentValues returns the values of a name as they were sent, for messages.
func sentValues(list, separator, name string) (values []string) {
	for pair := range strings.SplitSeq(list, separator) {
		_, value, _ := strings.Cut(pair, "=")
		if NameOf(strings.TrimSpace(pair)) == name {
			values = append(values, value)
		}
	}
	return values
}
