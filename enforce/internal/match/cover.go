package match

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/hostname"
)

// Covers reports whether any backend could interpret the request as one that the rule describes.
// Key limits use this test, which is looser than Match: one matching header value is enough, from
// any peer. That is safe because matching a key limit only restricts a request, whereas matching a
// rule can select a more generous class.
func (r *Rule) Covers(f *Request) bool {
	for i := range r.headers {
		if h := &r.headers[i]; !h.matchesAny(f) {
			return false
		}
	}
	for _, name := range r.absent { // one empty value is enough, because a backend may read only that value
		if values := f.Header[name]; len(values) > 0 && !slices.ContainsFunc(values, func(v string) bool { return !hasText(v) }) {
			return false
		}
	}
	return r.CoversDescribed(f)
}

// CoversDescribed is Covers without the conditions on headers, which an Envoy descriptor has as entries.
func (r *Rule) CoversDescribed(f *Request) bool {
	return r.coversMethod(f) && r.host.Matches(f.Hostname) && r.matchesClearance(f) &&
		r.matchesNetwork(f) && r.coversPath(f) && r.certainty(f) != never
}

func (r *Rule) coversPath(f *Request) bool {
	if r.path.text == "" || r.coversReading(f, f.text) {
		return true
	}
	return slices.ContainsFunc(f.otherReadings, func(path string) bool { return r.coversReading(f, path) })
}

func (h *headerGlob) matchesAny(f *Request) bool {
	if h.name == "Host" {
		return h.want.Matches(f.Hostname)
	}
	return slices.ContainsFunc(f.Header[h.name], h.want.Matches)
}

func (r *Rule) coversReading(f *Request, path string) bool {
	if path == "" { // an Envoy descriptor without a path
		return false
	}
	if r.path.written.Matches(path) {
		return true
	}
	names := aliasesOf(path, f.Path, false)
	return names.match(&r.path)
}

// FoldedPath returns a canonical form of the request's path, which is the same for all spellings of
// that path.
func (f *Request) FoldedPath() string {
	if len(f.otherReadings) == 0 {
		return fold(f.text)
	}
	text, _ := reading(f.Path, splitsAtSlash|splitsAtBackslash|cutsParameters) // cannot fail, because setPath has validated the path
	return fold(text)
}

// Vouched reports whether the request comes from a trusted peer, so that rules may rely on its
// header values.
func (f *Request) Vouched() bool { return f.vouched }

// Describe fills a zero Request from the values of an Envoy descriptor. Each argument may be empty.
func (f *Request) Describe(method, target, host, client string) {
	f.Method = method
	f.URI = target
	f.vouched = true
	f.Client, _ = clientaddr.Parse(client) // a value that is not an IP address leaves Client unset
	if target != "" {
		f.Problem = f.set(target, host)
		return
	}
	var ok bool
	if _, f.Hostname, ok = hostname.Parse(host); !ok {
		f.Problem = malformedHost
	}
}

// IsPathEntry reports whether a pattern for a descriptor's entry stands for a request's path. One that has a query is
// compared with the value as it is spelled.
func IsPathEntry(key, pattern string) bool {
	isPath := key == "path" || key == ":path"
	isPattern := strings.HasPrefix(pattern, "/") || strings.HasPrefix(pattern, "*")
	return isPath && isPattern && !strings.Contains(pattern, "?")
}
