package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"
)

// Greet sends a packet to a peer even if it belongs to another lineage (a separately bootstrapped
// cluster of the same name). The peer receives it with Via set to [Greeting]. Two lineages use
// greetings to decide which of them continues. The packet may be lost. It is not sent unless
// [Member].Greets is set.
func (g *Gossip) Greet(name string, packet []byte) {
	node := g.peers.greetable(name)
	if node == nil || !g.fits(packet, MaxLong) {
		return
	}
	f := frame{kind: kindGreeting, fingerprint: g.Fingerprint(), from: g.cfg.Name, packet: packet}
	if to := (target{name: name, node: node}); len(packet) > MaxPacket {
		g.stream(to, f.encode())
	} else {
		g.sendAll(f.encode(), []target{to}, viaUnicastOut)
	}
}

// Overheard reports whether this node received a frame from an existing cluster while it had no
// cluster fingerprint of its own. That is evidence of a running cluster even before any peer has
// joined: peers that have not noticed this node's restart keep sending it rows, but do not start a
// push/pull.
func (g *Gossip) Overheard() bool { return g.overheard.Load() }

// takeGreeting delivers a packet sent with Greet to the inbox. If the greeting shows that the peer
// table has missed a change of cluster fingerprint, by the sender or by this node, it also requests
// a push/pull to update the table.
func (g *Gossip) takeGreeting(f *frame) {
	if f.from != g.cfg.Name && g.peers.greeted(f.from, f.fingerprint, time.Now()) {
		g.joiner.requestReconnect(f.from)
	}
	g.enqueue(f, Greeting)
}

func (t *peerTable) greetable(name string) *memberlist.Node {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil && p.endpoint() != nil && metaGreets(p.endpoint().Meta) {
		return p.endpoint()
	}
	return nil
}

// greeted records a greeting, and reports whether the sender's entry is outdated and needs a
// push/pull.
func (t *peerTable) greeted(name string, fingerprint uint64, now time.Time) (reconnect bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	switch {
	case p == nil:
	case relate(t.own.Load(), fingerprint) == foreign:
		if p.refused != "" {
			p.refusedAt = now
		}
	case p.member && p.refused == "" && p.fingerprint != fingerprint && announces(p.node, fingerprint):
		p.fingerprint = fingerprint // a delayed row had set an outdated fingerprint
		t.publishLocked()
	case (!p.member || p.refused != "" || p.fingerprint != fingerprint) && now.Sub(p.reconnectedAt) >= reconnectEvery:
		p.reconnectedAt = now
		return true
	}
	return false
}

func announces(n *memberlist.Node, fingerprint uint64) bool {
	announced, ok := parseMeta(n.Meta)
	return ok && announced == fingerprint
}
