package allowance

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/decode"
)

// A sheet is all open tables, for one peer:
//
//	sheet  format, the sender's life (8 bytes), the receiver's life (8), step, tables
//
// A table is as in a row, with all its claims unless the peer is known to have them. A peer
// gets a sheet when it is new, when rows cannot hold what it waits for, and when rows have
// not made its tables equal within differsFor.
const (
	syncFormat = 1
	differsFor = int64(600 * time.Millisecond)

	// Sheets cost a stream each. These bound them in a step, and their bytes for one peer.
	syncsPerStep   = 8
	backoffPerByte = int64(time.Microsecond)

	// lateSteps is by how much a sheet may be older than its sender's newest row, and still vote.
	lateSteps = 10
)

// sendSyncs serves the peers that have waited longest. full says that the row's part is.
func (b *Tracker) sendSyncs(now int64, full bool) {
	var due []*peer
	missed := b.cfg.Send == nil
	for _, p := range b.peers.byNode {
		if !p.live(now) {
			continue
		}
		p.due = p.due || full || p.differsSince != 0 && now-max(p.differsSince, p.sentAt) >= differsFor
		if p.older || p.due && now < p.backoffUntil {
			missed = true
		} else if p.due && b.cfg.Send != nil {
			due = append(due, p)
		}
	}
	slices.SortFunc(due, func(x, y *peer) int { return cmp.Or(cmp.Compare(x.sentAt, y.sentAt), cmp.Compare(x.name, y.name)) })
	for _, p := range due[:min(len(due), syncsPerStep)] {
		syncMsg := b.syncFor(p)
		p.due, p.sentAt, p.backoffUntil = false, now, now+int64(len(syncMsg))*backoffPerByte
		b.cfg.Send(p.name, syncMsg)
	}
	if full && !missed && len(due) <= syncsPerStep { // no row has to repeat this
		for _, t := range b.open {
			t.due, t.differs = false, false
		}
	}
}

func (b *Tracker) syncFor(p *peer) []byte {
	s := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{syncFormat}, b.cfg.Incarnation()), p.inc)
	s = binary.AppendUvarint(s, b.steps)
	node := xxhash.Sum64String(p.name)
	for _, t := range b.open {
		e := b.entryOf(t)
		if v, ok := t.votes[node]; !ok || v.digest != e.digest {
			e.claims = t.Claims
		}
		s = binary.AppendUvarint(e.appendHead(s), uint64(len(e.claims)))
		for _, c := range e.claims {
			s = c.appendWithLineage(s)
		}
	}
	return s
}

// ReadSync takes what a peer gave to [Config].Send, and reports whether it was well-formed.
// Sheets may come late and in any order. One is a vote only between the present lives of
// the two nodes (rule "sheet-names-lives").
func (b *Tracker) ReadSync(now int64, name string, syncMsg []byte) bool {
	r := decode.VarintReader{Rest: syncMsg}
	if r.Fixed(1) != syncFormat {
		return false
	}
	from, to, step := r.Fixed(8), r.Fixed(8), r.Uint(1<<62)
	node := xxhash.Sum64String(name)
	p := b.peers.byNode[node]
	isVote := p.live(now) && step+lateSteps >= p.step
	//mutant:sheet-names-lives set true at 3
	isVote = isVote && from == p.inc && to == b.cfg.Incarnation()
	for e := &b.scratch; e.read(&r, true); {
		b.mergeEntry(now, node, isVote, e)
	}
	return !r.Failed
}
