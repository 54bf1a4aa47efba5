package checkrequest

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/dryrun"
)

// notesOn states what a result assumes, and which parts of the request the listener has ignored.
func notesOn(result *dryrun.Result, l *config.Listener, r *Request) (notes []string) {
	note := func(when bool, format string, args ...any) {
		if when {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	forwarded := r.header["X-Forwarded-For"] != nil
	trusted := result.Client.Trusted || len(l.TrustedPeers) == 0 // without the list, only a listener on loopback has hops
	switch {
	case l.Name == "":
		note(true, "The configuration has no listener, so this shows only key limits. Envoy or your program must pass on the parts of the request that they read.")
	case result.Frontend == dryrun.Quota:
		note(true, "This is the node's decision. The proxy takes most decisions itself, by the same rules.")
		note(forwarded, "The proxy determines the client's address, so X-Forwarded-For is ignored. Give the address that the proxy uses with --from.")
	case l.BehindCache:
		note(true, "This assumes a cache at %v with the files of subak snippet, which receives the request from %v and has no stored response.", proxyOf(l), r.from)
	case len(l.Backends) > 0:
		note(forwarded && l.TrustedHops == 0, "X-Forwarded-For is ignored, because trusted_hops is 0.")
		note(forwarded && l.TrustedHops != 0 && !trusted, "X-Forwarded-For is ignored, because %v is not in trusted_peers.", r.from)
		note(len(l.ProxyProtocolFrom) > 0, "Behind a balancer with the PROXY protocol, --from is the address that the balancer states.")
	case l.TrustedHops == 0:
		note(true, "With trusted_hops 0, the listener sees its proxy's check, and not the client's request. Set trusted_hops: 1.")
	case !trusted:
		note(true, "The listener sees its proxy's check, and not the client's request, because %v is not in trusted_peers. Add it.", proxyOf(l))
	default:
		note(true, "This assumes a proxy at %v with the files of subak snippet, which receives the request from %v.", proxyOf(l), r.from)
		note(forwarded && l.TrustedHops == 1, "The request's own X-Forwarded-For is ignored. If your proxy takes the client's address from it, give that address with --from.")
		if forwarded && l.TrustedHops > 1 {
			listed := r.comesFrom(l.TrustedPeers)
			note(listed, "It also assumes that the proxy trusts %v and appends to X-Forwarded-For, as Caddy and Traefik then do. Other proxies replace that header.", r.from)
			note(!listed, "The request's own X-Forwarded-For is ignored, because %v is not in trusted_peers. "+
				"If your proxy trusts that address all the same, give the client's address with --from.", r.from)
		}
	}
	if behindProxy := l.BehindCache || len(l.Backends) == 0; behindProxy {
		for _, name := range r.addressHeaders() {
			noted := name == forwarding.ForwardedFor || name == http.CanonicalHeaderKey(result.Client.Header)
			note(!noted, "The client's address is not taken from %s here. If your proxy takes it from that header, give that address with --from.", name)
		}
	}
	if name := l.ClientHeader; name != "" && result.Client.Header != name {
		values := r.header[http.CanonicalHeaderKey(name)]
		note(values == nil, "The request has no %s, which client_header names.", name)
		note(values != nil, "%s changes nothing here. It counts only with one valid address, from a peer in trusted_peers.", name)
	}
	applying := 0
	for _, rule := range result.Rules {
		if rule.Applies {
			applying++
		}
	}
	note(applying > 1 || applying == 1 && result.Default, "Servers differ in how they read this request, so it is charged for each reading.")
	note(r.body == "" && result.Model == "" && slices.ContainsFunc(l.Rules, func(rule config.ClassRule) bool { return rule.Match.Model != "" }),
		`Some rules match a model. Name one with --data '{"model": "NAME"}'.`)
	return notes
}
