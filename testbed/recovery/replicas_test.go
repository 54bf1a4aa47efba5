//go:build recovery

package recovery

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestReplicasOfRateLimitKeepCountsAndBlocksOverARestartOfAllAndAsNodesWithABudget(t *testing.T) {
	t.Parallel()
	const users, limit = 20, 10
	f, root, volume := fleet.New(t, ""), t.TempDir(), t.TempDir()
	limits := filepath.Join(root, "config")
	tree := fmt.Sprintf("domain: shop\ndescriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: %d}}]\n", limit)
	if os.Mkdir(limits, 0o700) != nil || os.WriteFile(filepath.Join(limits, "shop.yaml"), []byte(tree), 0o600) != nil {
		t.Fatal("cannot write the limits")
	}
	port := func(address string) string { _, p, _ := net.SplitHostPort(address); return p }
	// Each name has its own addresses. All replicas share one volume.
	startReplicas := func(names ...string) (nodes []*fleet.Node) {
		var peers []string
		for _, name := range names {
			nodes, peers = append(nodes, f.Node(name)), append(peers, f.Node(name).Gossip)
		}
		for _, n := range nodes {
			n.Launch(fleet.Options{Args: []string{"ratelimit"}, Env: []string{
				"RUNTIME_ROOT=" + root, "USE_STATSD=false", "HOST=127.0.0.1", "GRPC_HOST=127.0.0.1", "DEBUG_HOST=127.0.0.1",
				"PORT=" + port(n.Listener), "GRPC_PORT=" + port(f.FreeAddress()), "DEBUG_PORT=" + port(f.FreeAddress()),
				"SUBAK_GOSSIP_LISTEN=" + n.Gossip, "SUBAK_ADMIN_LISTEN=" + n.AdminAddress, "SUBAK_PEERS=" + strings.Join(peers, ","),
				"SUBAK_GOSSIP_KEYS=" + f.Key, "SUBAK_NODE_KEY_WAIT=1s", "SUBAK_CLUSTER_DATA_DIR=" + volume,
			}})
		}
		return nodes
	}
	passes := func(n *fleet.Node, user string) bool {
		return send(http.MethodPost, "http://"+n.Listener+"/json", `{"domain": "shop", "descriptors": [{"entries": [{"key": "user", "value": "`+user+`"}]}]}`) == http.StatusOK
	}
	expect := func(when string, nodes []*fleet.Node, hits, want int) {
		t.Helper()
		f.AwaitCounting(nodes...)
		got := 0
		for i := range users * hits {
			if passes(nodes[i%len(nodes)], fmt.Sprint("user", i%users)) {
				got++
			}
		}
		if got != users*want {
			t.Errorf("%s: %d hits pass, want %d", when, got, users*want)
		}
	}

	replicas := startReplicas("r1", "r2", "r3")
	expect("at first", replicas, 4, 4)
	if _, err := replicas[0].Admin.ChangeKey(t.Context(), api.KeyBlock, api.KeyRequest{Name: "shop.user", Key: "thief"}); err != nil {
		t.Error(err)
	}
	f.Stop(f.Patience, replicas...)
	replicas = startReplicas("r4", "r5", "r6")
	expect("under other addresses", replicas, 2, 2)
	f.Stop(f.Patience, replicas...)

	var nodes []*fleet.Node
	for i, dir := range []string{".", "replicas/1", "replicas/2"} {
		n := f.Node(fmt.Sprint("n", i))
		n.DataDir, nodes = filepath.Join(volume, dir), append(nodes, n)
	}
	for _, n := range nodes {
		f.Config = "nodes: auto" + regroup + originOf(60) + fmt.Sprintf("\nnode: {key_wait: 1s}\nenvoy: [{name: gateways, listen: %q, ratelimit: {dir: %q, http: $LISTENER}}]\n", f.FreeAddress(), limits)
		n.Launch(fleet.Options{Disk: true, Seeds: nodes, Flags: asFounder("n0")})
	}
	expect("as nodes with a budget", nodes, limit, limit-4-2)
	if passes(nodes[0], "thief") {
		t.Error("the block is gone")
	}
}
