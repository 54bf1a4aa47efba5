package gate

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/proxy"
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

// objectPolicy returns nil unless the listener is a gateway. One that issues no tags still removes
// them, since it may have had another configuration before.
func (c *Config) objectPolicy() *objects.Policy {
	if c.style() != answer.WithError {
		return nil
	}
	p, backends := &objects.Policy{Isolate: c.Isolate}, len(c.Backends)
	for _, r := range c.Rules {
		if backends += len(r.Backends); c.Isolate {
			p.Share(r.Match.Path)
			p.Share(r.Match.Model)
		}
	}
	p.Several = backends > 1 && (c.Isolate || c.callsModels())
	return p
}

// readObjects checks the request's route and the IDs in it, and removes their tags. It returns false
// if it has set c.Problem.
func (g *Gate) readObjects(w http.ResponseWriter, r *http.Request, c *call) bool {
	if g.objects == nil || c.Parsed.Problem != "" || g.freePreflight(&c.Parsed) {
		return true
	}
	c.objects = &objects.Call{Policy: g.objects, Keys: noTagKeys, Team: c.Parsed.Team}
	if g.deps.TagKeys != nil {
		c.objects.Keys = cmp.Or(g.deps.TagKeys.Load(), noTagKeys)
	}
	if !c.passes(g.readTarget(r, c)) || !c.passes(c.objects.ReadHeader(c.Parsed.Header)) ||
		!g.readBodyIDs(w, r, c) || !c.passes(c.objects.Ready()) {
		return false
	}
	h := c.Parsed.Header
	if c.objects.HasLinks() {
		c.objects.Origin = originOf(r, c.Parsed.Host)
	}
	if c.objects.Rewrites() || c.objects.ListsModels() {
		h["Accept-Encoding"] = []string{"identity"}
		delete(h, "Range") // a part could begin in the middle of a client's text
	}
	if g.cfg.Isolate {
		delete(h, "Sec-Websocket-Extensions") // compressed messages cannot be checked
		delete(h, "Anthropic-Workspace-Id")
	}
	return true
}

// passes returns true if there is no refusal, and otherwise sets c.Problem.
func (c *call) passes(no *objects.Refusal) bool {
	if no != nil {
		c.isolated, c.Problem = true, &proxy.Problem{Status: no.Status, Detail: no.Detail, Retry: no.Status == http.StatusServiceUnavailable}
	}
	return no == nil
}

// readTarget handles the request's method, path and query.
func (g *Gate) readTarget(r *http.Request, c *call) *objects.Refusal {
	f, o := &c.Parsed, c.objects
	path, no := o.ReadPath(r.Method, f.Path, func() (patterns []string) {
		for i := range g.rules {
			if _, unmatched := g.rules[i:i+1].Match(f, nil); !unmatched {
				patterns = append(patterns, g.cfg.Rules[i].Match.Path)
			}
		}
		return patterns
	})
	if no = cmp.Or(g.checkProtocol(r, o), no); no != nil {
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
func (g *Gate) checkProtocol(r *http.Request, o *objects.Call) *objects.Refusal {
	if !g.cfg.Isolate || methodoverride.Of(r.Header, r.URL.RawQuery) == nil && !proxy.IsCall(r) {
		return nil
	}
	return o.Refuse(http.StatusBadRequest, "a method override or a streaming gRPC call cannot be checked")
}

// withFallback replaces a 403 for the Responses API over a WebSocket by a 426, at which clients such as
// Codex CLI use HTTP at once. Such a session is closed under isolation, and names no model that a price
// or a rule could match.
func (c *call) withFallback(r *http.Request, p *proxy.Problem) *proxy.Problem {
	if c.objects == nil || p.Status != http.StatusForbidden || !strings.HasSuffix(r.URL.Path, "/responses") ||
		!slices.ContainsFunc(r.Header["Upgrade"], func(offer string) bool { return strings.Contains(strings.ToLower(offer), "websocket") }) {
		return p
	}
	return errUseHTTP
}

func (g *Gate) readBodyIDs(w http.ResponseWriter, r *http.Request, c *call) bool {
	if r.ContentLength == 0 || !g.mayNameObjects(w, r, c) || !c.BufferBody(g.proxy, w, r) || c.Body == nil {
		return c.Problem == nil
	}
	n, no := c.objects.ReadBody(c.Parsed.Header, c.Body.Bytes())
	if n < len(c.Body.Bytes()) {
		c.Body.Truncate(n)
		r.ContentLength = min(r.ContentLength, int64(n))
	}
	return c.passes(no)
}

// mayNameObjects reports whether the request's body must be read. It may set c.Problem.
func (g *Gate) mayNameObjects(w http.ResponseWriter, r *http.Request, c *call) bool {
	o, types := c.objects, c.Parsed.Header["Content-Type"]
	is := func(kind string) bool { return len(types) == 1 && strings.HasPrefix(types[0], kind) }
	switch {
	case o.IsUpload() && is("multipart/form-data"):
		if r.ContentLength > proxy.BodyMax {
			return false
		}
		var head []byte
		head, c.Problem = g.proxy.Peek(w, r, uploadPeek)
		c.BodyRead = c.Problem != nil
		return objects.MayBeBatch(head)
	case o.Isolate:
		return true
	case r.ContentLength > proxy.BodyMax || mayBeUnbounded(r):
		return false
	}
	return o.Known() || o.Several && is("application/json") && r.ContentLength > 0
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
// returns false if it has set c.Problem.
func (g *Gate) placeObjects(c *call) bool {
	if c.objects == nil {
		return true
	}
	p, no := c.objects.Place(func(a, b uint64) bool { return proxy.BackendID(a).SameURL(proxy.BackendID(b)) })
	id := proxy.BackendID(p.Backend)
	_, inRule := c.Backends.Proxy.Find(id, false)
	switch {
	case !c.passes(no):
	case p.Named && !inRule && (!p.Only || !p.Signed): // a made-up tag must not lead to another rule's backend
	case p.Named && !p.Only:
		c.prefer(proxy.Prefer(id))
	case p.Named:
		if !g.pin(c, id) && g.cfg.Isolate && !p.Portable {
			c.isolated, c.Problem = true, errBackendGone
		}
	case p.Home && c.Backends.Several:
		c.prefer(proxy.Affinity(xxhash.Sum64String(c.Parsed.Team)))
		c.NoOverflow = p.Only // a budget that is empty for a moment must not scatter a team's files
	}
	return c.Problem == nil
}
