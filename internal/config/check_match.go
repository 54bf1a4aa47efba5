package config

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// ruleMatch checks the match of a listener's rule.
func (k frontendChecker) ruleMatch(path string, m *Match, use matchUse) {
	k.match(path, m, use)
	if m.empty() {
		k.Fault(path, "matches every request", "write a condition such as path, host or network; use the listener's default for the rest")
	}
	if len(m.Descriptor) > 0 {
		k.Fault(path+".descriptor", "is for Envoy's calls, which a listener does not get", "match a header, or move the rule to a domain under envoy")
	}
	if len(m.Except) > 0 {
		k.Fault(path+".except", onlyInKeyLimits, "put a rule for those requests above this one; the first rule that matches applies")
	}
}

const onlyInKeyLimits = "can stand only in a key limit's own match"

// limitMatches checks the matches of a key limit, and their exceptions.
func (k keyChecker) limitMatches(path string, all Matches) {
	k.matches(path, all, inLimit)
	for i := range all {
		at, exceptions := entryPath(k.Report, path, i)+".except", all[i].Except
		k.matches(at, exceptions, inException)
		k.noExceptions(at, exceptions, "write the inner exception as another match of the key limit")
		if len(exceptions) == 1 && exceptions[0].empty() && k.noErrorsBelow(at) {
			k.Fault(at, "matches all requests, so the limit would count none", "give it a condition such as path, or remove it")
		}
	}
}

func (k keyChecker) noExceptions(path string, all Matches, fix string) {
	for i := range all {
		if len(all[i].Except) > 0 {
			k.Fault(entryPath(k.Report, path, i)+".except", onlyInKeyLimits, fix)
		}
	}
}

// matches checks the matches of a key limit, of an exception or of a class.
func (k keyChecker) matches(path string, all Matches, use matchUse) {
	if len(all) > policy.MaxMatches {
		k.Fault(path, fmt.Sprintf("has more than %d matches", policy.MaxMatches), "write fewer; * in a path matches any text")
		return
	}
	for i := range all {
		at, m := entryPath(k.Report, path, i), &all[i]
		frontendChecker(k).match(at, m, use)
		if len(all) > 1 && m.empty() && k.noErrorsBelow(at) {
			k.Fault(at, "matches all requests, so the other matches have no effect", "give it a condition, or remove it")
		}
		if m.Model != "" {
			k.Fault(at+".model", "can be matched only by a listener's rule", "give that rule a budget, and name the budget in cost_of")
		}
		for key, pattern := range m.Descriptor {
			if frontendChecker(k).text(at+".descriptor", key, "write keys of the descriptors, such as generic_key") && len(pattern) > maxTextBytes {
				k.Fault(at+".descriptor", fmt.Sprintf("the pattern of %s is longer than %d bytes", key, maxTextBytes), "write a shorter one")
			}
		}
	}
}

// match checks the conditions that every place can use, and converts the methods to upper case.
func (k frontendChecker) match(path string, m *Match, use matchUse) {
	// invalid reports a condition that can match nothing. otherwise is the fix if package respell has none.
	invalid := func(at, field, what, otherwise string) {
		for _, s := range m.misspellings(use) {
			if s.field == field {
				what, otherwise = what+": it "+s.What, s.fix()
			}
		}
		k.Fault(at, what, otherwise)
	}
	if i := slices.IndexFunc(m.Method, func(method string) bool { return !httpguts.ValidHeaderFieldName(method) }); i >= 0 {
		invalid(fmt.Sprintf("%s.method[%d]", path, i), "method", fmt.Sprintf("%q is not an HTTP method", m.Method[i]), "write one method in each entry, such as [GET, POST]")
	}
	for i, method := range m.Method {
		m.Method[i] = strings.ToUpper(method)
	}
	if m.Path != "" && !strings.HasPrefix(m.Path, "/") && !strings.HasPrefix(m.Path, "*") {
		invalid(path+".path", "path", fmt.Sprintf("%q can match no path", m.Path), "begin it with / or *")
	}
	if strings.ContainsAny(m.Host, "/: ") {
		invalid(path+".host", "host", fmt.Sprintf("%q is not a host name", m.Host), "write the name only, without scheme and port, such as *.example.com")
	}
	k.headers(path+".header", m.Header)
	k.withoutHeader(path+".without_header", m.Spec().WithCanonicalHeaders())
	k.namedPatterns(path+".cookie", m.Cookie, httpguts.ValidHeaderFieldName, `write NAME: PATTERN, such as {session: "*"}`)
	k.namedPatterns(path+".query", m.Query, func(name string) bool { return name != "" && !strings.ContainsAny(name, "?&=") }, "write NAME: PATTERN, such as {action: edit}")
	k.masked(path+".network", m.Network)
	k.masked(path+".except_network", m.ExceptNetwork)
	if new(m.Spec()).ExceptsAllItsNetworks() {
		k.Fault(path+".except_network", "contains all of network, so no request matches", "list only a part of network, or remove one of the two")
	}
}

func (k frontendChecker) withoutHeader(path string, m matchspec.Match) {
	for _, name := range m.WithoutHeaders {
		switch _, required := m.Headers[name]; {
		case !httpguts.ValidHeaderFieldName(name) || len(name) > maxTextBytes:
			k.Fault(path, fmt.Sprintf("%q is not a header name", name), "write a name such as Authorization")
		case name == "Host":
			k.Fault(path, "names Host, which every request has", "remove it")
		case required:
			k.Fault(path, fmt.Sprintf("names %s, which header requires", name), "keep one of the two, or write two matches")
		}
	}
}

// namedPatterns checks the cookies or query parameters of a match.
func (k frontendChecker) namedPatterns(path string, patterns map[string]string, isName func(string) bool, fix string) {
	for name, pattern := range patterns {
		switch {
		case len(name) > maxTextBytes || len(pattern) > maxTextBytes:
			k.Fault(path, fmt.Sprintf("has a name or a pattern of more than %d bytes", maxTextBytes), "write a shorter one")
		case !isName(name):
			k.Fault(path, fmt.Sprintf("%q is not a valid name", name), fix)
		case strings.Contains(name, "*"):
			k.Fault(path, fmt.Sprintf("the name %q has a *, which only a value can have", name), "write the whole name")
		case pattern == "":
			k.Fault(path, fmt.Sprintf("%s has no pattern", name), `write "*" for any value`)
		}
	}
}
