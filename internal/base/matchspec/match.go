// Package matchspec has the conditions that select requests, for a listener's rules and for key limits.
// It describes and compares matches. Package enforce/internal/match tests requests against them.
//
// The configuration (config.Match) has its own field names, which cannot change, and converts
// to this type. Tests with package fieldtest fail wherever a new field is not yet handled.
package matchspec

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Match selects the requests that meet all of its conditions. The zero value matches every request.
// docs/reference/match.md explains the conditions.
//
// The JSON form is part of a stored epoch, so the names and the order of the fields cannot change.
type Match struct {
	Methods  []string          `json:"methods,omitempty"`
	Host     string            `json:"host,omitempty"`
	Path     string            `json:"path,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Networks []netip.Prefix    `json:"networks,omitempty"`
	// WithoutHeaders lists headers that must all be absent or empty.
	WithoutHeaders []string `json:"without_headers,omitempty"`
	// Descriptor has entries that an Envoy descriptor must have.
	Descriptor map[string]string `json:"descriptor,omitempty"`
	// Cleared, if set, says whether the request must have a valid clearance or must lack one.
	Cleared *bool `json:"cleared,omitempty"`
	// Cookies and Query map names to patterns of the decoded values.
	Cookies map[string]string `json:"cookies,omitempty"`
	Query   map[string]string `json:"query,omitempty"`
	// ExceptNetworks lists networks whose clients do not match.
	ExceptNetworks []netip.Prefix `json:"except_networks,omitempty"`
	// Except lists requests that do not match, if every reading of the request meets one entry. Only a
	// key limit's own match has exceptions, and an exception has none.
	Except []Match `json:"except,omitempty"`
	// Model is a pattern for the name of a language model. Only a listener's rule has one, so it is never stored.
	Model string `json:"-"`
}

// WithCanonicalHeaders returns m with the names of its headers, and of its exceptions' headers, in canonical form.
func (m Match) WithCanonicalHeaders() Match {
	written := m
	m.Headers, m.WithoutHeaders, m.Except = nil, nil, nil
	if len(written.Headers) > 0 {
		m.Headers = map[string]string{}
	}
	for name, pattern := range written.Headers {
		m.Headers[http.CanonicalHeaderKey(name)] = pattern
	}
	for _, name := range written.WithoutHeaders {
		m.WithoutHeaders = append(m.WithoutHeaders, http.CanonicalHeaderKey(name))
	}
	slices.Sort(m.WithoutHeaders)
	for _, e := range written.Except {
		m.Except = append(m.Except, e.WithCanonicalHeaders())
	}
	return m
}

// Normalized returns the form in which a key limit stores m. Empty lists and maps become nil, so that the result
// equals one decoded from an epoch.
func (m Match) Normalized() Match {
	m = m.WithCanonicalHeaders()
	m.Methods = slices.Compact(slices.Sorted(slices.Values(m.Methods)))
	m.Query, m.Cookies, m.Descriptor = nilIfEmpty(m.Query), nilIfEmpty(m.Cookies), nilIfEmpty(m.Descriptor)
	m.Networks, m.ExceptNetworks = append([]netip.Prefix(nil), m.Networks...), append([]netip.Prefix(nil), m.ExceptNetworks...)
	for i := range m.Except {
		m.Except[i] = m.Except[i].Normalized()
	}
	return m
}

func nilIfEmpty(patterns map[string]string) map[string]string {
	if len(patterns) == 0 {
		return nil
	}
	return patterns
}

// IsEmpty reports whether the match has no condition.
func (m Match) IsEmpty() bool { return reflect.ValueOf(m.Normalized()).IsZero() }

// HasValidNetworks reports whether every network is a valid prefix. JSON decodes an empty string to one that is not.
func (m Match) HasValidNetworks() bool {
	return every(slices.Concat(m.Networks, m.ExceptNetworks), netip.Prefix.IsValid)
}

// HeaderNames returns the headers that the match reads, in any order.
func (m Match) HeaderNames() []string {
	names := slices.AppendSeq(slices.Clone(m.WithoutHeaders), maps.Keys(m.Headers))
	if len(m.Cookies) > 0 {
		names = append(names, "Cookie")
	}
	return names
}

// ReadsClient reports whether the match has a condition on the client's address.
func (m Match) ReadsClient() bool { return len(m.Networks)+len(m.ExceptNetworks) > 0 }

// ReadsRequestLine reports whether the match tests the method, URL or client address, which a
// forward-auth check takes from forwarding headers.
func (m Match) ReadsRequestLine() bool {
	return len(m.Methods)+len(m.Query) > 0 || m.Path != "" || m.Host != "" || m.ReadsClient()
}

// String lists the conditions, or is "all requests".
func (m Match) String() string {
	var words []string
	add := func(what, value string) {
		if value != "" {
			words = append(words, what+" "+value)
		}
	}
	addEach := func(what string, patterns map[string]string) {
		for _, name := range slices.Sorted(maps.Keys(patterns)) {
			add(what, name+": "+patterns[name])
		}
	}
	add("method", strings.Join(m.Methods, " or "))
	add("host", m.Host)
	add("path", m.Path)
	addEach("query", m.Query)
	addEach("header", m.Headers)
	add("without header", strings.Join(m.WithoutHeaders, " and "))
	addEach("cookie", m.Cookies)
	add("network", Join(m.Networks, " or "))
	add("except network", Join(m.ExceptNetworks, " and "))
	addEach("descriptor", m.Descriptor)
	if m.Cleared != nil {
		add("cleared", strconv.FormatBool(*m.Cleared))
	}
	add("model", m.Model)
	text := cmp.Or(strings.Join(words, ", "), "all requests")
	if len(m.Except) > 0 {
		text += " except (" + DescribeAny(m.Except) + ")"
	}
	return text
}

// DescribeAny describes the requests that meet one of the matches.
func DescribeAny(all []Match) string { return Join(all, "; or ") }

// Join is [strings.Join] for networks or matches.
func Join[T fmt.Stringer](list []T, separator string) string {
	var texts []string
	for _, item := range list {
		texts = append(texts, item.String())
	}
	return strings.Join(texts, separator)
}
