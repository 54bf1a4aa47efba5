package gossip

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// expressNode listens on loopback, and contacts nobody unless it has seeds and runs.
func expressNode(t testing.TB, name, keys string, fingerprint uint64, seeds ...string) *Gossip {
	t.Helper()
	g, err := New(Config{Cluster: "c", Name: name, Listen: "127.0.0.1:0", Keys: keysOf(keys), Fingerprint: fingerprint, Key: rowKey, Seeds: seeds, Profile: Local}, discard(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}

func sealedBy(g *Gossip, text string) []byte {
	return slices.Clone(g.express.sealLocked(expressData, []byte(text)))
}

// openedBy decrypts a datagram, without the replay checks.
func openedBy(g *Gossip, b []byte) (from string, packet []byte, reason string) {
	e := &g.express
	if len(b) < expressHeader {
		return "", nil, reasonMalformed
	}
	if e.openers[salt(b[1:])] == nil && !e.derive(b) {
		return "", nil, reasonKey
	}
	s, packet, reason := e.openLocked(b)
	if reason != "" {
		return "", nil, reason
	}
	return s.name, packet, ""
}

func TestAnExpressPacketOpensOnlyWithAKeyInForceAndInItsLineage(t *testing.T) {
	for _, c := range []struct {
		name, sender, receiver string
		from, to               uint64
		want                   string
	}{
		{"the same key", "k", "k", 1, 1, ""},
		{"no keys", "", "", 1, 1, ""},
		{"the receiver's second key", "k", "nk", 1, 1, ""},
		{"another key", "k", "n", 1, 1, reasonKey},
		{"a sender without a key", "", "k", 1, 1, reasonKey},
		{"another lineage", "k", "k", 1, 2, reasonFingerprint},
		{"a receiver without a lineage", "k", "k", 1, 0, reasonProvisional},
	} {
		sealed := sealedBy(expressNode(t, "sender", c.sender, c.from), "hello")
		from, packet, reason := openedBy(expressNode(t, "b", c.receiver, c.to), sealed)
		if reason != c.want || reason == "" && (from != "sender" || string(packet) != "hello") {
			t.Errorf("%s: got %q from %q, dropped for %q, want %q", c.name, packet, from, reason, c.want)
		}
		if c.sender != "" && (bytes.Contains(sealed, []byte("hello")) || bytes.Contains(sealed, []byte("sender"))) {
			t.Errorf("%s: the datagram can be read", c.name)
		}
	}
}

func TestExpressPacketsFollowARotationAndRefuseEveryChangedByte(t *testing.T) {
	a, b := expressNode(t, "a", "o", 1), expressNode(t, "b", "no", 1)
	opens := func(sealed []byte) bool { _, _, reason := openedBy(b, sealed); return reason == "" }
	old := sealedBy(a, "hello")
	if !opens(old) || bytes.Equal(old[expressHeader:], sealedBy(a, "hello")[expressHeader:]) {
		t.Fatal("a packet must open, and the next must be sealed differently")
	}
	for i := 1; i < len(old); i++ {
		changed := slices.Clone(old)
		changed[i] ^= 1
		if opens(changed) || opens(old[:i]) {
			t.Errorf("it opens when changed or cut at byte %d", i)
		}
	}
	a.express.number = packetsPerSalt
	if next := sealedBy(a, "hello"); salt(next[1:]) == salt(old[1:]) || !opens(next) {
		t.Error("a salt that is used up must give way to another")
	}
	for _, g := range []*Gossip{a, b} {
		if err := g.SetKeys(keysOf("n")); err != nil {
			t.Fatal(err)
		}
	}
	if opens(old) || !opens(sealedBy(a, "hello")) {
		t.Error("only the new key may open packets")
	}
}

func TestAnExpressPacketAllocatesNothingAndFitsTheSmallestMTU(t *testing.T) {
	a, b, packet := expressNode(t, strings.Repeat("a", MaxName), "k", 1), expressNode(t, "b", "nk", 1), make([]byte, 1101)
	if n := testing.AllocsPerRun(100, func() { openedBy(b, a.express.sealLocked(expressData, packet)) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
	if n := len(a.express.sealLocked(expressData, packet)); n > 1280-48 {
		t.Errorf("%d bytes", n)
	}
}

// expressPair returns two running nodes that are each other's live peers.
func expressPair(t testing.TB) (a, b *Gossip) {
	a = expressNode(t, "a", "k", 1)
	b = expressNode(t, "b", "k", 1, a.Addr())
	var running sync.WaitGroup
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(func() { stop(); running.Wait() })
	running.Go(func() { _ = a.Run(ctx) })
	running.Go(func() { _ = b.Run(ctx) })
	for poll := time.Tick(10 * time.Millisecond); a.Joined().Live == 0 || b.Joined().Live == 0; <-poll {
		if ctx.Err() != nil {
			t.Fatal("they do not meet")
		}
	}
	return a, b
}

func TestExpressPacketsPassTheInboxBy(t *testing.T) {
	a, b := expressPair(t)
	got := make(chan string, 1)
	b.OnExpress(func(from string, packet []byte) { got <- from + " " + string(packet) })
	if !a.SendExpress("b", []byte("hello")) || <-got != "a hello" || len(b.Inbox()) > 0 {
		t.Error("the packet must reach the handler alone")
	}
	if a.SendExpress("nobody", nil) || a.SendExpress("b", make([]byte, MaxPacket+1)) {
		t.Error("sent to an unknown peer, or too much")
	}
}

func FuzzExpress(f *testing.F) {
	g := expressNode(f, "a", "", 1)
	f.Add(sealedBy(g, "hello"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if from, _, reason := openedBy(g, b); reason == "" && !validName(from) {
			t.Errorf("a packet from %q", from)
		}
	})
}

// BenchmarkExpress is a round trip: two packets sent and received.
func BenchmarkExpress(bench *testing.B) {
	a, b := expressPair(bench)
	back, packet := make(chan struct{}, 1), make([]byte, 150)
	b.OnExpress(func(from string, packet []byte) { b.SendExpress(from, packet) })
	a.OnExpress(func(string, []byte) { back <- struct{}{} })
	bench.Run("round trip", func(bench *testing.B) {
		bench.ReportAllocs()
		for bench.Loop() {
			a.SendExpress("b", packet)
			<-back
		}
	})
	c, d := expressNode(bench, "c", "k", 1), expressNode(bench, "d", "k", 1)
	bench.Run("seal and open", func(bench *testing.B) {
		for bench.Loop() {
			openedBy(d, c.express.sealLocked(expressData, packet))
		}
	})
}
