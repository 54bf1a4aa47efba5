package adapt

import (
	"net/netip"
	"strings"
)

// The attributes of a [Scope]. Headers and query parameters are spread by name over the slots from
// firstField on. A header that differs in every request then makes only its own slot useless.
const (
	byTenant = iota
	byKey
	byClient
	byModel
	byRoute
	byPath
	byCredential
	byCookie
	firstField
	attributes = firstField + 12
)

// Scope has a hash of each attribute of a request by which an origin may keep separate quotas.
// The zero value is that of a request about which nothing is known.
type Scope [attributes]uint32

// Request holds the attributes of a request from which its [Scope] is computed. Any field may be
// empty.
type Request struct {
	Tenant, Key, Model string
	Client             netip.Addr
	Method, Host       string
	Path, Query        string
	Header             map[string][]string // with the canonical keys of http.Header
}

// Scope hashes the request's attributes. The result is the same on all nodes.
func (r *Request) Scope() (s Scope) {
	address := r.Client.As16()
	if r.Client.Is6() {
		clear(address[8:]) // one site owns an entire /64
	}
	s[byTenant] = hash(0, r.Tenant)
	s[byKey] = hash(0, r.Key)
	s[byModel] = hash(0, r.Model)
	s[byClient], s[byPath] = hash(0, string(address[:])), hash(0, r.Path)
	s[byRoute] = hash(hash(0, r.Method), r.Host)
	for segment := range strings.SplitSeq(r.Path, "/") {
		if !strings.ContainsAny(segment, "0123456789") { // a segment with digits is probably an object id
			s[byRoute] = hash(s[byRoute], segment)
		}
	}
	for name, values := range r.Header {
		if len(values) > 0 {
			s.addField(name, values[0])
		}
	}
	for parameter := range strings.SplitSeq(r.Query, "&") {
		if name, value, ok := strings.Cut(parameter, "="); ok {
			s.addField(name, value)
		}
	}
	return s
}

// addField adds a header or query parameter to the scope. The result does not depend on the order
// of the calls.
func (s *Scope) addField(name, value string) {
	h := hash(0, name)
	place := firstField + h%(attributes-firstField)
	switch name {
	case "Authorization", "X-Api-Key", "Api-Key", "X-Goog-Api-Key":
		place = byCredential
	case "Cookie":
		place = byCookie
	default:
		if namesNoCaller(name) {
			return
		}
	}
	s[place] += hash(h, value)
}

// namesNoCaller reports whether a header describes the message, the time or the attempt, and so
// cannot identify a caller.
func namesNoCaller(name string) bool {
	for word := range strings.SplitSeq(name, "-") {
		switch word {
		case "Accept", "Content", "If", "Sec", "Range", "Referer", "Connection", "Cache",
			"Date", "Time", "Timestamp", "Timeout", "Retry", "Attempt", "Idempotency", "Nonce", "Signature",
			"Request", "Correlation", "Trace", "Traceparent", "Tracestate", "Baggage", "B3", "Datadog":
			return true
		}
	}
	return false
}

// hash continues a hash with a string, by FNV-1a.
func hash(h uint32, s string) uint32 {
	const offset, prime = 2166136261, 16777619
	h ^= offset
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * prime
	}
	return h ^ h>>16
}

// WithCredentials mixes a request's credentials into a result of [HashCaller], to distinguish
// callers that have no tenant and may share an address.
func WithCredentials(caller uint64, s *Scope) uint64 { return caller ^ uint64(s[byCredential]) }
