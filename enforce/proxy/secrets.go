package proxy

import (
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/credential"
	"github.com/subak-io/subak/internal/base/methodoverride"
)

// The headers configured for a backend usually hold a provider's API key. They are written into a
// copy of the request's headers for each attempt, so no other backend, rule or log sees them. This
// file also keeps the backend's responses from revealing the key to a client.

const (
	// secretMin is the minimum length of a secret. Only words of at least this length in a
	// credential header are redacted from responses, because shorter words could occur there by
	// chance.
	secretMin = 12
	// errorBytesMax is how much of an error response's body is searched for secrets. Providers send
	// a few hundred bytes.
	errorBytesMax = 64 << 10

	keyRefused = `{"type":"error","error":{"type":"authentication_error","message":` +
		`"the provider does not accept the gateway's own key for this call; your team's key is fine, so tell whoever runs the gateway"}}` + "\n"
)

// backendHeaders holds the headers that are set on all requests to one backend.
type backendHeaders struct {
	header  http.Header // an empty value removes the header
	secrets []string
	hasKey  bool // the headers include an API key, which replaces the client's credentials
}

// newBackendHeaders returns nil if h is nil or empty.
func newBackendHeaders(h *http.Header) *backendHeaders {
	if h == nil || len(*h) == 0 {
		return nil
	}
	o := &backendHeaders{header: http.Header{}}
	for name, values := range *h {
		value := strings.Join(values, ", ")
		o.header.Set(name, value)
		o.hasKey = o.hasKey || credential.IsKeyHeader(name) && value != ""
		for word := range strings.FieldsSeq(value) {
			if credential.IsSecretHeader(name) && len(word) >= secretMin {
				o.secrets = append(o.secrets, word)
			}
		}
	}
	return o
}

func (o *backendHeaders) equal(other *backendHeaders) bool {
	if o == other {
		return true
	}
	return o != nil && other != nil && maps.EqualFunc(o.header, other.header, slices.Equal)
}

// writeTo sets the headers in h.
func (o *backendHeaders) writeTo(h http.Header) {
	if o == nil {
		return
	}
	if o.hasKey {
		// Remove the client's own API keys and account selection headers. A client must not be able
		// to bill another provider account, whether its own or one that the backend's key can
		// access.
		maps.DeleteFunc(h, func(name string, _ []string) bool {
			return credential.IsKeyHeader(name) || credential.NamesAccount(name)
		})
		// Restrict the response to encodings that peekError can read.
		if accepted := h["Accept-Encoding"]; hasToken(accepted, "gzip") && !strings.Contains(accepted[0], "gzip;q=0") {
			h["Accept-Encoding"] = []string{"gzip"}
		} else if accepted != nil {
			h["Accept-Encoding"] = []string{"identity"}
		}
	}
	for name, values := range o.header {
		h[name] = values[:1:1]
		if values[0] == "" {
			h[name] = nil
		}
	}
}

// HasKey reports whether any backend is configured with its own API key.
func (p *Proxy) HasKey() bool {
	return slices.ContainsFunc(p.pool.backends, func(b *backend) bool { return b.headers != nil && b.headers.hasKey }) ||
		slices.ContainsFunc(p.groups, (*Proxy).HasKey)
}

var errTrace = &Problem{Status: http.StatusMethodNotAllowed, Detail: "this proxy does not pass on TRACE: the answer would show the backend's own headers"}

// echoes reports whether a backend may respond with a copy of the request, as for TRACE.
func echoes(r *http.Request) bool {
	is := func(method string) bool {
		return strings.EqualFold(method, http.MethodTrace) || strings.EqualFold(method, "TRACK")
	}
	return is(r.Method) || slices.ContainsFunc(methodoverride.Of(r.Header, r.URL.RawQuery), is)
}

// passesTrailers reports whether the request's trailers are forwarded. Trailers are dropped from a
// request that was authenticated with a team key. They could contain that key, since they arrive
// after the gate has removed its other copies, and no provider reads trailers.
func (o *outbound) passesTrailers() bool { return len(o.in.Trailer) > 0 && o.team == "" }

// applyBackendHeaders sets backend b's own headers on the outgoing request, and removes those of
// any previous backend.
func (o *outbound) applyBackendHeaders(b *backend) {
	if o.bare == nil {
		o.bare = o.out.Header
	}
	o.out.Header = o.bare
	if b.headers != nil && (o.team != "" || !o.proxy.cfg.OnlyTeams) {
		o.out.Header = maps.Clone(o.bare)
		b.headers.writeTo(o.out.Header)
	}
}

