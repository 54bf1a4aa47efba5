//go:build recovery

package recovery

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// gossipProxy listens at a node's advertised gossip address and forwards traffic to the node,
// except for datagrams from blocked peers. All TCP streams pass, because their source address does
// not identify the peer.
type gossipProxy struct {
	address string
	blocked sync.Map // keyed by the sender's gossip address
}

func newGossipProxy(t *testing.T, f *fleet.Fleet, n *fleet.Node) *gossipProxy {
	p := &gossipProxy{address: f.FreeAddress()}
	streams, err := net.Listen("tcp", p.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { streams.Close() })
	datagrams, err := net.ListenPacket("udp", p.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { datagrams.Close() })
	go func() {
		node, buffer := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(n.Gossip)), make([]byte, 1<<16)
		for size, from, err := datagrams.ReadFrom(buffer); err == nil; size, from, err = datagrams.ReadFrom(buffer) {
			if _, blocked := p.blocked.Load(from.String()); !blocked {
				datagrams.WriteTo(buffer[:size], node)
			}
		}
	}()
	go func() {
		for outside, err := streams.Accept(); err == nil; outside, err = streams.Accept() {
			go func() {
				defer outside.Close()
				if inside, err := net.Dial("tcp", n.Gossip); err == nil {
					go func() { io.Copy(inside, outside); inside.Close() }()
					io.Copy(outside, inside)
				}
			}()
		}
	}()
	return p
}

func TestKeyLimitsHoldWhenTwoNodesReachEachOtherOnlyThroughAThird(t *testing.T) {
	t.Parallel()
	for _, oneWay := range []bool{false, true} {
		t.Run(map[bool]string{false: "both ways", true: "one way"}[oneWay], func(t *testing.T) {
			t.Parallel()
			cutLinkScenario(t, oneWay)
		})
	}
}

func cutLinkScenario(t *testing.T, oneWay bool) {
	f := fleet.New(t, `
nodes: [{name: a}, {name: b}, {name: c}]
node: {key_wait: 1s}
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}}]
key_limits:
  - {name: plain, per: {header: X-Plain}, limit: 4/hour}
  - {name: strict, per: {header: X-Strict}, limit: 4/hour, strict: true}
`)
	a, b, c := f.Node("a"), f.Node("b"), f.Node("c")
	proxies := map[*fleet.Node]*gossipProxy{}
	for _, n := range []*fleet.Node{a, b, c} {
		proxies[n] = newGossipProxy(t, f, n)
		n.Start(fleet.Options{Flags: []string{"--bootstrap", "--gossip-advertise", proxies[n].address}})
	}
	counting := &keyFleet{Fleet: f, t: t}
	counting.awaitCounting(a, b, c)

	proxies[b].blocked.Store(a.Gossip, true)
	if !oneWay {
		proxies[a].blocked.Store(b.Gossip, true)
	}
	awaitSuspicion(f, a, proxies[b])
	const keys, limit = 40, 4
	for header, slack := range map[string]int{"X-Plain": keys * limit / 10, "X-Strict": 0} {
		admitted := 0
		for i := range 2 * keys * limit { // each key requests its entire limit from both nodes
			unused := []string{fmt.Sprint(header, i)} // the other limit sees a new key each time
			h := http.Header{"X-Plain": unused, "X-Strict": unused}
			h.Set(header, fmt.Sprint("key", i%keys))
			if []*fleet.Node{a, b}[i/keys%2].Check(h) == http.StatusOK {
				admitted++
			}
		}
		// A pause on a busy machine may let a few extra requests through. If the two nodes counted
		// separately, about a third more would be admitted, which is well above that tolerance.
		t.Logf("%s: %d admitted", header, admitted)
		if admitted > keys*limit+slack || admitted < keys*limit*9/10 {
			t.Errorf("%s: %d requests were admitted, want %d", header, admitted, keys*limit)
		}
	}
	if forwarded, _ := c.Metric(`budget_gossip_relayed_key_packets_total{role="relay"}`); forwarded == 0 {
		t.Error("c has not counted a relayed packet")
	}

	proxies[a].blocked.Clear()
	proxies[b].blocked.Clear()
	for _, n := range []*fleet.Node{a, b} {
		f.Await(n.Name+" uses the direct path again", func() bool {
			relayed, _ := n.Metric("budget_gossip_peers_relayed")
			return relayed == 0
		})
	}
}

