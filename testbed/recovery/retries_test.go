//go:build recovery

package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// Each client gives up on a paused node after three seconds, and sends its request to the next one.
// Only a check counts at both nodes, because a proxy that gives up on one may admit its request.
func TestARequestThatIsRetriedAfterAPauseIsBilledOnce(t *testing.T) {
	t.Parallel()
	const requests = 40
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	f := fleet.New(t, "")
	f.Config = fmt.Sprintf(`nodes: [{name: a}, {name: b}, {name: c}]
listeners: [{name: web, listen: "$LISTENER", check: {enabled: true, path: /check}, backends: [{url: %q}]}]
key_limits:
  - {name: plans, per: {header: X-Key}, limit: 1M/month}
  - {name: calls, limit: 1M/month}
  - {name: strict, limit: 1M/month, strict: true}
`, backend.URL)
	nodes, apis, shared := []*fleet.Node{f.Node("a"), f.Node("b"), f.Node("c")}, map[*fleet.Node]string{}, f.Config
	for _, n := range nodes {
		apis[n] = f.FreeAddress()
		f.Config = shared + fmt.Sprintf("limit_api: {listen: %q}\n", apis[n])
		n.Start(fleet.Options{Flags: []string{"--bootstrap"}})
	}
	f.AwaitReady(nodes...)

	http1, http2 := &http.Transport{}, &http.Transport{Protocols: new(http.Protocols)}
	http2.Protocols.SetUnencryptedHTTP2(true)
	routes := []struct {
		limit, key, path string
		transport        *http.Transport
	}{
		{"calls", "api", "/v1/limit", http1},
		{"strict", "api", "/v1/limit", http1},
		{"calls", "api-h2", "/v1/limit", http2},
		{"strict", "api-h2", "/v1/limit", http2},
		{"plans", "proxy-h2", "/page", http2},
		{"plans", "check", "/check", http1},
		{"plans", "proxy", "/page", http1},
	}
	served := make([]atomic.Int64, len(routes))
	send := func(i int, n *fleet.Node, timeout time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		route := routes[i]
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Listener+route.path, nil)
		if route.path == "/v1/limit" {
			r, _ = http.NewRequestWithContext(ctx, http.MethodPost, "http://"+apis[n]+route.path, strings.NewReader(fmt.Sprintf(`{"name":%q,"key":%q}`, route.limit, route.key)))
			r.Header.Set("Content-Type", "application/json")
		}
		r.Header.Set("X-Key", route.key)
		res, err := route.transport.RoundTrip(r)
		if err != nil {
			return false
		}
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode == http.StatusOK && !strings.Contains(string(body), `"allowed":false`) {
			served[i].Add(1)
		}
		return true
	}
	for i := range routes {
		f.Await("a request is admitted", func() bool { return send(i, nodes[0], time.Minute) && served[i].Load() > 0 })
	}

	if err := nodes[0].Process().Pause(); err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	for k := range requests * len(routes) {
		clients.Go(func() {
			if i := k % len(routes); send(i, nodes[0], 3*time.Second) || !send(i, nodes[1], time.Minute) {
				t.Error("the paused node has responded, or the next one has not")
			}
		})
	}
	clients.Wait()
	if err := nodes[0].Process().Resume(); err != nil {
		t.Fatal(err)
	}
	f.Await("the resumed node has read the abandoned calls", func() bool {
		calls, _ := nodes[0].Metric("budget_key_decisions_total")
		return calls >= 2*requests
	})

	deadline := time.Now().Add(30 * time.Second)
	for i, route := range routes {
		want := served[i].Load()
		if route.path == "/check" {
			want += requests
		}
		var usage api.KeyUsage
		list, exactSince := f.File(route.key), time.Now()
		for time.Since(exactSince) < time.Second {
			out, code := nodes[2].Run("key", "usage", route.limit, list, "--json")
			if code != 0 || json.Unmarshal([]byte(out), &usage) != nil || usage.Keys[0].AtLeast != want {
				if exactSince = time.Now(); exactSince.After(deadline) {
					t.Errorf("%s of %s: want %d, but the export is %s", route.key, route.limit, want, strings.Join(strings.Fields(out), " "))
					break
				}
			}
			_ = rig.Sleep(t.Context(), 200*time.Millisecond)
		}
	}
}
