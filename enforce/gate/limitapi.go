package gate

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce/internal/limitapi"
)

// NewLimitAPI is for use by the node. It returns the handler of the limit API, to be served by a
// [Server], and its metrics. Programs enable the API with limit_api in their configuration instead.
func NewLimitAPI(deps Deps, node limitapi.Node) (http.Handler, prometheus.Collector) {
	h := limitapi.New(limitapi.Deps{Node: node, Now: deps.Now, Hash: deps.Hash, Keys: deps.Keys, Queue: deps.Room, Access: deps.Access})
	return h, h
}
