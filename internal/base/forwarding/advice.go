package forwarding

import "fmt"

// Guide is the section of the manual that has the settings of every frontend.
const Guide = "docs/reference/frontends.md#behind-a-load-balancer"

func (s *sample) finding() Finding {
	shared := "the limit of one client address"
	if s.limit != "" {
		shared = "one count of key limit " + s.limit
	}
	return Finding{
		Address: s.client, Private: isPrivate(s.client), Limit: s.limit,
		Cause: fmt.Sprintf("%v may be a proxy: its requests name several other clients, which all share %s", s.client, shared),
		Fix:   s.frontend.fix(),
	}
}

// fix says how to make a frontend trust the operator's proxies. A client can cause a finding, so the fix has neither
// an address nor a header from a request. It relies on ForwardedFor, the only header that each proxy in a row can vouch for.
func (f Frontend) fix() string {
	return "if it is your own load balancer or CDN, make sure that each of your proxies appends to " + ForwardedFor +
		" (a TCP load balancer needs the PROXY protocol instead). Then " + f.setting() + ". See " + Guide
}

func (f Frontend) setting() string {
	const (
		lead    = "take the NETWORKS of all your proxies (any other address in them can escape the limit), and "
		nginx   = "add to nginx set_real_ip_from NETWORK for each, real_ip_header X-Forwarded-For and real_ip_recursive on"
		haproxy = "put http-request set-src req.hdr_ip(x-forwarded-for,-1) if { src NETWORKS } above Subak's rules in HAProxy, " +
			"and repeat it with -2 for a second proxy in a row, and so on"
		counted = " to the number of your proxies in a row, and let no client bypass the first one, or it can escape the limit"
		// Listing a peer also makes the listener trust these.
		otherHeaders = ". The proxies must overwrite any header that selects a class, plan or tenant"
	)
	withPeer := func(peer string) string {
		return "set trusted_hops: auto, and list them and " + peer + "'s own address in trusted_peers"
	}
	switch f {
	case Nginx:
		return lead + nginx
	case HAProxy:
		return lead + haproxy
	case NginxOrHAProxy:
		return lead + nginx + ", or " + haproxy
	case Caddy:
		return lead + "add them to Caddy's trusted_proxies. In the listener, " + withPeer("Caddy")
	case Traefik:
		return lead + "add them to forwardedHeaders.trustedIPs of Traefik's entry point. In the listener, " + withPeer("Traefik") + ". Run subak snippet traefik again"
	case Cache:
		return lead + withPeer("the cache")
	case Envoy:
		return "set Envoy's xff_num_trusted_hops" + counted
	case Program:
		return "set the middleware's TrustedHops" + counted
	}
	return lead + "set trusted_hops: auto, and list them in trusted_peers" + otherHeaders
}
