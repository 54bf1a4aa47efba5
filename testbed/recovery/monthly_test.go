//go:build recovery

package recovery

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const monthlyCluster = `nodes: [{name: a}, {name: b}, {name: c}]
listeners: [{name: web, listen: "$LISTENER", check: {enabled: true, path: /check}}]
key_limits: [{name: plans, per: {header: X-Key}, limit: 1M/month}]
`

// buildWithSlowClock builds a subak whose wall clock is 15 minutes slow. Linux cannot set that clock for
// one process.
func buildWithSlowClock(t *testing.T, f *fleet.Fleet) string {
	root, _ := rig.ModuleRoot()
	host, binary := filepath.Join(root, "internal/node/host.go"), filepath.Join(t.TempDir(), "subak")
	text, _ := os.ReadFile(host)
	slow := f.File(strings.Replace(string(text), "return time.Now()", "return time.Now().Add(-15 * time.Minute)", 1))
	overlay, _ := json.Marshal(map[string]map[string]string{"Replace": {host: slow}})
	if err := rig.Build(t.Context(), root, "./cmd/subak", binary, "-overlay", f.File(string(overlay))); err != nil {
		t.Fatal(err)
	}
	return binary
}

// sendAtEach sends 20 requests with each key to each node.
func sendAtEach(t *testing.T, nodes []*fleet.Node, keys ...string) {
	for _, n := range nodes {
		for i := range 20 * len(keys) {
			if code := n.Check(http.Header{"X-Key": {keys[i%len(keys)]}}); code != http.StatusOK {
				t.Fatalf("%s responds with %d", n.Name, code)
			}
		}
	}
}

func TestUsageAtANodeWithASlowClockIsBilled(t *testing.T) {
	f := fleet.New(t, monthlyCluster)
	slow := fleet.Options{Flags: []string{"--bootstrap"}, Binary: buildWithSlowClock(t, f)}
	nodes := append(f.Start(fleet.Options{Flags: slow.Flags}, "a", "b"), f.Start(slow, "c")...)
	f.AwaitReady(nodes...)
	keys := strings.Fields("a b c d e f g h i j k l")
	sendAtEach(t, nodes, keys...)
	list := f.File(strings.Join(keys, "\n"))
	for _, n := range nodes {
		f.Await(n.Name+" exports all 720 requests", func() bool {
			out, code := n.Run("key", "usage", "plans", list)
			return code == 0 && strings.Count(out, ",60,requests,60,") == len(keys)
		})
		f.Await(n.Name+" raises the alarm", func() bool {
			return slices.ContainsFunc(n.Status().Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmClock && strings.Contains(a.Words, "day and month") })
		})
	}
}

func TestAnExportStatesTheUsageThatItsListMisses(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, monthlyCluster)
	nodes := f.Start(fleet.Options{Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitReady(nodes...)
	sendAtEach(t, nodes, "acme", "TinyLtd")
	f.Await("the export is exact", func() bool {
		out, code := nodes[0].Run("key", "usage", "plans", f.File("acme\nTinyLtd"))
		return code == 0 && strings.Count(out, ",60,requests,60,") == 2 && !strings.Contains(out, "listed")
	})
	for list, want := range map[string]int{"acme": 0, "acme\ntinyltd": 0, "ACME\nTinyLtd": 1, "'acme'\nTinyLtd": 1, "ac\u200bme\nTinyLtd": 1} {
		out, code := nodes[1].Run("key", "usage", "plans", f.File(list))
		if code != want || !strings.Contains(out, "60 of the month's 120 requests belong to no listed key") {
			t.Errorf("%q: exit code %d, want %d: %s", list, code, want, out)
		}
	}
}

func TestRequestsToADeadOriginAreNotInvoiced(t *testing.T) {
	t.Parallel()
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
	defer origin.Close()
	f := fleet.New(t, fmt.Sprintf(`nodes: [{name: a}, {name: b}, {name: c}]
listeners: [{name: web, listen: "$LISTENER", backends: [{url: %q}]}]
key_limits:
  - {name: plans, per: {header: X-Key}, limit: 1M/month}
  - {name: small, per: {header: X-Key}, limit: 50/month}
  - {name: strict, per: {header: X-Key}, limit: 1000/month, strict: true}
`, origin.URL))
	nodes := f.Start(fleet.Options{Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitReady(nodes...)
	// A strict limit refuses a request if the votes are late.
	send := func(requests, want int) {
		for i := range requests {
			f.Await(fmt.Sprint("a response with ", want), func() bool {
				return fleet.Get(http.DefaultClient, "http://"+nodes[i%3].Listener, http.Header{"X-Key": {"acme"}}) == want
			})
		}
	}
	send(12, http.StatusOK)
	origin.Close()
	send(199, http.StatusBadGateway)
	for _, limit := range []string{"plans", "small", "strict"} {
		f.Await("the export of "+limit+" has the 12 requests that were served", func() bool {
			out, code := nodes[0].Run("key", "usage", limit, f.File("acme"))
			return code == 0 && strings.Contains(out, ",12,requests,12,")
		})
	}
}
