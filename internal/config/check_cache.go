package config

import "net/netip"

// behindCache checks a listener with behind_cache, and gives the fields that the file leaves out the defaults for it.
func (k frontendChecker) behindCache(path string, l *Listener) {
	if !l.BehindCache {
		return
	}
	omits := func(field string) bool { return !k.Given(path + "." + field) }
	if omits("trusted_peers") {
		l.TrustedPeers = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("::1/128")}
	}
	if omits("trusted_hops") {
		l.TrustedHops = AutoHops
	}
	if omits("headers") { // the cache would show one client's quota to others
		l.Headers = "off"
	}
	if omits("response_timeout") {
		l.ResponseTimeout = maxResponse
	}
	if omits("limits.body_stall") {
		l.Limits.BodyStall = 0
	}
	if omits("limits.write_stall") {
		l.Limits.WriteStall = 0
	}
	at := path + ".behind_cache"
	switch {
	case len(l.Backends) == 0:
		k.Fault(at, "is set, but the listener has no backends", `add the cache's second listener, as in backends: [{url: "http://127.0.0.1:8082"}]`)
	case l.RewriteHost:
		k.Fault(path+".rewrite_host", "hides the domain by which the cache chooses the origin", "remove it; the cache's own lines set the origin's Host")
	case l.TrustedHops == 0:
		k.Fault(path+".trusted_hops", "is 0, so all of the cache's visitors would count as one client", "remove it")
	case l.TrustedHops != AutoHops && l.NamesNoProxy():
		k.Fault(at, "is set, but trusted_peers does not single out your proxies, so clients could choose the address that an origin sees", "list in trusted_peers the cache's own address, and otherwise "+appendingProxies+", and set trusted_hops: auto")
	}
}
