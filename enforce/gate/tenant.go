package gate

import (
	"hash/maphash"
	"net/http"
	"net/netip"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/keyed"
)

func (t TenantSource) canonical() TenantSource {
	t.Header, t.Key, t.Priority = http.CanonicalHeaderKey(t.Header), http.CanonicalHeaderKey(t.Key), http.CanonicalHeaderKey(t.Priority)
	return t
}

// trusted returns the canonical names of the fields that only trusted peers may set.
func (t TenantSource) trusted() []string {
	t = t.canonical()
	return []string{t.Header, t.Key}
}

// identifyTenant fills in a request's tenant, and in a fair class its key, address and priority.
func (g *Gate) identifyTenant(f *facts, c *charge, r *enforce.Request) {
	t, fair := &c.tenant, c.to.limiter.Fair(c.to.index) != nil
	switch {
	case t.Header != "":
		r.Name = f.trustedValue(t.Header)
	case t.Client || fair:
		r.Name = tenantAddress(f.client)
	default:
		return
	}
	r.Tenant = g.deps.Hash(r.Name)
	if !fair {
		return
	}
	key, priority := uint64(0), enforce.Normal
	if name := f.trustedValue(t.Key); name != "" {
		key = g.deps.Hash(name)
	}
	if claims := f.header[t.Priority]; len(claims) > 0 {
		priority = enforce.ParsePriority(claims[0])
	}
	r.Flow = enforce.FlowOf(key, priority).From(keyed.HashAddress(g.deps.Hash(""), f.client))
}

// trustedValue returns the value of a field, or "" if it is missing, repeated or untrusted.
// All such requests thus share one name.
func (f *facts) trustedValue(name string) string {
	if name == "Host" {
		return f.host
	}
	if values := f.header[name]; f.vouched && len(values) == 1 {
		return values[0]
	}
	return ""
}

// tenantAddress is the name of a client.
func tenantAddress(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return site(a).String()
}

// site returns an address, of IPv6 the first 64 bits, which is the least that a site gets.
func site(a netip.Addr) netip.Addr {
	if p, err := a.Prefix(64); a.Is6() && err == nil {
		a = p.Addr()
	}
	return a
}

// hashOf returns a hash for a gate that is given none.
func hashOf(seed maphash.Seed) func(string) uint64 {
	return func(name string) uint64 { return keyed.Hash(seed, name) }
}
