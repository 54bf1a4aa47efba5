package gossip

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/internal/base/memnet"
)

// inClusterOf runs a test in virtual time, once all nodes see each other.
func inClusterOf(t *testing.T, size int, test func(t *testing.T, c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.stop()
		c.startAll(size)
		c.within(time.Minute, "all are live", c.see(size-1))
		test(t, c)
	})
}

// dropDialsTo makes TCP connections to the given nodes time out. Datagrams pass, so the nodes stay members.
func (c *cluster) dropDialsTo(nodes ...int) {
	dropped := map[string]bool{}
	for _, i := range nodes {
		dropped[addrOf(i)] = true
	}
	c.net.SetLinks(func(_, to string) memnet.Link { return memnet.Link{Delay: defaultDelay, NoDials: dropped[to]} })
}

// publishLong publishes rows that go over TCP, at the default tick.
func (n *node) publishLong(count int) {
	long := rowOfSize("long", 2*MaxPacket)
	for range count {
		n.PublishEach(true, func(string, bool) []byte { return long })
		time.Sleep(200 * time.Millisecond)
	}
}

func TestBlockedSendsToSomePeersCostTheOthersNoRow(t *testing.T) {
	inClusterOf(t, 4, func(t *testing.T, c *cluster) {
		const rows = 100
		c.dropDialsTo(1, 2)
		c.nodes[0].publishLong(rows)
		if got := c.nodes[3].count("long", Direct); got != rows {
			t.Errorf("the healthy peer has received %d of %d rows", got, rows)
		}
		for range maxReliable {
			c.nodes[0].SendReliable(nameOf(1), nil)
		}
		if counter(c.nodes[0].metrics.sendFailed.WithLabelValues(reasonBusy)) == 0 {
			t.Error("the blocked sends have no bound")
		}
		c.dropDialsTo()
		time.Sleep(time.Second)
		before := c.nodes[1].count("long", Direct)
		c.nodes[0].publishLong(rows)
		if got := c.nodes[1].count("long", Direct) - before; got != rows {
			t.Errorf("after its recovery, a peer has received %d of %d rows", got, rows)
		}
	})
}

func TestEachOfAHundredPeersGetsALongRow(t *testing.T) {
	inClusterOf(t, 1, func(t *testing.T, c *cluster) {
		const peers = 100
		n := c.nodes[0]
		for i := range peers {
			peer := c.net.Attach(addrOf(10 + i))
			go func() {
				select {
				case <-peer.StreamCh():
				case <-t.Context().Done():
				}
			}()
			n.peers.joined(memberAt(10+i), n.Fingerprint(), time.Now())
		}
		n.publishLong(1)
		if busy := counter(n.metrics.sendFailed.WithLabelValues(reasonBusy)); busy != 0 {
			t.Errorf("%v of %d peers were not sent the row", busy, peers)
		}
	})
}

func memberAt(i int) *memberlist.Node {
	at := netip.MustParseAddrPort(addrOf(i))
	return &memberlist.Node{Name: nameOf(i), Addr: at.Addr().AsSlice(), Port: at.Port(), Meta: encodeMeta(42)}
}

func TestABlockedReconnectionHardlyDelaysThatOfAnotherPeer(t *testing.T) {
	inClusterOf(t, 3, func(t *testing.T, c *cluster) {
		n := c.nodes[0]
		n.SetSeeds(nil) // so that only reconnections are counted
		time.Sleep(time.Minute)
		c.dropDialsTo(1)
		contacts := n.metrics.rejoins.WithLabelValues(resultOK)
		before := counter(contacts)
		for range 10 {
			n.requestReconnect(nameOf(1))
		}
		n.requestReconnect(nameOf(2))
		c.within(3*time.Second, "the healthy peer is contacted", func() bool { return counter(contacts) > before })
	})
}

func TestStreamsToAStalledPeerDoNotUseUpARelay(t *testing.T) {
	inClusterOf(t, 4, func(t *testing.T, c *cluster) {
		caller, relay, stalled, healthy := c.nodes[0], nameOf(1), nameOf(2), nameOf(3)
		c.nodes[2].OnStream(func(_ string, s io.ReadWriteCloser) { io.Copy(io.Discard, s) })
		answerWithName(c.nodes[3].Gossip, 1)
		for _, name := range []string{stalled, healthy} {
			to, _ := caller.peers.find(name)
			to.route.relay.Store(&relay)
		}
		opened := 0
		for range 100 {
			if s, err := caller.OpenStream(t.Context(), stalled); err == nil {
				defer s.Close()
				opened++
			}
		}
		if opened != maxRelayedStreams {
			t.Errorf("%d streams to one peer are relayed, want %d", opened, maxRelayedStreams)
		}
		s, err := caller.OpenStream(t.Context(), healthy)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := string(exchangeOn(s, []byte("!"))), nameOf(0)+"!"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestBlockedDialBacksToOnePeerLeaveTheNetworkTestOfAnother(t *testing.T) {
	inClusterOf(t, 3, func(t *testing.T, c *cluster) {
		n := c.nodes[0]
		c.dropDialsTo(1)
		for nonce := range uint64(2 * maxDialBacks) {
			n.dialBack(nameOf(1), 1+nonce)
			time.Sleep(time.Second)
		}
		busy := n.metrics.dropped.WithLabelValues(reasonBusy)
		before := counter(busy)
		n.dialBack(nameOf(2), 100)
		if counter(busy) != before {
			t.Error("the request of the healthy peer was dropped")
		}
	})
}

// connFrom is a connection with a given remote address.
type connFrom struct {
	net.Conn
	remote net.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return c.remote }

func TestStalledConnectionsOfOneHostMakeRoomForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTransport(memnet.New(1).Attach(addrOf(0)), netip.AddrPort{}, newMetrics(), nil)
		defer tr.Shutdown()
		var dialed []net.Conn
		accept := func(host byte) error {
			near, far := net.Pipe()
			dialed = append(dialed, near)
			_, err := tr.track(connFrom{far, &net.TCPAddr{IP: net.IPv4(10, 0, 0, host), Port: len(dialed)}}, true)
			return err
		}
		const healthy, stalled = 1, 2
		accept(healthy)
		for range maxInbound - 1 {
			accept(stalled)
		}
		if err := accept(healthy); err != nil {
			t.Errorf("the healthy host is refused: %v", err)
		}
		if accept(stalled) == nil {
			t.Error("the host with the most connections gets one more")
		}
		for i, c := range dialed[:maxInbound+1] {
			c.SetReadDeadline(time.Now().Add(time.Second))
			_, err := c.Read(make([]byte, 1))
			if open, want := errors.Is(err, os.ErrDeadlineExceeded), i != 1; open != want {
				t.Errorf("connection %d is open: %v; want only the oldest of the stalled host closed", i, open)
			}
		}
	})
}
