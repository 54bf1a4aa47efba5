//go:build recovery

package recovery

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// gossipProxy is the address that a node advertises. It passes everything on to the node, but for the
// datagrams of the peers that are cut off. A stream does not show which node has opened it, so all pass.
type gossipProxy struct {
	address string
	blocked sync.Map // by the gossip address of the sender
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
listeners: [{name: door, listen: "$DOOR", check: {enabled: true, path: /check}}]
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

	if proxies[b].blocked.Store(a.Gossip, true); !oneWay {
		proxies[a].blocked.Store(b.Gossip, true)
	}
	// Without a relay, the two have taken each other's keys over long before a ping shows the cut.
	f.Await("a suspects b", func() bool {
		for line := range strings.Lines(a.MustRun("members")) {
			if strings.HasPrefix(line, "b ") && strings.Contains(line, "suspect") {
				return true
			}
		}
		return false
	})
	const keys, limit = 40, 4
	for header, slack := range map[string]int{"X-Plain": keys * limit / 10, "X-Strict": 0} {
		admitted := 0
		for i := range 2 * keys * limit { // each key asks both nodes for its whole limit
			unused := []string{fmt.Sprint(header, i)} // the other limit sees a new key each time
			h := http.Header{"X-Plain": unused, "X-Strict": unused}
			if h.Set(header, fmt.Sprint("key", i%keys)); []*fleet.Node{a, b}[i/keys%2].Check(h) == http.StatusOK {
				admitted++
			}
		}
		// A busy machine may pause a node, which costs a few requests. Counting twice would add about a third.
		if t.Logf("%s: %d admitted", header, admitted); admitted > keys*limit+slack || admitted < keys*limit*9/10 {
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
