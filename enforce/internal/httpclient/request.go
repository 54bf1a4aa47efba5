package httpclient

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"
)

const chunkedField = "Transfer-Encoding: chunked\r\n"

// repeatable reports whether a request has a safe method and no body.
func repeatable(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return !hasBody(r)
	}
	return false
}

// idempotent is net/http's rule for repeating a request that the backend may have received.
func idempotent(r *http.Request) bool {
	_, key := r.Header["Idempotency-Key"]
	_, oldKey := r.Header["X-Idempotency-Key"]
	return repeatable(r) || key || oldKey
}

func hasBody(r *http.Request) bool { return r.Body != nil && r.Body != http.NoBody }

// usuallyHasBody reports whether servers expect a method to state the length of its body, even of none.
func usuallyHasBody(method string) bool {
	return method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch
}

// requestHead is a buffer for one encoded request.
type requestHead struct {
	bytes   []byte
	length  int64 // of the body; negative for chunks
	expects bool  // the body waits for 100 Continue
	// chunkedAt is the offset of chunkedField, or 0 if the request needs it even for an empty body.
	chunkedAt int
}

var requestHeads = sync.Pool{New: func() any { return new(requestHead) }}

func (h *requestHead) recycle() {
	if cap(h.bytes) <= 2*pieceBytes { // one large head must not stay in memory
		requestHeads.Put(h)
	}
}

type field struct {
	name   string
	values []string
}

// encode stores the head that net/http would send, except for its default User-Agent. Only r.Body and
// r.ContentLength decide the framing, whatever the headers say.
func (h *requestHead) encode(r *http.Request) error {
	*h = requestHead{bytes: h.bytes[:0]}
	fields, err := sortedFields(make([]field, 0, 24), r.Header) // on the stack
	if err != nil {
		return err
	}
	if err := h.start(r); err != nil {
		return err
	}
	if err := h.frame(r); err != nil {
		return err
	}
	b := h.bytes
	for _, f := range fields {
		for _, v := range f.values {
			b = appendField(b, f.name, v)
		}
	}
	h.bytes = append(b, "\r\n"...)
	return nil
}

// sortedFields validates the headers, and appends those that have no place of their own in the head.
func sortedFields(fields []field, header http.Header) ([]field, error) {
	for name, values := range header {
		if !httpguts.ValidHeaderFieldName(name) {
			return nil, fmt.Errorf("invalid header name %q", name)
		}
		for _, v := range values {
			if !httpguts.ValidHeaderFieldValue(v) {
				return nil, fmt.Errorf("invalid value of the header %s", name) // the value may be a secret
			}
		}
		switch name {
		case "Host", "User-Agent", "Content-Length", "Transfer-Encoding", "Trailer":
		default:
			fields = append(fields, field{name, values})
		}
	}
	slices.SortFunc(fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
	return fields, nil
}

// start encodes the request line, and the fields that precede the framing.
func (h *requestHead) start(r *http.Request) error {
	target := r.URL.RequestURI()
	host, err := httpguts.PunycodeHostPort(cmp.Or(r.Host, r.URL.Host))
	switch {
	case err != nil || !httpguts.ValidHostHeader(host):
		return errors.New("invalid host")
	case r.Method == http.MethodConnect || !httpguts.ValidHeaderFieldName(r.Method): // methods and field names are both tokens
		return fmt.Errorf("unsupported method %q", r.Method)
	case strings.ContainsFunc(target, func(c rune) bool { return c <= ' ' || c == 0x7f }):
		return errors.New("the URL has a space or a control character")
	}
	b := append(append(h.bytes, r.Method...), ' ')
	b = append(append(b, target...), " HTTP/1.1\r\n"...)
	b = appendField(b, "Host", withoutZone(host))
	if agent := r.Header["User-Agent"]; len(agent) > 0 && agent[0] != "" {
		b = appendField(b, "User-Agent", agent[0])
	}
	if r.Close && !httpguts.HeaderValuesContainsToken(r.Header["Connection"], "close") {
		b = appendField(b, "Connection", "close")
	}
	h.bytes = b
	return nil
}

// withoutZone removes the zone of an IPv6 address, which means nothing to another machine (RFC 6874, 4).
func withoutZone(host string) string {
	end := strings.LastIndexByte(host, ']')
	if end < 0 || host[0] != '[' {
		return host
	}
	if zone := strings.LastIndexByte(host[:end], '%'); zone >= 0 {
		return host[:zone] + host[end:]
	}
	return host
}

// frame encodes how the body ends.
func (h *requestHead) frame(r *http.Request) error {
	if hasBody(r) {
		h.length = cmp.Or(r.ContentLength, -1) // with a body, 0 stands for an unknown length
		h.expects = httpguts.HeaderValuesContainsToken(r.Header["Expect"], "100-continue")
	} else if r.ContentLength > 0 {
		return errBodyLength
	}
	if h.length >= 0 {
		if h.length > 0 || usuallyHasBody(r.Method) {
			h.bytes = append(strconv.AppendInt(append(h.bytes, "Content-Length: "...), h.length, 10), "\r\n"...)
		}
		return nil
	}
	if !usuallyHasBody(r.Method) {
		h.chunkedAt = len(h.bytes)
	}
	h.bytes = append(h.bytes, chunkedField...)
	if len(r.Trailer) > 0 {
		names := slices.Sorted(maps.Keys(r.Trailer))
		if slices.ContainsFunc(names, func(name string) bool { return !httpguts.ValidHeaderFieldName(name) }) {
			return errors.New("invalid name of a trailer")
		}
		h.bytes = appendField(h.bytes, "Trailer", strings.Join(names, ","))
	}
	return nil
}

// dropFraming removes chunkedField, and reports whether the request allows that.
func (h *requestHead) dropFraming() bool {
	if h.chunkedAt > 0 {
		h.bytes = slices.Delete(h.bytes, h.chunkedAt, h.chunkedAt+len(chunkedField))
	}
	return h.chunkedAt > 0
}

// appendBody reads a body of known length to its end, and closes it.
func (h *requestHead) appendBody(body io.ReadCloser) error {
	if h.length == 0 {
		return nil
	}
	defer body.Close()
	end := len(h.bytes) + int(h.length)
	h.bytes = slices.Grow(h.bytes, int(h.length)+1) // one extra byte, for the read that detects EOF
	for {
		n, err := body.Read(h.bytes[len(h.bytes) : end+1])
		h.bytes = h.bytes[:len(h.bytes)+n]
		atEOF := err == io.EOF // only a bare EOF means that the body is complete
		switch {
		case atEOF && len(h.bytes) == end:
			return nil
		case atEOF || len(h.bytes) > end:
			return errBodyLength
		case err != nil:
			return err
		}
	}
}

func appendField(b []byte, name, value string) []byte {
	b = append(append(b, name...), ": "...)
	return append(append(b, textproto.TrimString(value)...), "\r\n"...)
}
