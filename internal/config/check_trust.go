package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This file refuses a listener that leaves out whose headers it believes, although its limits depend on that.

const localPeers = `[127.0.0.1/32, "::1/128"]`

// trust reports both fields at once, so that writing one does not uncover an error about the other.
func (k frontendChecker) trust(path string, l *Listener) {
	chosen := k.c.chosenByHeader(l)
	isBad := func(field string) bool { return k.Bad(path + "." + field) }
	hasAskedForPeers := slices.ContainsFunc([]string{"trusted_hops", "client_header", "behind_cache", "quota"}, isBad)
	if len(l.TrustedPeers) == 0 && !hasAskedForPeers {
		k.missingPeers(path+".trusted_peers", l, chosen)
	}
	if l.TrustedHops != 0 || k.Given(path+".trusted_hops") {
		return
	}
	hasProxies := len(l.TrustedPeers) > 0 || chosen != ""
	hasOtherSource := l.ClientHeader != "" || len(l.ProxyProtocolFrom) > 0
	at := path + ".trusted_hops"
	switch {
	case k.c.misreadsChecks(l):
		k.Fault(at, "is missing, so "+seesOnlyChecks, "write trusted_hops: 1 if a proxy sends checks here, and otherwise trusted_hops: 0")
	case hasProxies && !hasOtherSource && k.c.countsAddresses(l):
		// In nginx and Traefik, a list of proxies is enough to make them read X-Forwarded-For.
		k.Fault(at, "is missing, so all clients of a proxy in trusted_peers count as one address",
			"write trusted_hops: auto, and list in trusted_peers "+appendingProxies+"; or write trusted_hops: 0 to count each peer's own address")
	}
}

const seesOnlyChecks = "the limits see a check itself, and not the method, URL and address that a proxy asks about"

// missingPeers lets a listener on loopback believe forwarding headers, because those count from the right and a
// local proxy appends to them. It passes on all other headers as its clients have written them.
func (k frontendChecker) missingPeers(path string, l *Listener, chosen string) {
	hasRemotePeers := l.Listen.IsValid() && !l.Listen.Addr().Unmap().IsLoopback() || len(l.ProxyProtocolFrom) > 0
	var fix string
	switch {
	case l.TrustedHops > 0 && hasRemotePeers:
		fix = "list in trusted_peers " + appendingProxies
		if chosen != "" {
			fix += " and overwrite that header"
		}
		chosen = cmp.Or(chosen, "its address with X-Forwarded-For")
		if l.TrustedHops > 1 { // a client that bypasses one of the proxies would supply the missing hop
			fix += ", and set trusted_hops: auto"
		}
		if len(l.ProxyProtocolFrom) > 0 && len(l.Backends) > 0 {
			fix += "; behind only a TCP load balancer, remove trusted_hops instead"
		}
	case chosen != "":
		fix = "let your proxy overwrite that header in every request, and list the proxy, as in trusted_peers: " + localPeers +
			`; or, if every client may choose, write trusted_peers: [0.0.0.0/0, "::/0"]`
	default:
		return
	}
	k.Fault(path, "is missing, so any client could choose "+chosen, fix)
}

// chosenByHeader describes the first thing that a header selects at the listener, or returns "". Host does not
// count, because it names what the client gets. Nor does a key, or a key limit's match, which only adds a limit.
func (c *Config) chosenByHeader(l *Listener) string {
	with := func(what, header string) string { return what + " with the header " + header }
	for i := range l.Rules {
		if name := selectingHeader(l.Rules[i].Match.Spec()); name != "" {
			return with(fmt.Sprintf("rules[%d]", i), name)
		}
	}
	for _, t := range l.tenantSources() {
		if t.Header != "" && !isHost(t.Header) {
			return with("its tenant", t.Header)
		} else if t.Key != "" && !isHost(t.Key) {
			return with("its part of its tenant's share", t.Key)
		}
	}
	for _, p := range c.limitsAtListeners() {
		if p.PlanBy.From == policy.Header && !p.PlanBy.IsHost() {
			return with("its plan in "+p.Name, p.PlanBy.Name)
		}
		for _, class := range p.Classes {
			if name := selectingHeader(class.Matches...); name != "" {
				return with("its class in "+p.Name, name)
			}
		}
		for _, e := range p.Exceptions() {
			e.WithoutHeaders = nil // an exception believes every peer that a header is absent
			if name := selectingHeader(e); name != "" {
				return with("an exception from "+p.Name, name)
			}
		}
	}
	return ""
}

func isHost(header string) bool { return policy.Source{From: policy.Header, Name: header}.IsHost() }

// selectingHeader returns a header other than Host whose value or absence one of the matches reads, or "".
func selectingHeader(matches ...matchspec.Match) string {
	for _, m := range matches {
		if names := slices.DeleteFunc(append(slices.Sorted(maps.Keys(m.Headers)), m.WithoutHeaders...), isHost); len(names) > 0 {
			return names[0]
		}
	}
	return ""
}

// limitsAtListeners returns the key limits that can apply to an HTTP request.
func (c *Config) limitsAtListeners() (limits []policy.Limit) {
	for i := range c.KeyLimits {
		if p := c.KeyLimits[i].policy(); !p.OnlyCallers() && !p.OnlyEnvoy() {
			limits = append(limits, p)
		}
	}
	return limits
}

// countsAddresses reports whether a client's address is a key or a tenant at the listener.
func (c *Config) countsAddresses(l *Listener) bool {
	return slices.ContainsFunc(l.tenantSources(), func(t *TenantSource) bool { return t.Client }) ||
		slices.ContainsFunc(c.limitsAtListeners(), func(p policy.Limit) bool { return reads(&p, policy.Client) })
}

// misreadsChecks reports whether the listener needs the request that a check describes, and does not read it.
func (c *Config) misreadsChecks(l *Listener) bool {
	if !l.Check.Enabled || l.Quota.Enabled || l.TrustedHops != 0 {
		return false
	}
	grantsInChecks := l.Clearance != nil && len(l.Backends) == 0
	return grantsInChecks || slices.ContainsFunc(c.limitsAtListeners(), readsOriginal) ||
		slices.ContainsFunc(l.Rules, func(r ClassRule) bool { return r.Match.Spec().ReadsRequestLine() })
}

// readsOriginal reports whether a limit reads a part of a request that its check does not share.
func readsOriginal(p policy.Limit) bool {
	inKey := reads(&p, policy.Host) || reads(&p, policy.Client) || reads(&p, policy.Path) || reads(&p, policy.Query)
	return inKey || slices.ContainsFunc(p.AllMatches(), func(m policy.Match) bool {
		return len(m.Methods)+len(m.Query) > 0 || m.ReadsClient() || m.Path+m.Host != ""
	})
}
