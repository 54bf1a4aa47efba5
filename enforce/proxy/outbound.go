package proxy

import (
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
)

// outbound is the request that goes to the backends. It builds the head, and keeps the body available
// for another attempt.
type outbound struct {
	proxy *Proxy
	request
	callerHash uint64   // caches the result of the method caller
	steered    *steered // nil without steering

	out      *http.Request
	firstOut http.Request // what out points to at first
	bare     http.Header  // out's headers without the current backend's configured headers; see applyBackendHeaders
	url      url.URL
	fields   [3]string // values of the forwarding fields
	offers   []string  // protocols that the backend may switch to
	idle     *idleTimer
	body     inbound
	buffered *bufferedBody // nil unless the body was buffered in advance
	replay   *replayBuffer // nil unless the body may have to be sent again
}

// header returns the headers for the backend: the end-to-end ones, and those that describe the client.
// The incoming header map is modified in place, because a copy is expensive and nothing reads the
// original afterwards.
//
// net/http writes header names in their canonical case, and sends only the first User-Agent.
func (o *outbound) header(f *match.Request) http.Header {
	h := f.Header
	te := h["Te"]
	o.offers = o.upgrades()
	for name := range h {
		isAlias := strings.IndexByte(name, '_') >= 0 && o.proxy.cfg.isUnderscoreAlias(name)
		if match.HopByHop(name) || isAlias || addedByParser(h, name) {
			delete(h, name)
		}
	}
	if !o.in.ProtoAtLeast(1, 1) {
		delete(h, "Expect") // an HTTP/1.0 client sends its body without waiting (RFC 9110, 10.1.1)
	}
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = nil // nil keeps the transport from adding its default User-Agent
	}
	if len(te) > 0 && hasToken(te, "trailers") {
		h["Te"] = []string{"trailers"}
	}
	if len(o.offers) > 0 {
		h["Connection"] = []string{"Upgrade"}
		h["Upgrade"] = []string{strings.Join(o.offers, ", ")}
		spellWebSocket(h)
	}
	if o.proxy.cfg.BehindCache {
		o.returnToCache(h)
		return h
	}
	o.addForwarding(h, f)
	return o.proxy.via.sign(h, o.in)
}

// addForwarding adds X-Forwarded-*. Incoming forwarding headers are kept only from a trusted hop.
func (o *outbound) addForwarding(h http.Header, f *match.Request) {
	prior := h["X-Forwarded-For"]
	forwarded := [...][]string{1: h["X-Forwarded-Host"], 2: h["X-Forwarded-Proto"]}
	if !f.Trusted {
		delete(h, "Forwarded")
	}
	o.fields = [...]string{peerAddress(o.in.RemoteAddr), f.Host, "http"}
	if o.in.TLS != nil {
		o.fields[2] = "https"
	}
	if f.Trusted && len(prior) > 0 {
		o.fields[0] = strings.Join(prior, ", ") + ", " + o.fields[0]
	}
	for i, name := range [...]string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		h[name] = o.fields[i : i+1 : i+1]
		if f.Trusted && len(forwarded[i]) > 0 {
			h[name] = forwarded[i]
		}
	}
}

// keepEmptyLength passes on "Content-Length: 0", which some servers require and a signature may cover.
// net/http writes it only for three methods, and ignores the field in its canonical spelling.
func keepEmptyLength(out *http.Request) {
	switch out.Method {
	case http.MethodPost, http.MethodPut, http.MethodPatch:
	default:
		if length := out.Header["Content-Length"]; len(length) == 1 && length[0] == "0" {
			out.Header["Content-length"] = length // not canonical on purpose
		}
	}
}

// target points the outgoing request at a backend. Path and query are forwarded unchanged, except
// that spaces are escaped: HTTP/2 permits them, but they would split an HTTP/1 request line.
func (o *outbound) target(b *backend) {
	u := &o.url
	if u.Host != "" { // the transport may still be writing the previous attempt
		u = new(url.URL)
	}
	u.Scheme, u.Host = b.scheme, b.name
	u.Opaque = b.base + escapeBlanks(o.path)
	if strings.HasPrefix(u.Opaque, "//") { // net/url would take a leading // for the start of a host name
		u.Opaque, u.RawPath = "", match.EscapeInvalid(u.Opaque)
		u.Path, _ = url.PathUnescape(u.RawPath) // cannot fail, because the escapes were validated earlier
	}
	u.RawQuery, u.ForceQuery = escapeBlanks(o.in.URL.RawQuery), o.in.URL.ForceQuery
	if b.query != "" {
		u.RawQuery = strings.TrimSuffix(b.query+"&"+u.RawQuery, "&")
	}
	o.out.URL = u
	if o.proxy.pool.hasBackendHeaders {
		o.applyBackendHeaders(b)
	}
	if o.proxy.cfg.RewriteHost {
		o.out.Host = b.name
	}
}

func escapeBlanks(s string) string { return strings.ReplaceAll(s, " ", "%20") }

// Out returns the outgoing request, whose fields and body may be changed before Send.
func (o *outbound) Out() *http.Request { return o.out }

// BodyBytes returns how much of the client's body was read. Any goroutine may call it.
func (o *outbound) BodyBytes() int64 { return o.body.read.Load() }

// Cut aborts an exchange that was prepared with Call.Cuttable. Any goroutine may call it.
func (o *outbound) Cut(why *Cut) { o.idle.end(why) }

// peerAddress strips the port, and the brackets of IPv6.
func peerAddress(remote string) string {
	if at := strings.LastIndexByte(remote, ':'); at > 0 {
		remote = remote[:at]
	}
	return strings.Trim(remote, "[]")
}

// describesClient reports whether proxies use a header to describe the original request.
func describesClient(name string) bool {
	switch name {
	case "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto":
		return true
	}
	return false
}

// isUnderscoreAlias reports whether name is an underscore spelling, such as X_Forwarded_For, of a
// header that the listener sets or reads. CGI and WSGI servers treat both spellings alike, so a
// client could use the underscore spelling to forge the header.
func (c *Config) isUnderscoreAlias(name string) bool {
	dashed := textproto.CanonicalMIMEHeaderKey(strings.ReplaceAll(name, "_", "-"))
	ofCache := c.BehindCache && strings.HasPrefix(dashed, "Subak-") // nginx reads both spellings into one variable
	return ofCache || describesClient(dashed) || slices.Contains(c.RuleHeaders, dashed)
}

// hasToken reports whether a comma-separated list has a token, case ignored and
// parameters cut off.
func hasToken(lines []string, want string) bool {
	for _, line := range lines {
		for token := range strings.SplitSeq(line, ",") {
			token, _, _ = strings.Cut(token, ";")
			if strings.EqualFold(strings.TrimSpace(token), want) {
				return true
			}
		}
	}
	return false
}

// trailing reports whether a field may be forwarded as a trailer. Fields that affect a request's
// framing, routing, authentication or interpretation may not.
func trailing(name string) bool {
	switch name {
	case "Host", "Content-Length", "Content-Encoding", "Content-Type", "Content-Range", "Authorization", "Cookie", "Set-Cookie",
		"Cache-Control", "Expect", "Max-Forwards", "Pragma", "Range":
		return false
	}
	return !match.HopByHop(name) && !describesClient(name) && !strings.HasPrefix(name, "If-")
}
