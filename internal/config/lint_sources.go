package config

import (
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/config/respell"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// keySources warns about parts of a key that no request has, or that a client can choose.
func (d *linter) keySources(path string, sources KeySources) {
	const byClient = "write {client: true}, and behind a load balancer or CDN follow " + forwarding.Guide
	for i, s := range sources {
		at := entryPath(d.Report, path, i)
		variable := func(field, written, meant string) {
			if meant != written {
				d.warnf(at+"."+field, "%s, or all requests share the empty key; write %s: %s", respell.IsVariable, field, meant)
			}
		}
		switch name := http.CanonicalHeaderKey(respell.HeaderName(s.Header)); {
		case name == "X-Forwarded-For", name == "Forwarded":
			d.warnf(path, "a client can put anything into %s, and so have a new key for each request; %s", name, byClient)
		case slices.Contains([]string{"X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip", "X-Client-Ip", "Fastly-Client-Ip", "Fly-Client-Ip"}, name):
			d.warnf(path, "a client that reaches the listener itself can put anything into %s, and so have a new key for each request; %s", name, byClient)
		case slices.Contains([]string{"$binary_remote_addr", "$remote_addr", "remote_addr"}, strings.ToLower(s.Header)):
			d.warnf(at+".header", "is a variable of nginx or CGI and no header, so all requests share the empty key; write client: true")
		default:
			variable("header", s.Header, respell.HeaderName(s.Header))
		}
		variable("query", s.Query, respell.QueryName(s.Query))
		variable("cookie", s.Cookie, respell.CookieName(s.Cookie))
	}
}

// unreadForwarding warns about a listener that lists its proxies, but counts all their clients as one. In
// nginx and Traefik, such a list is enough to make them read X-Forwarded-For.
func (d *linter) unreadForwarding(path string, l *Listener) {
	readsAddress := l.TrustedHops != 0 || l.ClientHeader != "" || len(l.ProxyProtocolFrom) > 0
	if len(l.TrustedPeers) == 0 || len(l.Backends) == 0 || readsAddress {
		return
	}
	perClient := slices.ContainsFunc(d.c.KeyLimits, func(limit KeyLimit) bool {
		return slices.Contains(limit.Per.parts(), policy.Source{From: policy.Client})
	})
	if !perClient && !slices.ContainsFunc(l.tenantSources(), func(t *TenantSource) bool { return t.Client }) {
		return
	}
	d.warnf(path+".trusted_peers", "does not by itself make the listener read X-Forwarded-For, so all clients of such a proxy count as one address; "+
		"add trusted_hops: auto, and list here %s", appendingProxies)
}

// overriddenClientHeader warns about a listener that reads a client's own X-Forwarded-For before client_header.
func (d *linter) overriddenClientHeader(path string, l *Listener) {
	var ownHops Hops // the entries that a cache, or the proxy that sends a check, writes itself
	if l.BehindCache || len(l.Backends) == 0 {
		ownHops = 1
	}
	if l.ClientHeader == "" || l.TrustedHops <= ownHops {
		return
	}
	caveat := ""
	if len(l.Backends) == 0 && strings.EqualFold(l.ClientHeader, "X-Real-IP") {
		caveat = ", and behind Traefik choose another header, because it replaces this one"
	}
	d.warnf(path+".client_header", "is read only after X-Forwarded-For, in which a client can choose its address unless all of your proxies append to it. "+
		"If they all do, remove client_header, list them in trusted_peers, and set trusted_hops: auto. "+
		"If instead the nearest one overwrites %s in every request, set trusted_hops: %d%s", l.ClientHeader, ownHops, caveat)
}
