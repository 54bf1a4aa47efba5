package proxy

import (
	"crypto/rand"
	"maps"
	"net/http"
	"strings"
)

// via is the listener's entry in the Via header of forwarded requests (RFC 9110, 7.6.3). A request
// that arrives with this entry is in a loop. The entry has a random name, because different nodes
// use the same listener names, and a request that passes through several nodes is not in a loop.
type via struct {
	name    string
	entries [3]string // for HTTP/1.0, 1.1 and 2
}

func newVia() *via {
	name := "subak-" + strings.ToLower(rand.Text()[:8])
	return &via{name, [...]string{"1.0 " + name, "1.1 " + name, "2 " + name}}
}

// prior returns the Via entries that earlier hops added. It ignores the entry that sign stored in
// this very header map. That entry appears if a Go program passes the same Request to the handler
// twice, because the proxy modifies the map in place.
func (v *via) prior(h http.Header) []string {
	lines := h["Via"]
	for i := range v.entries {
		if len(lines) == 1 && &lines[0] == &v.entries[i] {
			return nil
		}
	}
	return lines
}

// signed reports whether a request has passed this listener before.
func (v *via) signed(h http.Header) bool {
	for _, line := range v.prior(h) {
		if strings.Contains(line, v.name) {
			return true
		}
	}
	return false
}

// sign returns r's headers h with this listener's Via entry added.
func (v *via) sign(h http.Header, r *http.Request) http.Header {
	i := min(r.ProtoMinor, 1)
	if r.ProtoMajor >= 2 {
		i = 2
	}
	entry := v.entries[i : i+1 : i+1]
	if prior := v.prior(h); len(prior) > 0 {
		h, entry = maps.Clone(h), []string{strings.Join(prior, ", ") + ", " + entry[0]}
	}
	h["Via"] = entry
	return h
}