// launchProxiedReplica starts subak ratelimit with its HTTP port at n.Listener, and a limit of 4
// requests a year for each user.
func launchProxiedReplica(t *testing.T, f *fleet.Fleet, n *fleet.Node, advertise string, peers []string) {
	root := t.TempDir()
	rules := filepath.Join(root, "ratelimit", "config")
	if err := cmp.Or(os.MkdirAll(rules, 0o700), os.WriteFile(filepath.Join(rules, "edge.yaml"),
		[]byte("domain: edge\ndescriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: 4}}]\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	port := func(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }
	n.Launch(fleet.Options{Args: []string{"ratelimit"}, Env: []string{
		"RUNTIME_ROOT=" + root, "RUNTIME_SUBDIRECTORY=ratelimit", "USE_STATSD=false",
		"HOST=127.0.0.1", "PORT=" + port(n.Listener), "GRPC_HOST=127.0.0.1", "GRPC_PORT=" + port(f.FreeAddress()), "DEBUG_HOST=127.0.0.1", "DEBUG_PORT=" + port(f.FreeAddress()),
		"SUBAK_NODE_KEY_WAIT=1s", "SUBAK_ADMIN_LISTEN=" + n.AdminAddress, "SUBAK_PEERS=" + strings.Join(peers, ","),
		"SUBAK_GOSSIP_KEYS=" + f.Key, "SUBAK_GOSSIP_LISTEN=" + n.Gossip, "SUBAK_GOSSIP_ADVERTISE=" + advertise,
	}})
}

// Replicas of subak ratelimit share counts only with peers that gossip considers alive. So gossip
// must not declare a peer dead while it is still reachable through a third replica.
func TestRateLimitReplicasCountTogetherThroughAThird(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "")
	nodes := []*fleet.Node{f.Node("a"), f.Node("b"), f.Node("c")}
	var proxies []*gossipProxy
	var peers []string
	for _, n := range nodes {
		p := newGossipProxy(t, f, n)
		proxies, peers = append(proxies, p), append(peers, p.address)
	}
	for i, n := range nodes {
		launchProxiedReplica(t, f, n, peers[i], peers)
	}
	f.AwaitCounting(nodes...)
	proxies[0].blocked.Store(nodes[1].Gossip, true)
	proxies[1].blocked.Store(nodes[0].Gossip, true)
	awaitSuspicion(f, nodes[0], proxies[1])
	awaitSuspicion(f, nodes[1], proxies[0])

	const keys, limit = 40, 4
	admitted, client := 0, &http.Client{Timeout: f.Patience}
	for i := range 2 * keys * limit {
		body := fmt.Sprintf(`{"domain": "edge", "descriptors": [{"entries": [{"key": "user", "value": "u%d"}]}]}`, i%keys)
		response, err := client.Post("http://"+nodes[i/keys%2].Listener+"/json", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode == http.StatusOK {
			admitted++
		}
	}
	t.Logf("%d admitted", admitted)
	if admitted > keys*limit*11/10 || admitted < keys*limit*9/10 {
		t.Errorf("%d requests were admitted, want %d", admitted, keys*limit)
	}
	f.Await("a has the most refused keys of all replicas", func() bool {
		top, err := nodes[0].Admin.RefusedKeys(t.Context(), "", 1)
		return err == nil && top.Nodes == len(nodes)
	})
}

// awaitSuspicion waits until node n's failure detector suspects the other node. By then, key
// ownership would already have moved unless traffic is relayed through a third node.
func awaitSuspicion(f *fleet.Fleet, n *fleet.Node, other *gossipProxy) {
	f.Await(n.Name+" suspects "+other.address, func() bool {
		return slices.ContainsFunc(n.Status().Members, func(m api.Member) bool { return m.Address == other.address && m.Gossip == "suspect" })
	})
}
