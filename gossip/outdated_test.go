package gossip

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/protocol"
)

// metaWith returns metadata with the fingerprint 42 and these bytes after it.
func metaWith(rest ...byte) []byte { return append(encodeMeta(42)[:metaBytes], rest...) }

func TestThisNodesMetadataIsThatOfTheLastReleaseWithANumberAppended(t *testing.T) {
	g := offlineGossip(t)
	g.keys.announced.Store(&keyMeta{stamp: keyID{1, 2, 3}, keys: []keyID{{4, 5, 6}}})
	meta := delegate{g}.NodeMeta(512)
	if want := metaWith(127, 1, 2, 3, 1, 4, 5, 6, protocol.Number); !slices.Equal(meta, want) || parseProtocol(meta) != protocol.Number {
		t.Errorf("got %v with the number %d, want %v", meta, parseProtocol(meta), want)
	}
}

func TestRuleRefuseOutdated_APeerWithoutANumberIsRefusedOnceItShowsThatItIsOutdated(t *testing.T) {
	for name, x := range map[string]struct {
		meta               []byte
		atOnce, onEvidence bool
	}{
		"v0.1.0 and v0.2.0":      {metaWith(), true, true},
		"v0.3.0":                 {metaWith(7, 0, 0, 0, 1, 4, 5, 6), true, true},
		"v0.4.0 to v0.7.0":       {metaWith(63, 0, 0, 0, 1, 4, 5, 6), true, true},
		"v0.8.0 to v0.10.0":      {metaWith(127, 0, 0, 0, 1, 4, 5, 6), false, true},
		"the same, unencrypted":  {metaWith(127, 0, 0, 0, 0), false, true},
		"a number":               {metaWith(127, 0, 0, 0, 1, 4, 5, 6, 1), false, false},
		"a number without flags": {metaWith(0, 0, 0, 0, 0, 2, 9), false, false},
	} {
		g, n := offlineGossip(t), alive("peer", 42)
		n.Meta = x.meta
		check := func(when string, want bool) {
			if got := g.Members()[0].Refused == RefusedOutdated; got != want || g.HasOutdated() != want {
				t.Errorf(`checker "peers" objects at a peak of 0 ppm: %s, %s: refused %v, want %v`, name, when, got, want)
			}
		}
		delegate{g}.NotifyJoin(n)
		check("at once", x.atOnce)
		g.RefuseOutdated("peer")
		delegate{g}.NotifyUpdate(n)
		check("after a packet has shown it", x.onEvidence)
	}
}

// withoutNumber makes node n see a peer with the metadata of the last release.
func withoutNumber(n *node, name string) {
	known := copyNode(n.peers.greetable(name))
	known.Meta = known.Meta[:len(known.Meta)-1]
	delegate{n.Gossip}.NotifyUpdate(known)
}

func TestOnlyGreetingsPassBetweenANodeAndAnOutdatedPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, b := streamPair(t)
		defer c.stop()
		answerWithName(a.Gossip, 1)
		withoutNumber(a, nameOf(1))
		a.RefuseOutdated(nameOf(1))
		a.RefuseOutdated(nameOf(1))
		for i, n := range []*node{a, b} {
			n.Publish(row("row"+nameOf(i), 1, 1), true)
			n.Greet(nameOf(1-i), row("greeting", 1, 1))
		}
		time.Sleep(time.Second)
		for i, n := range []*node{a, b} {
			if rows, greetings := n.count("row"+nameOf(1-i), Direct), n.count("greeting", Greeting); rows != 0 || greetings != 1 {
				t.Errorf("%s has received %d rows and %d greetings", nameOf(i), rows, greetings)
			}
		}
		if _, err := a.OpenStream(t.Context(), nameOf(1)); err == nil || a.SendExpress(nameOf(1), nil) {
			t.Error("the peer is sent a stream or an express packet")
		}
		if s, err := b.OpenStream(t.Context(), nameOf(0)); err == nil && len(exchangeOn(s, []byte{1})) > 0 {
			t.Error("the peer's stream is served")
		}
		if got := a.logs.count(protocol.OutdatedAdvice + `" subsystem=gossip peer=` + nameOf(1)); got != 1 {
			t.Errorf("the refusal is logged %d times, want once", got)
		}
	})
}

// The last release has the same metadata as the two before it, and a quick restart causes no event of memberlist.
func TestTheRefusalEndsWithTheProcessThatWasOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, b := streamPair(t)
		defer c.stop()
		refusedAfterPacket := func() bool {
			b.SendExpress(nameOf(0), []byte("hello"))
			time.Sleep(100 * time.Millisecond)
			return a.HasOutdated()
		}
		refusedAfterPacket()
		withoutNumber(a, nameOf(1))
		a.RefuseOutdated(nameOf(1))
		if !refusedAfterPacket() {
			t.Error("the same process is accepted again")
		}
		b.express.salt[0]++ // begins another session
		b.express.sealer = sealKey{}
		if refusedAfterPacket() {
			t.Error("another process is refused")
		}

		a.RefuseOutdated(nameOf(1))
		starting := copyNode(a.peers.greetable(nameOf(1)))
		copy(starting.Meta, encodeMeta(0))
		delegate{a.Gossip}.NotifyUpdate(starting)
		if a.HasOutdated() {
			t.Error("another process without a fingerprint is refused")
		}
	})
}
