package modelcall

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/gateway/objects"
)

// This file applies package objects to requests, and objects_response.go to responses. Everything
// in between sees only the provider's IDs.

// uploadPeek is how much of an upload is read to see whether it is the input of a batch.
const uploadPeek = 16 << 10

var (
	noTagKeys = new(objects.Keys)

	errBackendGone = &proxy.Problem{Status: http.StatusNotFound, Detail: "the request names an object at a backend that this gateway no longer has"}
	errUseHTTP     = &proxy.Problem{Status: http.StatusUpgradeRequired, Detail: "this gateway does not serve the Responses API over a WebSocket; use HTTP"}
)

// ReadObjects checks the request's route and the IDs in it, and removes their tags. It returns false
// if it has set in.Problem.
func (c *Call) ReadObjects(w http.ResponseWriter, r *http.Request, in *incoming.Request) bool {
	if c.Objects == nil || in.Parsed.Problem != "" {
		return true
	}
	if c.FreePreflights && in.Parsed.AnonymousPreflight() { // a browser's CORS preflight passes unchecked, as it passes uncharged
		return true
	}
	c.objects = &objects.Call{Policy: c.Objects, Keys: noTagKeys, Team: in.Parsed.Team}
	if c.TagKeys != nil {
		c.objects.Keys = cmp.Or(c.TagKeys.Load(), noTagKeys)
	}
	if !c.passes(in, c.readTarget(r, in)) || !c.passes(in, c.objects.ReadHeader(in.Parsed.Header)) ||
		!c.readBodyIDs(w, r, in) || !c.passes(in, c.objects.Ready()) {
		return false
	}
	h := in.Parsed.Header
	if c.objects.HasLinks() {
		c.objects.Origin = originOf(r, in.Parsed.Host)
	}
	if c.objects.Rewrites() || c.objects.ListsModels() {
		h["Accept-Encoding"] = []string{"identity"}
		delete(h, "Range") // a part could begin in the middle of a client's text
	}
	if c.objects.Isolate {
		delete(h, "Sec-Websocket-Extensions") // compressed messages cannot be checked
		delete(h, "Anthropic-Workspace-Id")   // a team must not select another workspace of the account
	}
	return true
}

// passes returns true if there is no refusal, and otherwise sets in.Problem.
func (c *Call) passes(in *incoming.Request, no *objects.Refusal) bool {
	if no != nil {
		c.Isolated = true
		in.Problem = &proxy.Problem{Status: no.Status, Detail: no.Detail, Retry: no.Status == http.StatusServiceUnavailable}
	}
	return no == nil
}

// readTarget handles the request's method, path and query.
func (c *Call) readTarget(r *http.Request, in *incoming.Request) *objects.Refusal {
	f, o := &in.Parsed, c.objects
	path, no := o.ReadPath(r.Method, f.Path, func() (patterns []string) {
		for _, i := range c.Rules.Matching(f) {
			patterns = append(patterns, c.RulePaths[i])
		}
		return patterns
	})
	if no = cmp.Or(checkProtocol(r, o), no); no != nil {
		return no
	}
	if path != f.Path {
		f.Rewrite(path)
		r.URL.RawPath = path
		r.URL.Path, _ = url.PathUnescape(path) // ReadPath has checked the escapes
	}
	r.URL.RawQuery, no = o.ReadQuery(r.URL.RawQuery)
	return no
}

// checkProtocol refuses the requests that mean more than their method, target and body say.
func checkProtocol(r *http.Request, o *objects.Call) *objects.Refusal {
	if !o.Isolate || methodoverride.Of(r.Header, r.URL.RawQuery) == nil && !proxy.IsCall(r) {
		return nil
	}
	return o.Refuse(http.StatusBadRequest, "a method override or a streaming gRPC call cannot be checked")
}

// WithFallback replaces a 403 for the Responses API over a WebSocket by a 426, at which clients such as
// Codex CLI use HTTP at once. Such a session is closed under isolation, and names no model that a price
// or a rule could match.
func (c *Call) WithFallback(r *http.Request, p *proxy.Problem) *proxy.Problem {
	if c.objects == nil || p.Status != http.StatusForbidden || !strings.HasSuffix(r.URL.Path, "/responses") ||
		!slices.ContainsFunc(r.Header["Upgrade"], func(offer string) bool { return strings.Contains(strings.ToLower(offer), "websocket") }) {
		return p
	}
	return errUseHTTP
}

func (c *Call) readBodyIDs(w http.ResponseWriter, r *http.Request, in *incoming.Request) bool {
	if r.ContentLength == 0 || !c.mayNameObjects(w, r, in) || !in.BufferBody(c.Proxy, w, r) || in.Body == nil {
		return in.Problem == nil
	}
	n, no := c.objects.ReadBody(in.Parsed.Header, in.Body.Bytes())
	if n < len(in.Body.Bytes()) {
		in.Body.Truncate(n)
		r.ContentLength = min(r.ContentLength, int64(n))
	}
	return c.passes(in, no)
}

// mayNameObjects reports whether the request's body must be read. It may set in.Problem.
func (c *Call) mayNameObjects(w http.ResponseWriter, r *http.Request, in *incoming.Request) bool {
	o, types := c.objects, in.Parsed.Header["Content-Type"]
	is := func(kind string) bool { return len(types) == 1 && strings.HasPrefix(types[0], kind) }
	switch {
	case o.IsUpload() && is("multipart/form-data"):
		if r.ContentLength > proxy.BodyMax {
			return false
		}
		var head []byte
		head, in.Problem = c.Proxy.Peek(w, r, uploadPeek)
		in.BodyRead = in.Problem != nil
		return objects.MayBeBatch(head)
	case o.Isolate:
		return true
	case r.ContentLength > proxy.BodyMax || mayBeUnbounded(r):
		return false
	case o.Known():
		return true
	}
	// On an unknown route, a JSON body may still have the tags that IDs get with several backends.
	return o.Several && is("application/json") && r.ContentLength > 0
}

// originOf returns the scheme and host by which the client has reached the gateway. Forwarding
// headers need no trust here, because the result goes only to their sender.
func originOf(r *http.Request, host string) string {
	u := url.URL{Scheme: "http", Host: host}
	if r.TLS != nil || strings.HasPrefix(r.Header.Get("X-Forwarded-Proto"), "https") {
		u.Scheme = "https"
	}
	if first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ","); first != "" {
		u.Host = first
	}
	return strings.ReplaceAll(u.String(), `"`, "%22")
}

// placeObjects directs a request to the backend that has its objects, or that should store them. It
// returns false if it has set in.Problem.
func (c *Call) placeObjects(in *incoming.Request) bool {
	if c.objects == nil {
		return true
	}
	p, no := c.objects.Place(func(a, b uint64) bool { return proxy.BackendID(a).SameURL(proxy.BackendID(b)) })
	id := proxy.BackendID(p.Backend)
	_, inRule := in.Backends.Proxy.Find(id, false)
	mayLeaveRule := p.Only && p.Signed // a made-up tag must not lead to another rule's backend
	switch {
	case !c.passes(in, no):
	case p.Named && !inRule && !mayLeaveRule:
	case p.Named && !p.Only:
		prefer(in, proxy.Prefer(id))
	case p.Named:
		if !c.pin(in, id) && c.objects.Isolate && !p.Portable {
			c.Isolated = true
			in.Problem = errBackendGone
		}
	case p.Home && in.Backends.Several:
		prefer(in, proxy.Affinity(xxhash.Sum64String(in.Parsed.Team)))
		in.NoOverflow = p.Only // a budget that is empty for a moment must not scatter a team's files
	}
	return in.Problem == nil
}
