package config

import (
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/config/respell"
)

// keySources refuses parts of a key that no request has, or that a client can choose in place of its address.
func (d *linter) keySources(path string, sources KeySources) {
	const byClient = "write {client: true}, and behind a load balancer or CDN follow " + forwarding.Guide
	hasFrontends := len(d.c.Listeners)+len(d.c.Envoy) > 0 // a Go program may verify the header itself
	for i, s := range sources {
		at := entryPath(d.Report, path, i)
		variable := func(field, written, meant string) {
			if meant != written {
				d.faultf(at+"."+field, "%s, or all requests share the empty key; fix: write %s: %s", respell.IsVariable, field, meant)
			}
		}
		switch name := http.CanonicalHeaderKey(respell.HeaderName(s.Header)); {
		case slices.Contains(addressHeaders(), name):
			d.faultIf(hasFrontends, path, "a client can put anything into %s, and so have a new key for each request; fix: %s", name, byClient)
		case slices.Contains([]string{"$binary_remote_addr", "$remote_addr", "remote_addr"}, strings.ToLower(s.Header)):
			d.faultf(at+".header", "is a variable of nginx or CGI and no header, so all requests share the empty key; fix: write client: true")
		default:
			variable("header", s.Header, respell.HeaderName(s.Header))
		}
		variable("query", s.Query, respell.QueryName(s.Query))
		variable("cookie", s.Cookie, respell.CookieName(s.Cookie))
	}
}

func addressHeaders() []string {
	return []string{"X-Forwarded-For", "Forwarded", "X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip", "X-Client-Ip", "Fastly-Client-Ip", "Fly-Client-Ip"}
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
