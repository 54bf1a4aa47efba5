package gate

import (
	"github.com/subak-io/subak/internal/base/forwarding"
)

// watchForwarding shows the listener's watch a request that is counted by its client's address. Call
// it after the request's key limits have been matched.
func (a *admitter) watchForwarding(c *call) {
	if limit := c.keyCheck.LimitByClient(); limit != "" || a.tenantByClient {
		a.sampleForwarding(c, limit)
	}
}

func (a *admitter) sampleForwarding(c *call, limit string) {
	if now := a.now(); a.forwarding.Wants(now) && !c.wait.attempt.IsRetry() {
		f := &c.Parsed
		seen := forwarding.Request{Frontend: c.frontend(), Client: f.Client, Limit: limit, Header: f.Header, Stated: f.ClientStated}
		seen.Appended = c.viaCheck && f.Trusted
		if a.rules.cfg.BehindCache {
			seen.Frontend, seen.Hops, seen.Appended = forwarding.Cache, f.Header.Get(forwarding.CacheClient), true
		}
		a.forwarding.Record(now, &seen)
	}
}

// frontend guesses which program has determined the client. A client can mislead it, but only the
// advice for the operator depends on it.
func (c *call) frontend() forwarding.Frontend {
	switch h := c.Parsed.Header; {
	case c.viaServeAsk:
		return c.asker
	case !c.viaCheck || !c.Parsed.Trusted:
	case h["X-Original-Uri"] != nil:
		return forwarding.Nginx
	case h["X-Forwarded-Server"] != nil && h[forwarding.ReceivedFor] == nil:
		return forwarding.Traefik
	case h["X-Forwarded-Uri"] != nil:
		return forwarding.Caddy
	}
	return forwarding.Listener
}

// askerOf returns the proxy that a Lua module has named in its question.
func askerOf(name string) forwarding.Frontend {
	switch name {
	case "nginx":
		return forwarding.Nginx
	case "haproxy":
		return forwarding.HAProxy
	}
	return forwarding.NginxOrHAProxy
}

// SharedAddress reports a proxy whose clients all share the count of its address.
func (g *Gate) SharedAddress() (forwarding.Finding, bool) {
	return g.admitter.forwarding.Find(g.deps.Now())
}
