//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

// The test is not parallel, because so many buckets keep the node and the proxy busy.
func TestAProxyGetsQuotasForEveryClassOfALargeConfiguration(t *testing.T) {
	domains := 1000 // the most budgets that a configuration may have
	if !tier.Full() {
		domains = 520
	}
	var budgets, rules strings.Builder
	for i := range domains {
		name := fmt.Sprintf("shop-%d.a-customer-with-a-long-name.example", i)
		fmt.Fprintf(&budgets, "\n  - {name: %s, limit: 1000/s, classes: [{name: confirmed, reserve: 80%%}, {name: unknown, reserve: 20%%}]}", name)
		fmt.Fprintf(&rules, "\n      - {match: {path: /plain, header: {X-Site: c%d}}, budget: %s, class: confirmed}", i, name)
		fmt.Fprintf(&rules, "\n      - {match: {path: /plain, header: {X-Site: u%d}}, budget: %s, class: unknown}", i, name)
	}
	for _, name := range []string{"nginx", "haproxy"} {
		t.Run(name, func(t *testing.T) {
			d := quotaStage(t, budgets.String(), "    on_unknown: deny\n    trusted_peers: [127.0.0.0/8]\n    rules:"+rules.String()+"\n").startQuotaProxy(name, 1)
			serves := func() {
				for _, site := range []string{"c0", fmt.Sprint("c", domains-1), fmt.Sprint("u", domains-1)} {
					d.await("/plain", http.StatusOK, "X-Site: "+site)
				}
			}
			serves()
			d.reload()
			serves()
		})
	}
}
