package gossip

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// The fast path around memberlist (type shortcut) must use exactly memberlist's datagram format,
// because released versions read and write that format.
func TestTheShortcutAndMemberlistReadEachOther(t *testing.T) {
	a, b := expressPair(t)
	peer, _ := a.peers.nodeOf("b")
	to := copyNode(peer)
	to.Name, to.Meta = "released", to.Meta[:metaBytes]
	frame := a.encodeFrame(kindUnicast, []byte("hello"))

	opened := make(chan []byte, 1)
	b.sockets.Load().first.Store(new(func(datagram []byte, _ netip.AddrPort) bool {
		if got := b.shortcut.open(datagram); got != nil {
			opened <- slices.Clone(got)
		}
		return false // so memberlist reads it too
	}))
	for name, send := range map[string]func(*memberlist.Node, []byte) error{"memberlist": a.ml.Load().SendBestEffort, "the shortcut": a.shortcut.send} {
		if err := send(to, frame); err != nil {
			t.Fatal(err)
		}
		if got := within(t, opened, "the shortcut to read what "+name+" wrote"); !bytes.Equal(got, frame) {
			t.Errorf("%s wrote %q, and the shortcut read %q", name, frame, got)
		}
		if m := within(t, b.Inbox(), "memberlist to read what "+name+" wrote"); string(m.Packet) != "hello" {
			t.Errorf("%s wrote hello, and memberlist read %q", name, m.Packet)
		}
	}
}

func TestTheShortcutTakesOnlyWholeDatagramsUnderTheKeyInUse(t *testing.T) {
	a, b := expressNode(t, "a", "o", 1), expressNode(t, "b", "o", 1)
	seal := func(frame []byte) []byte { return a.shortcut.seal(nil, a.shortcut.aead(), frame) }
	frame := a.encodeFrame(kindUnicast, []byte("hello"))
	old := seal(frame)
	if !(delegate{b}).takeDatagram(old, netip.AddrPort{}) || len(b.Inbox()) != 1 || bytes.Contains(old, []byte("hello")) || bytes.Equal(old, seal(frame)) {
		t.Fatal("a frame must arrive, unreadable on its way and sealed differently each time")
	}
	for i := range old {
		changed := slices.Clone(old)
		changed[i] ^= 1
		if b.shortcut.open(changed) != nil || b.shortcut.open(old[:i]) != nil {
			t.Errorf("it opens when changed or cut at byte %d", i)
		}
	}
	for _, g := range []*Gossip{a, b} {
		if err := g.SetKeys(keysOf("n")); err != nil {
			t.Fatal(err)
		}
	}
	if (delegate{b}).takeDatagram(old, netip.AddrPort{}) || !(delegate{b}).takeDatagram(seal(frame), netip.AddrPort{}) {
		t.Error("only the new key may open datagrams")
	}
}

func FuzzShortcut(f *testing.F) {
	g := expressNode(f, "a", "k", 1)
	f.Add([]byte{checksumMark, 0, 0, 0, 0, userMark, 1})
	f.Fuzz(func(t *testing.T, plain []byte) {
		s, nonce := g.shortcut, make([]byte, nonceBytes)
		if frame := s.open(s.aead().Seal(slices.Concat(s.head, nonce), nonce, plain, s.label)); !bytes.HasSuffix(plain, frame) || s.open(plain) != nil {
			t.Errorf("read %q in %q", frame, plain)
		}
	})
}

func within[T any](t *testing.T, c <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(30 * time.Second):
		t.Fatal("waited in vain for " + what)
	}
	return v
}
