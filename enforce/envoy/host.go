package envoy

import (
	"slices"

	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/base/hostname"
)

// Envoy sends a request's host as the client spelled it. Rules and tenants use its normal form.

func newKeyGlob(key, pattern string) keyGlob {
	if !hostname.IsDescriptorKey(key) {
		return keyGlob{key: key, want: glob.New(pattern)}
	}
	name, port := splitHost(pattern)
	return keyGlob{key: key, want: glob.New(name), port: new(glob.New(port))}
}

func (k *keyGlob) matchesValue(value string) bool {
	if k.port == nil {
		return k.want.Matches(value)
	}
	name, port := splitHost(value)
	return k.want.Matches(name) && k.port.Matches(port)
}

// normalValue returns the value of an entry, or a pattern for it, without the variations that a
// client can choose.
func normalValue(key, value string) string {
	if hostname.IsDescriptorKey(key) {
		value, _ = splitHost(value)
	}
	return value
}

// splitHost returns the normal form of a host or a pattern. A value can be a pattern too, because
// the ID of a quota bucket consists of its rule's patterns.
func splitHost(text string) (name, port string) {
	if host, name, ok := hostname.Parse(text); ok {
		_, port = hostname.SplitPort(host)
		return name, port
	}
	name, port = hostname.SplitPort(text)
	return hostname.Pattern(name), port
}

// hasMalformedHost reports whether a descriptor has a malformed host that its domain would read.
// Other domains may use the same key for a value that is no host. Only the rate limit service refuses such a host;
// Envoy's quota filter decides by itself, and does not.
func (m *Matcher) hasMalformedHost(domain string, pairs []Pair) bool {
	if !m.hostDomains[domain] && (m.fallback == nil || !hostname.IsDescriptorKey(m.fallback.Tenant)) {
		return false
	}
	return slices.ContainsFunc(pairs, func(p Pair) bool {
		if !hostname.IsDescriptorKey(p.Key) {
			return false
		}
		_, _, ok := hostname.Parse(p.Value)
		return !ok
	})
}

func readsHost(r Rule) bool {
	for key := range r.Match {
		if hostname.IsDescriptorKey(key) {
			return true
		}
	}
	return hostname.IsDescriptorKey(r.Tenant)
}
