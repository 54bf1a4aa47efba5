package keycheck

import (
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/forwarding"
)

// LimitByClient returns the name of the first limit whose key in this check includes the client's
// address, or "".
func (h *Check) LimitByClient() string {
	if h == nil {
		return ""
	}
	return h.limitByClient()
}

func (ks *keySet) limitByClient() string {
	for i := range ks.items {
		if ks.items[i].readsClient {
			return ks.items[i].Name
		}
	}
	return ""
}

// watchForwarding shows the node's watch a request that is counted by its client's address. Listeners
// have their own watches. Envoy's requests have hops, the value of X-Forwarded-For, in place of headers.
func (ks *keySet) watchForwarding(frontend forwarding.Frontend, f *match.Request, hops string) {
	limit := ks.limitByClient()
	if limit == "" || ks.service == nil {
		return
	}
	if now := ks.Now(); ks.service.Forwarding.Wants(now) {
		seen := forwarding.Request{Frontend: frontend, Client: f.Client, Limit: limit, Header: f.Header, Hops: hops, Appended: frontend == forwarding.Envoy}
		ks.service.Forwarding.Record(now, &seen)
	}
}