// redact removes the backend's secrets from the response headers, and from the body of an error or
// redirect. This is needed because providers' error messages quote an invalid key, and name the
// account.
func (rs *Response) redact(res *http.Response) {
	o := rs.backend.headers
	o.redactHead(res.Header)
	switch {
	case res.StatusCode < http.StatusMultipleChoices || rs.in.Method == http.MethodHead:
	case res.StatusCode == http.StatusUnauthorized && o.hasKey:
		replaceBody(res, []byte(keyRefused))
		res.Header.Set("Content-Type", "application/json")
	case len(o.secrets) > 0:
		text := string(rs.peekError(res))
		if clean := withoutAccount(o.hide(text), res.Header); clean != text {
			replaceBody(res, []byte(clean))
		}
	}
}

// redactHead removes the headers that contain a secret. o may be nil.
func (o *backendHeaders) redactHead(h http.Header) {
	if o != nil {
		maps.DeleteFunc(h, func(_ string, values []string) bool { return slices.ContainsFunc(values, o.shownIn) })
	}
}

// redactTrailer masks secrets in trailers but keeps the rest of each value, because gRPC reports
// its errors there. o may be nil.
func (o *backendHeaders) redactTrailer(h http.Header) {
	if o == nil {
		return
	}
	for _, values := range h {
		for i := range values {
			values[i] = o.hide(values[i])
		}
	}
}

func (o *backendHeaders) shownIn(text string) bool {
	return slices.ContainsFunc(o.secrets, func(secret string) bool { return strings.Contains(text, secret) })
}

// peekError returns the start of an error's body, decompressed, without consuming it.
func (o *outbound) peekError(res *http.Response) []byte {
	o.idle.start()
	defer o.idle.pause()
	coding := strings.ToLower(res.Header.Get("Content-Encoding"))
	sent, err := io.ReadAll(io.LimitReader(res.Body, errorBytesMax))
	text := sent
	if z, notGzip := gzip.NewReader(bytes.NewReader(sent)); coding == "gzip" && notGzip == nil {
		text, _ = io.ReadAll(io.LimitReader(z, errorBytesMax)) // ignore the error, so that a truncated body is searched too
	}
	rest := io.Reader(res.Body)
	if err != nil {
		rest = failedReader{err}
	}
	res.Body = readCloser{io.MultiReader(bytes.NewReader(sent), rest), res.Body}
	return text
}

const hidden = "(redacted)"

func (o *backendHeaders) hide(text string) string {
	for _, secret := range o.secrets {
		text = strings.ReplaceAll(text, secret, hidden)
	}
	return text
}

// withoutAccount redacts from text the account names found in the headers h, and the organization
// id that OpenAI includes in its refusals.
func withoutAccount(text string, h http.Header) string {
	for name, values := range h {
		if credential.NamesAccount(name) && len(values[0]) >= secretMin {
			text = strings.ReplaceAll(text, values[0], hidden)
		}
	}
	if before, after, found := strings.Cut(text, "organization org-"); found {
		text = before + "organization " + hidden + strings.TrimLeftFunc(after, func(r rune) bool {
			isDigit := '0' <= r && r <= '9'
			isLetter := 'a' <= r|0x20 && r|0x20 <= 'z'
			return isDigit || isLetter
		})
	}
	return text
}

func replaceBody(res *http.Response, body []byte) {
	res.Body, res.ContentLength = readCloser{bytes.NewReader(body), res.Body}, int64(len(body))
	res.Header.Set("Content-Length", strconv.Itoa(len(body)))
	res.Header.Del("Content-Encoding")
}

// WithReader returns a body that reads from r, and closes body.
func WithReader(body io.Closer, r io.Reader) io.ReadCloser { return readCloser{r, body} }

type readCloser struct {
	io.Reader
	io.Closer
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }

// loggable returns err with the backend's secrets redacted. An error may contain a secret because
// net/http quotes malformed responses in its errors.
func (b *backend) loggable(err error) any {
	if b.headers != nil && b.headers.shownIn(err.Error()) {
		return b.headers.hide(err.Error())
	}
	return err
}
