package gossip

import (
	"crypto/rand"
	"net"
	"net/netip"
	"testing"
	"time"
)

// recorder collects the express packets that a node receives, and has a socket for replaying
// recorded datagrams to that node.
type recorder struct {
	t    *testing.T
	got  chan string
	conn net.Conn
}

func recordAt(t *testing.T, g *Gossip) *recorder {
	conn, err := net.Dial("udp", g.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	r := &recorder{t, make(chan string, 100), conn}
	g.OnExpress(func(_ string, packet []byte) { r.got <- string(packet) })
	return r
}

func (r *recorder) send(datagrams ...[]byte) {
	for _, b := range datagrams {
		if _, err := r.conn.Write(b); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *recorder) expect(want ...string) {
	r.t.Helper()
	for _, w := range want {
		select {
		case got := <-r.got:
			if got != w {
				r.t.Fatalf("got the packet %q, want %q", got, w)
			}
		case <-time.After(time.Minute):
			r.t.Fatalf("the packet %q has not arrived", w)
		}
	}
}

func lockedSeal(g *Gossip, text string) []byte {
	g.express.sendMu.Lock()
	defer g.express.sendMu.Unlock()
	return sealedBy(g, text)
}

func TestARecordedExpressPacketIsNotDeliveredAgain(t *testing.T) {
	a, b := expressPair(t)
	r := recordAt(t, b)
	first := lockedSeal(a, "first")
	r.send(first)
	r.expect("first")
	overtaken, second := lockedSeal(a, "overtaken"), lockedSeal(a, "second")
	r.send(first, second, second, overtaken, overtaken, lockedSeal(a, "last"))
	r.expect("second", "overtaken", "last")
}

func TestExpressPacketsOfAnEarlierProcessOrOfAStrangerAreNotDelivered(t *testing.T) {
	a, b := expressPair(t)
	r := recordAt(t, b)
	earlier, stranger := expressNode(t, "a", "k", 1), expressNode(t, "stranger", "k", 1)
	r.send(sealedBy(earlier, "old secret"), sealedBy(stranger, "foreign secret"), lockedSeal(a, "first"))
	// By now the sender's current process has also responded to the challenge that the earlier
	// process's packet caused.
	r.expect("first")
	r.send(sealedBy(earlier, "old override"), lockedSeal(a, "last"))
	r.expect("last")
}

func TestANewSaltOfAProvenSessionNeedsNoProof(t *testing.T) {
	a, b := expressPair(t)
	r := recordAt(t, b)
	r.send(lockedSeal(a, "first"))
	r.expect("first")
	a.express.sockets.Store(nil) // a can no longer respond to a challenge
	a.express.sendMu.Lock()
	a.express.number = packetsPerSalt
	a.express.sendMu.Unlock()
	r.send(lockedSeal(a, "next"))
	r.expect("next")
}

func TestUnknownSaltsCostTheSocketNoKeyAndDoNotCrowdOutAPeer(t *testing.T) {
	a, b := expressNode(t, "a", "k", 1), expressNode(t, "b", "nk", 1) // b does not run, so nothing empties its queues
	b.OnExpress(func(string, []byte) {})
	b.peers.joined(copyNode(a.ml.Load().LocalNode()), 1, time.Now())
	noise := sealedBy(a, "noise")
	flood := func() {
		_, _ = rand.Read(noise[1 : 1+saltBytes])
		b.express.receive(noise, netip.MustParseAddrPort("192.0.2.1:1"))
	}
	for range maxUnopened {
		flood()
	}
	if n := testing.AllocsPerRun(100, flood); n > 1 { // deriving a key would take over ten allocations
		t.Errorf("a datagram with an unknown salt takes %v allocations", n)
	}
	b.express.receive(sealedBy(a, "hello"), netip.MustParseAddrPort(a.Addr()))
	if e := &b.express; len(e.fromOthers) != maxUnopened || len(e.fromPeers) != 1 {
		t.Errorf("%d datagrams of strangers and %d of peers wait", len(e.fromOthers), len(e.fromPeers))
	}
}

func TestAWindowTakesEachRecentNumberOnce(t *testing.T) {
	var w window
	for _, c := range []struct {
		n    uint64
		want bool
	}{
		{5, true}, {5, false}, {3, true}, {3, false}, {windowSize + 3, true}, {3, false}, {4, true}, {5, false},
		{windowSize + 5, true}, {windowSize + 4, true}, {1 << 32, true}, {windowSize + 6, false}, {1<<32 - windowSize + 4, true},
	} {
		if got := w.add(c.n); got != c.want {
			t.Errorf("add(%d) = %t", c.n, got)
		}
	}
}
