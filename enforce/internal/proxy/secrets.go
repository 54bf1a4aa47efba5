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

	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/gateway/teams"
)

// A backend's own headers usually hold a provider's key. They are written into a copy of the
// request's headers for each attempt, so no other backend, rule or log meets them. What could
// bring them back to a client is closed here too.

const (
	// secretMin is the length from which a word of a header is hidden. Shorter ones occur by chance.
	secretMin = 12
	// errorBytesMax is how much of an error's body is searched. Providers send a few hundred bytes.
	errorBytesMax = 64 << 10

	keyRefused = `{"type":"error","error":{"type":"authentication_error","message":` +
		`"the provider does not accept the gateway's own key for this call; your team's key is fine, so tell whoever runs the gateway"}}` + "\n"
)

// backendHeaders is the headers that one backend gets.
type backendHeaders struct {
	header  http.Header // an empty value removes the header
	secrets []string
	hasKey  bool // it replaces the client's credentials
}

// newBackendHeaders returns nil for no headers.
func newBackendHeaders(h *http.Header) *backendHeaders {
	if h == nil || len(*h) == 0 {
		return nil
	}
	o := &backendHeaders{header: http.Header{}}
	for name, values := range *h {
		value := strings.Join(values, ", ")
		o.header.Set(name, value)
		o.hasKey = o.hasKey || teams.IsKeyHeader(name) && value != ""
		for word := range strings.FieldsSeq(value) {
			if teams.IsCredential(name) && len(word) >= secretMin {
				o.secrets = append(o.secrets, word)
			}
		}
	}
	return o
}

func (o *backendHeaders) equal(other *backendHeaders) bool {
	return o == other || o != nil && other != nil && maps.EqualFunc(o.header, other.header, slices.Equal)
}

// writeTo sets the headers in h.
func (o *backendHeaders) writeTo(h http.Header) {
	if o == nil {
		return
	}
	if o.hasKey {
		// A client must not choose another account, with its own key or among those that ours may use.
		maps.DeleteFunc(h, func(name string, _ []string) bool { return teams.IsKeyHeader(name) || namesAccount(name) })
		// Nor may it ask for errors in a coding that redactBody cannot read.
		if accepted := h["Accept-Encoding"]; hasToken(accepted, "gzip") && !strings.Contains(accepted[0], "gzip;q=0") {
			h["Accept-Encoding"] = []string{"gzip"}
		} else if accepted != nil {
			h["Accept-Encoding"] = []string{"identity"}
		}
	}
	for name, values := range o.header {
		if h[name] = values[:1:1]; values[0] == "" {
			h[name] = nil
		}
	}
}

// namesAccount reports whether a header says whose account a call is billed to.
func namesAccount(name string) bool {
	switch name {
	case "Openai-Organization", "Openai-Project", "Anthropic-Organization-Id", "Anthropic-Workspace-Id", "X-Goog-User-Project":
		return true
	}
	return false
}

// AboutAccount reports whether a header of an answer names the provider's account, or tells of the
// limits that all teams share there.
func AboutAccount(name string) bool {
	return namesAccount(name) || strings.Contains(name, "Ratelimit") || strings.Contains(name, "Rate-Limit") || strings.HasPrefix(name, "Anthropic-Priority-")
}

// HasKey reports whether a backend gets a key of its own.
func (p *Proxy) HasKey() bool {
	return slices.ContainsFunc(p.pool.backends, func(b *backend) bool { return b.headers != nil && b.headers.hasKey }) ||
		slices.ContainsFunc(p.groups, (*Proxy).HasKey)
}

var errTrace = &Problem{Status: http.StatusMethodNotAllowed, Detail: "this proxy does not pass on TRACE: the answer would show the backend's own headers"}

// echoes reports whether a backend may answer a request with a copy of it.
func echoes(r *http.Request) bool {
	is := func(method string) bool {
		return strings.EqualFold(method, http.MethodTrace) || strings.EqualFold(method, "TRACK")
	}
	return is(r.Method) || slices.ContainsFunc(methodoverride.Of(r.Header, r.URL.RawQuery), is)
}

