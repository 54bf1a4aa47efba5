package changes

import (
	"encoding/binary"
	"maps"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/loop"
)

const (
	codeRequestEvery = int64(time.Second)
	// codeValidFor spans several requests, so that lost messages do not delay a large cluster.
	codeValidFor = 3 * codeRequestEvery
	// A request and a response both have two big-endian 64-bit integers: the sender's incarnation, and the hash
	// of the limits in its code. A receiver ignores further bytes.
	codeMessageBytes = 16
)

// codePoll asks the members which limits their code has. Nodes that run the binary or an older release do not respond.
type codePoll struct {
	core     *core.Core
	own      uint64
	received map[string]peerCode
	due      int64
}

type peerCode struct {
	at               int64
	incarnation, sum uint64
}

func newCodePoll(c *core.Core) *codePoll {
	p := &codePoll{core: c, received: map[string]peerCode{}}
	c.Chunked().Handle(chunked.CodeResponses, p.receive)
	c.Chunked().Handle(chunked.CodeRequests, func(_ int64, from string, _ []byte) { p.send(from, chunked.CodeResponses) })
	return p
}

func (p *codePoll) send(to string, tag chunked.Tag) {
	message := binary.BigEndian.AppendUint64(nil, p.core.Ledger().Incarnation())
	p.core.Chunked().SendNow(to, tag, binary.BigEndian.AppendUint64(message, p.own))
}

func (p *codePoll) receive(now int64, from string, message []byte) {
	if len(message) >= codeMessageBytes && len(p.received) < 2*len(p.core.Epoch().Roster) {
		p.received[from] = peerCode{now, binary.BigEndian.Uint64(message), binary.BigEndian.Uint64(message[8:])}
	}
}

// unanimous reports whether all members run with this node's limits, and sends the requests that are due.
func (p *codePoll) unanimous(t loop.Turn) bool {
	maps.DeleteFunc(p.received, func(_ string, c peerCode) bool { return t.Now-c.at > codeValidFor })
	asks, all := t.Now >= p.due, true
	if asks {
		p.due = t.Now + codeRequestEvery
	}
	for i, m := range p.core.Epoch().Roster {
		if i == p.core.Position() {
			continue
		}
		live := p.core.Ledger().Live(t.Now, m.ID)
		if asks && live {
			p.send(p.core.NodeName(m.ID), chunked.CodeRequests)
		}
		all = all && live && p.agrees(m.ID)
	}
	return all
}

// agrees reports whether a live peer has this node's limits, and could activate a change at once.
func (p *codePoll) agrees(id ledger.NodeID) bool {
	led, c := p.core.Ledger(), p.received[p.core.NodeName(id)]
	return c.sum == p.own && c.incarnation == led.PeerRow(id).Inc && !led.PeerRow(id).Recovering
}
