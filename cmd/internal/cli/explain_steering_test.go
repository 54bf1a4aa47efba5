package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestExplainSaysWhyANodeSendsToABackend(t *testing.T) {
	status := healthy()
	status.Steering = []api.SteeredListener{{
		Name: "edge", Method: "price", Admissible: 1800, Reachable: 1,
		Backends: []api.SteeredBackend{
			{Name: "paris", Up: true, Capacity: 1000, Load: 850, Utilization: 0.85, PriceMillis: 217, QueueMillis: 5},
			{Name: "tokyo", Up: true, Capacity: 1000, Load: 400, Utilization: 0.4, PriceMillis: 9, QueueMillis: 5},
		},
		Nodes: []api.SteeringNode{
			{Name: "fra", Load: []float64{700, 300}, LatencyMillis: []float64{12, 220}},
			{Name: "ams", Load: []float64{150, 0}, LatencyMillis: []float64{9, -1}},
			{Name: "sin", Load: []float64{0.25, 100}, LatencyMillis: []float64{160, 70}},
		},
	}}
	mux := http.NewServeMux()
	for path, v := range map[string]any{"/v1/status": status, "/v1/steering": api.Steering{Node: "sin", Listeners: status.Steering}} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(v) })
	}
	server := httptest.NewServer(mux)
	defer server.Close()
	var all strings.Builder
	for _, args := range []string{"edge tokyo fra", "edge", "edge paris", "edge tokyo ams", "edge rome", "edge paris gru", "--steering origin", "edge --json"} {
		r := subak(t, nil, append([]string{"explain", "--admin", server.Listener.Addr().String()}, strings.Fields(args)...)...)
		fmt.Fprintf(&all, "$ %s: exit %d\n%s%s\n", args, r.code, r.out, r.err)
	}
	golden(t, "explain-steering", all.String())
}
