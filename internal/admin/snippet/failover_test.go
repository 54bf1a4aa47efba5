package snippet

import (
	"regexp"
	"testing"

	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/failover"
)

// A node takes the rest of the query for the ID, and would report the proxy's files as outdated.
func TestTheIDOfTheGossipKeyEndsTheQueryOfACheck(t *testing.T) {
	cluster := Cluster{Nodes: []string{"10.0.0.2:7946"}, Key: []byte("k"), Dir: "/etc"}
	for _, proxy := range []string{"caddy", "traefik"} {
		s, err := write(proxy, "listeners: [{name: x, listen: '127.0.0.1:1', budget: b, check: {enabled: true, refusal_status: 429}}]", Options{Cluster: cluster})
		queries := regexp.MustCompile(failover.KeyParameter+`(\S+)`).FindAllStringSubmatch(s.Text, -1)
		if err != nil || len(queries) == 0 {
			t.Fatalf("%s: no query has the ID, or %v", proxy, err)
		}
		for _, q := range queries {
			if q[1] != authority.Of(cluster.Key).ID() {
				t.Errorf("%s: a query ends with %s", proxy, q[0])
			}
		}
	}
}