// passesTrailers is false for a team's request. Its trailers arrive after the gate has removed the
// copies of its key, and no provider reads any.
func (x *Exchange) passesTrailers() bool { return len(x.in.Trailer) > 0 && x.team == "" }

// applyBackendHeaders gives the outgoing request the headers of one backend, and of no other.
func (x *Exchange) applyBackendHeaders(b *backend) {
	if x.bare == nil {
		x.bare = x.out.Header
	}
	if x.out.Header = x.bare; b.headers != nil && (x.team != "" || !x.proxy.cfg.OnlyTeams) {
		x.out.Header = maps.Clone(x.bare)
		b.headers.writeTo(x.out.Header)
	}
}

// redact takes the backend's secrets out of its answer's head, and out of the body of an error or
// a redirect. Providers quote a wrong key, and name the account when they refuse.
func (x *Exchange) redact(res *http.Response) {
	o := x.backend.headers
	o.redactHead(res.Header)
	switch {
	case res.StatusCode < http.StatusMultipleChoices || x.in.Method == http.MethodHead:
	case res.StatusCode == http.StatusUnauthorized && o.hasKey:
		x.warn("backend refuses its key", "it answers 401; check the key in its set_headers", nil)
		replaceBody(res, []byte(keyRefused))
		res.Header.Set("Content-Type", "application/json")
	case len(o.secrets) > 0:
		o.redactBody(res)
	}
}

// redactHead removes the headers that show a secret. o may be nil.
func (o *backendHeaders) redactHead(h http.Header) {
	if o != nil {
		maps.DeleteFunc(h, func(_ string, values []string) bool { return slices.ContainsFunc(values, o.shownIn) })
	}
}

// redactTrailer keeps the rest of each value, because gRPC gives its errors there. o may be nil.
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

func (o *backendHeaders) redactBody(res *http.Response) {
	coding := strings.ToLower(res.Header.Get("Content-Encoding"))
	sent, err := io.ReadAll(io.LimitReader(res.Body, errorBytesMax))
	text := sent
	if z, notGzip := gzip.NewReader(bytes.NewReader(sent)); coding == "gzip" && notGzip == nil {
		text, _ = io.ReadAll(io.LimitReader(z, errorBytesMax)) // what is cut off is searched too
	}
	if clean := withoutAccount(o.hide(string(text)), res.Header); clean != string(text) {
		replaceBody(res, []byte(clean))
		return
	}
	rest := io.Reader(res.Body)
	if err != nil {
		rest = failedReader{err}
	}
	res.Body = readCloser{io.MultiReader(bytes.NewReader(sent), rest), res.Body}
}

const hidden = "(redacted)"

func (o *backendHeaders) hide(text string) string {
	for _, secret := range o.secrets {
		text = strings.ReplaceAll(text, secret, hidden)
	}
	return text
}

// withoutAccount hides the names that the head gives the account, and OpenAI's in its refusals.
func withoutAccount(text string, h http.Header) string {
	for name, values := range h {
		if namesAccount(name) && len(values[0]) >= secretMin {
			text = strings.ReplaceAll(text, values[0], hidden)
		}
	}
	if before, after, found := strings.Cut(text, "organization org-"); found {
		text = before + "organization " + hidden + strings.TrimLeftFunc(after, func(r rune) bool {
			return '0' <= r && r <= '9' || 'a' <= r|0x20 && r|0x20 <= 'z'
		})
	}
	return text
}

func replaceBody(res *http.Response, body []byte) {
	res.Body, res.ContentLength = readCloser{bytes.NewReader(body), res.Body}, int64(len(body))
	res.Header.Set("Content-Length", strconv.Itoa(len(body)))
	res.Header.Del("Content-Encoding")
}

type readCloser struct {
	io.Reader
	io.Closer
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }

// loggable returns an error without the backend's secrets. net/http quotes a malformed answer.
func (b *backend) loggable(err error) any {
	if b.headers != nil && b.headers.shownIn(err.Error()) {
		return b.headers.hide(err.Error())
	}
	return err
}
