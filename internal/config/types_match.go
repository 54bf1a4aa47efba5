package config

import (
	"net/netip"

	"github.com/subak-io/subak/internal/base/matchspec"
)

// Matches is the value of a match field that may also be a list, of which a request must meet one.
type Matches []Match

// OneOrList implements [yamlfile.OneOrList].
func (Matches) OneOrList() {}

// MarshalYAML leaves out the brackets of a single match.
func (m Matches) MarshalYAML() (any, error) { return oneOrList(m), nil }

// Match selects requests for a listener's rule, a key limit or a class of a key limit. All given
// conditions must hold. See docs/reference/match.md.
type Match struct {
	// Method lists HTTP methods. Overrides such as X-HTTP-Method-Override match too. Default any.
	Method []string `yaml:"method,omitempty"`
	// Path is a URL path pattern, where * matches any text. Default any.
	Path string `yaml:"path,omitempty"`
	// Host is a host pattern, such as *.example.com. Default any.
	Host string `yaml:"host,omitempty"`
	// Query maps names of URL query parameters to patterns of their decoded values. Default none.
	Query map[string]string `yaml:"query,omitempty"`
	// Header maps header names to value patterns. In a rule, class or exception, it needs
	// trusted_peers, with the proxy that overwrites the header. Default none.
	Header map[string]string `yaml:"header,omitempty"`
	// WithoutHeader lists headers that must all be absent or empty, such as Authorization for
	// anonymous requests. A client that sends any value does not match. Default none.
	WithoutHeader []string `yaml:"without_header,omitempty"`
	// Cookie maps cookie names to value patterns. Any client can send any cookie. Default none.
	Cookie map[string]string `yaml:"cookie,omitempty"`
	// Network lists CIDRs, one of which must contain the client's address. Default any.
	Network []netip.Prefix `yaml:"network,omitempty"`
	// ExceptNetwork lists CIDRs whose clients do not match. In a key limit, it exempts them from that
	// limit only. Default none.
	ExceptNetwork []netip.Prefix `yaml:"except_network,omitempty"`
	// Cleared matches requests with a valid clearance cookie if it is true, and all others if it is
	// false. Default any.
	Cleared *bool `yaml:"cleared,omitempty"`
	// Model is a case-insensitive pattern, such as gpt-4o*, for the language model named in the
	// body or path. Only the rules of a listener with backends can use it. Default any request.
	Model string `yaml:"model,omitempty"`
	// Descriptor maps Envoy descriptor keys to value patterns. Only a key limit's own match can use it.
	// Default none.
	Descriptor map[string]string `yaml:"descriptor,omitempty"`
	// Except is a match, or a list of up to 16, whose requests this key limit does not count. It applies
	// only if every reading of a request meets it. Only a key limit's own match can use it. Default none.
	Except Matches `yaml:"except,omitempty"`
}

// Spec returns the conditions as they are written.
func (m *Match) Spec() matchspec.Match {
	spec := matchspec.Match{
		Methods: m.Method, Path: m.Path, Host: m.Host, Query: m.Query, Headers: m.Header, WithoutHeaders: m.WithoutHeader, Cookies: m.Cookie,
		Networks: m.Network, ExceptNetworks: m.ExceptNetwork, Cleared: m.Cleared, Model: m.Model, Descriptor: m.Descriptor,
	}
	for i := range m.Except {
		spec.Except = append(spec.Except, m.Except[i].Spec())
	}
	return spec
}

// policy converts the matches of a key limit or class.
func (m Matches) policy() (all []matchspec.Match) {
	for i := range m {
		all = append(all, m[i].Spec().Normalized())
	}
	return all
}

// Words lists the conditions, in the same form however they are written.
func (m *Match) Words() string { return m.Spec().Normalized().String() }

func (m *Match) empty() bool { return m.Spec().IsEmpty() }
