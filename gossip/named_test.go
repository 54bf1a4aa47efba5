package gossip

import (
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestANodeDropsTrafficForTheFormerHolderOfItsAddress(t *testing.T) {
	a, b := expressPair(t)
	holder, _ := a.peers.nodeOf("b")
	former := copyNode(holder)
	former.Name = "former"
	a.peers.joined(former, a.Fingerprint(), time.Now())

	for _, to := range []*memberlist.Node{former, holder} {
		if got, want := a.contactMember(to.Name, to.Address()), to == holder; got != want {
			t.Errorf("a push/pull with %s succeeds: %t, want %t", to.Name, got, want)
		}
	}
	for name, send := range map[string]func(*memberlist.Node, []byte) error{"memberlist": a.ml.Load().SendBestEffort, "the shortcut": a.shortcut.send} {
		for _, to := range []*memberlist.Node{former, holder} {
			if err := send(to, a.encodeFrame(kindUnicast, []byte(to.Name))); err != nil {
				t.Fatal(err)
			}
		}
		if m := within(t, b.Inbox(), "a datagram of "+name); string(m.Packet) != holder.Name {
			t.Errorf("b has accepted what %s sent to %s", name, m.Packet)
		}
	}
}
