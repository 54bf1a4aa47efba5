package keycheck

import (
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/forwarding"
)

// LimitByClient returns the name of the first limit whose key in this check includes the client's
// address, or "".
func (h *Check) LimitByClient() string {
	for i := 0; h != nil && i < len(h.items); i++ {
		if h.items[i].readsClient {
			return h.items[i].Name
		}
	}
	return ""
}

// watchForwarding shows the node's watch a request that is counted by its client's address. Listeners
// have their own watches. Envoy's requests have hops, the value of X-Forwarded-For, in place of headers.
func (h *Check) watchForwarding(frontend forwarding.Frontend, f *match.Request, hops string) {
	limit := h.LimitByClient()
	if limit == "" || h.service == nil {
		return
	}
	if now := h.Now(); h.service.Forwarding.Wants(now) {
		seen := forwarding.Request{Frontend: frontend, Client: f.Client, Limit: limit, Header: f.Header, Hops: hops, Appended: frontend == forwarding.Envoy}
		h.service.Forwarding.Record(now, &seen)
	}
}
