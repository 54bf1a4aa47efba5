package envoy

import (
	"net/netip"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/keyed"
)

// tenantKeys names the descriptor entries that hold a request's tenant, its sub-key within that
// tenant, and its priority; "" means none.
type tenantKeys struct{ name, key, priority string }

func (s *Service) identifyTenant(pairs []Pair, by *tenantKeys, r *enforce.Request) {
	if name, ok := firstValue(pairs, by.name); ok {
		name = normalValue(by.name, name)
		r.Tenant, r.Name = s.deps.Hash(name), name
	}
	key, priority := uint64(0), enforce.Normal
	if name, ok := firstValue(pairs, by.key); ok {
		key = s.deps.Hash(name)
	}
	if asked, ok := firstValue(pairs, by.priority); ok {
		priority = enforce.ParsePriority(asked)
	}
	r.Flow = enforce.FlowOf(key, priority)
}

// identifyAddress reads the entry that Envoy's remote_address action adds to a descriptor.
func (s *Service) identifyAddress(pairs []Pair, r *enforce.Request) {
	if text, ok := firstValue(pairs, "remote_address"); ok {
		address, _ := netip.ParseAddr(text) // a value that is not an IP address is treated as no address
		r.Flow = r.Flow.From(keyed.HashAddress(s.deps.Hash(""), address))
	}
}

func firstValue(pairs []Pair, key string) (string, bool) {
	for i := 0; key != "" && i < len(pairs); i++ {
		if pairs[i].Key == key {
			return pairs[i].Value, true
		}
	}
	return "", false
}
