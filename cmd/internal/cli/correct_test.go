package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/sim/rig"
)

const allowanceNode = countingNode + `budgets:
  - {name: api, limit: 100/s, allowances: [1M/month], tenants: {named: [{name: acme, limit: 50/s, allowances: [1000/day]}]}}
listeners: [{name: web, listen: "127.0.0.1:800%[2]d", budget: api, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, check: {enabled: true}}]
`

func TestACountCanBeLoweredAsSoonAsTheNodesServe(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
			network, key := memnet.New(seed), rig.NewKey()
			var nodes []*virtualNode
			for i := range 2 {
				nodes = append(nodes, startVirtualNode(t, network, time.Now().Add(-time.Hour), fmt.Sprintf(allowanceNode, t.TempDir(), i, key)))
				time.Sleep(time.Duration(seed) * 17 * time.Millisecond)
			}
			n := nodes[0]
			for status := 0; status/100 != 2; time.Sleep(10 * time.Millisecond) {
				status, _ = n.get(n.cfg.Listeners[0].Listen.String(), "/v1/check", http.Header{"X-Tenant": {"acme"}})
			}
			if out := n.pipe("", "correct", "--tenant", "acme", "--used", "0"); !strings.HasPrefix(out, "exit 0\ncorrected: 0 ") {
				t.Errorf("seed %d: %s", seed, out)
			}
		})
	}
}
