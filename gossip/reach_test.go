package gossip

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

// reached starts a cluster of four and runs the network test on n03. If firewalled is set, n03
// receives no datagrams and accepts no streams.
func reached(t *testing.T, firewalled bool) (c *cluster, r Reach) {
	c = newCluster(t, 11)
	c.net.SetLinks(func(_, to string) memnet.Link {
		blocked := firewalled && to == addrOf(3)
		return memnet.Link{Delay: defaultDelay, NoDatagrams: blocked, NoDials: blocked}
	})
	c.startAll(4)
	time.Sleep(4 * time.Second)
	r, err := c.nodes[3].Reach(t.Context())
	if err != nil || r.Advertised != addrOf(3) || len(r.Seeds) != 3 {
		t.Fatalf("got %+v, %v", r, err)
	}
	return c, r
}

func TestPeersConfirmAReachableNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := reached(t, false)
		defer c.stop()
		for _, s := range r.Seeds {
			if s.Resolve+s.UDP+s.TCP != "" || s.RTT != 40*time.Millisecond || s.Self || len(s.Addrs) != 1 {
				t.Errorf("seed %+v, want both ways and 40 ms", s)
			}
		}
		for _, p := range r.Peers {
			if !p.UDP || !p.TCP || p.Error != "" || p.Addr == "" {
				t.Errorf("peer %+v, want both ways", p)
			}
		}
		if len(r.Peers) != maxReachPeers {
			t.Errorf("%d peers asked, want %d", len(r.Peers), maxReachPeers)
		}
	})
}

func TestANodeThatNobodyReachesIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := reached(t, true)
		defer c.stop()
		for _, s := range r.Seeds {
			if s.TCP != "" || s.UDP == "" {
				t.Errorf("seed %+v, want streams only: they go out, and answers to pings do not come in", s)
			}
		}
		if len(r.Peers) == 0 {
			t.Fatal("nobody was asked")
		}
		for _, p := range r.Peers {
			if p.UDP || p.TCP {
				t.Errorf("peer %+v, want no way", p)
			}
		}
	})
}

func TestAFirewallThatLetsDatagramsInOnlyIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 12)
		c.net.SetLinks(func(_, to string) memnet.Link { return memnet.Link{Delay: defaultDelay, NoDials: to == addrOf(3)} })
		defer c.stop()
		for i := range 4 {
			c.start(i, func(cfg *Config) { cfg.Profile = Local }) // connection attempts time out after a second
		}
		time.Sleep(4 * time.Second)
		r, err := c.nodes[3].Reach(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range r.Peers {
			if !p.UDP || p.TCP || !strings.Contains(p.Error, "timeout") {
				t.Errorf("peer %+v, want datagrams, and why not streams", p)
			}
		}
	})
}

func TestASeedThatIsNotThereOrHasAnotherKeyIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 13)
		defer c.stop()
		c.start(0, nil)
		c.start(1, func(cfg *Config) { cfg.Keys = [][]byte{[]byte(strings.Repeat("k", 32))} })
		c.start(3, func(cfg *Config) { cfg.Seeds = append(cfg.Seeds, addrOf(3)) })
		time.Sleep(2 * time.Second)
		r, err := c.nodes[3].Reach(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		well, keyed, absent, self := r.Seeds[0], r.Seeds[1], r.Seeds[2], r.Seeds[3]
		if well.UDP+well.TCP != "" || !self.Self {
			t.Errorf("got %+v and %+v, want a seed that answers and this node", well, self)
		}
		for _, s := range []SeedReach{keyed, absent} {
			if s.UDP == "" || s.TCP == "" || s.Hint == "" {
				t.Errorf("got %+v, want no way, and a hint", s)
			}
		}
	})
}

func TestReachRunsOneAtATimeAndEndsWithTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 14)
		c.start(0, nil)
		done := make(chan error)
		go func() { _, err := c.nodes[0].Reach(t.Context()); done <- err }()
		time.Sleep(time.Second)
		if _, err := c.nodes[0].Reach(t.Context()); !errors.Is(err, ErrBusy) {
			t.Errorf("a second request: %v, want ErrBusy", err)
		}
		start := time.Now()
		n := c.nodes[0]
		c.stop()
		if err := <-done; err == nil || time.Since(start) > 6*time.Minute {
			t.Errorf("got %v", err)
		}
		if _, err := n.Reach(t.Context()); err == nil {
			t.Error("a closed node reaches")
		}
	})
}

// Without seeds and peers Reach waits for nothing, so it must itself notice that the node is closed.
func TestReachOfAClosedNodeFailsWithoutSeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 14)
		n := c.start(0, func(cfg *Config) { cfg.Seeds = nil })
		synctest.Wait() // until Run has started
		c.stop()
		if r, err := n.Reach(t.Context()); err == nil {
			t.Errorf("got %+v, want an error", r)
		}
	})
}

// In the network test, a node connects back to a peer on request. That must not make the node
// usable as a port scanner: it connects only to a member of the cluster, at that member's announced
// address, and at a limited rate.
func TestCallsBackGoToAnnouncedAddressesAndAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 15)
		defer c.stop()
		c.startAll(3)
		time.Sleep(4 * time.Second)
		g := c.nodes[0].Gossip
		dropped := func(reason string) float64 { return counter(g.metrics.dropped.WithLabelValues(reason)) }
		ask := func(from string, nonce uint64) {
			f := frame{kind: kindReach, fingerprint: 42, from: from, packet: reachMessage{op: reachRequest, nonce: nonce}.encode()}
			delegate{g}.NotifyMsg(f.encode())
		}
		ask("stranger", 1)
		if got := dropped(reasonUnknownPeer); got != 1 {
			t.Errorf("a stranger's request: %v dropped, want 1", got)
		}
		for nonce := range uint64(100) {
			ask("n01", 2+nonce)
			ask("n01", 2+nonce) // the request arrives over both UDP and TCP
			time.Sleep(10 * time.Millisecond)
		}
		// The rate limiter allows a burst of 4 requests, and 4 more during the second that sending
		// them took. Each request is sent twice, and the duplicate of a served request is not
		// dropped as busy.
		if got, maximum := 200-dropped(reasonBusy), 2.0*(maxDialBacks+4); got > maximum || got < maxDialBacks {
			t.Errorf("%v of 200 requests were served, want at most %v", got, maximum)
		}
		time.Sleep(time.Second)
		before := dropped(reasonBusy) + dropped(reasonUnknownPeer)
		ask("n02", 1000)
		if dropped(reasonBusy)+dropped(reasonUnknownPeer) != before {
			t.Error("after the flood nobody is answered")
		}
		for _, b := range [][]byte{nil, make([]byte, 8), make([]byte, 9), fmt.Appendf(nil, "\x05%300d", 0)} {
			if _, ok := parseReach(b); ok {
				t.Errorf("%q is taken", b)
			}
		}
	})
}
