package nodes

import (
	"fmt"
	"net/http"
	"path"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

const (
	model           = "model"
	batchModel      = "batch-model"
	tokensPerDollar = 100_000
	batchesPath     = "/v1/batches"
	// pollTime is how long the provider takes to respond to a poll, so that a fault can hit a node
	// that is forwarding one.
	pollTime = 2 * rushLead
)

// provider is the nodes' backend: a fake model provider, at which each call and each batch costs $1,
// and a site at which every login fails.
type provider struct{ log *recorder }

func (p provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch at := r.URL.RequestURI(); { // without a connection in between, the URL has its path in Opaque
	case at == "/"+string(history.Slots):
		time.Sleep(history.SlotTime)
	case at == "/"+string(history.Login):
		w.WriteHeader(http.StatusUnauthorized)
	case at == "/"+string(history.Dollars):
		p.log.add(func(h *history.History) { h.Served = append(h.Served, time.Now()) })
		fmt.Fprintf(w, `{"choices": [], "usage": {"prompt_tokens": 1, "completion_tokens": %d}}`, tokensPerDollar)
	case at == batchesPath:
		fmt.Fprintf(w, `{"id": %q, "object": "batch", "status": "validating"}`, r.Header.Get("X-Key"))
	case path.Dir(at) == batchesPath: // the tokens of a batch cost half
		time.Sleep(pollTime)
		fmt.Fprintf(w, `{"id": %q, "object": "batch", "status": "completed", "request_counts": {"completed": 1}, "model": %q, "usage": {"input_tokens": 1, "output_tokens": %d}}`,
			path.Base(at), batchModel, 2*tokensPerDollar)
	}
}
