package httpclient

import (
	"cmp"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"
)

// requestBytesMax is the size of the largest simple request. It fits into a socket's send buffer,
// so nothing has to read an early response while the request is being written.
const requestBytesMax = 8 << 10

// simple reports whether a request needs no special handling, apart from its header fields.
func simple(r *http.Request) bool {
	mayHaveBody := r.Body != nil || r.ContentLength != 0 || len(r.TransferEncoding) > 0 || len(r.Trailer) > 0
	switch {
	case mayHaveBody, r.Close:
		return false
	case r.URL.Scheme != "http", !plainHost(r.URL.Host):
		return false
	case r.Host != "" && !plainHost(r.Host): // an empty Host stands for the URL's
		return false
	}
	return r.Method != http.MethodConnect && httpguts.ValidHeaderFieldName(r.Method) // methods and field names are both tokens
}

// plainHost reports whether a host is valid, and needs neither Punycode nor removal of an IPv6
// zone.
func plainHost(host string) bool {
	return host != "" && httpguts.ValidHostHeader(host) && strings.IndexByte(host, '%') < 0
}

// idempotent is net/http's rule for repeating a request that the backend may have received.
func idempotent(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	_, key := r.Header["Idempotency-Key"]
	_, oldKey := r.Header["X-Idempotency-Key"]
	return key || oldKey
}

// requestHead is a buffer for one encoded request.
type requestHead struct{ bytes []byte }

var requestHeads = sync.Pool{New: func() any { return new(requestHead) }}

// encode stores exactly the bytes that net/http would send for a simple request. It returns false
// if the request is too large, is invalid, or has a field that needs special handling.
func (h *requestHead) encode(r *http.Request) bool {
	type field struct {
		name   string
		values []string
	}
	fields := make([]field, 0, 24) // on the stack
	var agent []string
	defaultAgent := true
	for name, values := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return false
		}
		for _, v := range values {
			if !httpguts.ValidHeaderFieldValue(v) {
				return false
			}
		}
		switch name {
		case "Connection", "Upgrade", "Expect":
			return false
		case "Host", "Content-Length", "Transfer-Encoding", "Trailer": // net/http ignores these entries
		case "User-Agent":
			agent, defaultAgent = values, false
		default:
			fields = append(fields, field{name, values})
		}
	}
	target := r.URL.RequestURI()
	if defaultAgent || strings.ContainsFunc(target, func(c rune) bool { return c <= ' ' || c == 0x7f }) {
		return false
	}
	slices.SortFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })

	b := append(append(h.bytes[:0], r.Method...), ' ')
	b = append(append(b, target...), " HTTP/1.1\r\n"...)
	b = appendField(b, "Host", cmp.Or(r.Host, r.URL.Host))
	if len(agent) > 0 && agent[0] != "" {
		b = appendField(b, "User-Agent", agent[0])
	}
	if r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch {
		b = appendField(b, "Content-Length", "0")
	}
	for _, f := range fields {
		for _, v := range f.values {
			b = appendField(b, f.name, v)
		}
	}
	if b = append(b, "\r\n"...); len(b) > requestBytesMax {
		return false
	}
	h.bytes = b
	return true
}

func appendField(b []byte, name, value string) []byte {
	b = append(append(b, name...), ": "...)
	return append(append(b, textproto.TrimString(value)...), "\r\n"...)
}
