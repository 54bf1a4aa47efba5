//go:build upgrade

package upgrade

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// The replicas have no disk, so a count survives only if each step keeps them connected.
func TestUpgradeGivesReplicasWithoutAKeyOneAndKeepsTheirCounts(t *testing.T) {
	const users, limit = 20, 12
	old, f, root := lastRelease(t), fleet.New(t, ""), t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "config"), 0o700))
	tree := fmt.Sprintf("domain: shop\ndescriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: %d}}]\n", limit)
	must(t, os.WriteFile(filepath.Join(root, "config", "shop.yaml"), []byte(tree), 0o600))
	nodes := []*fleet.Node{f.Node("a"), f.Node("b"), f.Node("c")}
	port := func(address string) string { _, p, _ := net.SplitHostPort(address); return p }
	launch := func(n *fleet.Node, binary string, env ...string) {
		n.Launch(fleet.Options{Binary: binary, Args: []string{"ratelimit"}, Env: append(env,
			"RUNTIME_ROOT="+root, "USE_STATSD=false", "HOST=127.0.0.1", "GRPC_HOST=127.0.0.1", "DEBUG_HOST=127.0.0.1",
			"PORT="+port(n.Listener), "GRPC_PORT="+port(f.FreeAddress()), "DEBUG_PORT="+port(f.FreeAddress()), "SUBAK_NODE_KEY_WAIT=1s",
			"SUBAK_GOSSIP_LISTEN="+n.Gossip, "SUBAK_ADMIN_LISTEN="+n.AdminAddress, "SUBAK_PEERS="+nodes[0].Gossip+","+nodes[1].Gossip+","+nodes[2].Gossip,
		)})
	}
	passed := 0
	hitEach := func() {
		f.AwaitCounting(nodes...)
		for user := range users {
			call := fmt.Sprintf(`{"domain": "shop", "descriptors": [{"entries": [{"key": "user", "value": "%d"}]}]}`, user)
			response, err := http.Post("http://"+nodes[user%len(nodes)].Listener+"/json", "application/json", strings.NewReader(call))
			must(t, err)
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				passed++
			}
		}
	}

	launch(nodes[0], present)
	if nodes[0].Wait() == 0 || !strings.Contains(nodes[0].Log(), "deploy the key with SUBAK_INSECURE_GOSSIP=send") {
		t.Fatalf("a replica without a key does not name the steps:\n%s", nodes[0].Log())
	}
	for _, n := range nodes {
		launch(n, old.binary)
	}
	hitEach()
	for _, step := range []string{"send", "accept", ""} {
		for _, n := range nodes {
			f.Stop(f.Patience, n)
			launch(n, present, "SUBAK_GOSSIP_KEYS="+f.Key, "SUBAK_INSECURE_GOSSIP="+step)
			hitEach()
		}
	}
	for range limit {
		hitEach()
	}
	if passed != users*limit {
		t.Errorf("%d hits have passed, want %d", passed, users*limit)
	}
}
