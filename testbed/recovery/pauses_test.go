//go:build recovery

package recovery

import (
	"context"
	"encoding/json"
	"fmt"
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

// All requests go to one node, in bursts, so that it leases tokens from the nodes that pause.
func TestPausesOfIdlePeersLeaveTheExportExact(t *testing.T) {
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	f := fleet.New(t, "")
	f.Config = fmt.Sprintf(`nodes: [{name: a}, {name: b}, {name: c}]
listeners: [{name: web, listen: "$LISTENER", backends: [{url: %q}]}]
key_limits:
  - {name: plans, per: {header: X-Key}, match: {path: /plans}, limit: 5M/month}
  - {name: strict, per: {header: X-Key}, match: {path: /strict}, limit: 5M/month, strict: true}
`, backend.URL)
	nodes := []*fleet.Node{f.Node("a"), f.Node("b"), f.Node("c")}
	for _, n := range nodes {
		n.Start(fleet.Options{Flags: []string{"--bootstrap"}})
	}
	f.AwaitReady(nodes...)

	keys := []string{"k0", "k1", "k2", "k3", "k4", "k5"}
	served := map[string][]atomic.Int64{"plans": make([]atomic.Int64, len(keys)), "strict": make([]atomic.Int64, len(keys))}
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	send := func(limit string, key int) {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+nodes[0].Listener+"/"+limit, nil)
		r.Header.Set("X-Key", keys[key])
		res, err := transport.RoundTrip(r)
		if err != nil {
			t.Error(err)
			return
		}
		res.Body.Close()
		if res.StatusCode != http.StatusTooManyRequests { // a backend's failure is billed too
			served[limit][key].Add(1)
		}
	}
	traffic, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for key := range keys {
		clients.Go(func() {
			for rig.Sleep(traffic, 100*time.Millisecond) == nil {
				for range 8 {
					clients.Go(func() { send("plans", key) })
				}
				clients.Go(func() { send("strict", key) })
			}
		})
	}
	for i := range 10 {
		_ = rig.Sleep(t.Context(), 1500*time.Millisecond)
		process := nodes[1+i%2].Process()
		if err := process.Pause(); err != nil {
			t.Error(err)
		}
		_ = rig.Sleep(t.Context(), 3*time.Second)
		if err := process.Resume(); err != nil {
			t.Error(err)
		}
	}
	stop()
	clients.Wait()

	list := f.File(strings.Join(keys, "\n"))
	for limit, want := range served {
		var usage api.KeyUsage
		f.Await("the export calls itself exact", func() bool {
			out, code := nodes[0].Run("key", "usage", limit, list, "--json")
			return code == 0 && json.Unmarshal([]byte(out), &usage) == nil
		})
		for i, row := range usage.Keys {
			if row.AtLeast != want[i].Load() || row.AtLeast == 0 {
				t.Errorf("%s of %s: %d served, %d billed", keys[i], limit, want[i].Load(), row.AtLeast)
			}
		}
	}
}
