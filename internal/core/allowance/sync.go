package allowance

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/varint"
)

// A sync message carries all open tables to one peer:
//
//	sync  format, sender's incarnation (8 bytes), receiver's incarnation (8), step, tables
//
// Each table is encoded as in a row, with all its claims unless the peer is known to have them. A
// peer gets a sync message when it is new, when the tables that it is waiting for do not fit in a
// row, and when rows have not made its tables converge within differsFor.
const (
	syncFormat = 1
	differsFor = int64(600 * time.Millisecond)

	// Sync messages are costly, because each opens a stream connection. These constants limit the
	// messages per step, and the bandwidth per peer.
	syncsPerStep   = 8
	backoffPerByte = int64(time.Microsecond)

	// A sync message counts as a vote only if it was built at most lateSteps steps before its
	// sender's newest gossip row.
	lateSteps = 10
)

// sendSyncs sends sync messages to the peers that have waited longest. full means that the pending
// tables did not fit in the row.
func (b *Tracker) sendSyncs(now int64, full bool) {
	var due []*peer
	missed := b.cfg.Send == nil
	for _, p := range b.peers.byNode {
		if !p.live(now) {
			continue
		}
		stillDiffers := p.differsSince != 0 && now-max(p.differsSince, p.sentAt) >= differsFor
		p.due = p.due || full || stillDiffers
		if p.due && now < p.backoffUntil {
			missed = true
		} else if p.due && b.cfg.Send != nil {
			due = append(due, p)
		}
	}
	slices.SortFunc(due, func(x, y *peer) int { return cmp.Or(cmp.Compare(x.sentAt, y.sentAt), cmp.Compare(x.name, y.name)) })
	for _, p := range due[:min(len(due), syncsPerStep)] {
		syncMsg := b.syncFor(p)
		p.due = false
		p.sentAt = now
		p.backoffUntil = now + int64(len(syncMsg))*backoffPerByte
		b.cfg.Send(p.name, syncMsg)
	}
	if full && !missed && len(due) <= syncsPerStep { // every peer got a sync message, so rows need not repeat the tables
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

// ReadSync processes a message that a peer passed to [Config].Send, and reports whether it was
// well-formed. Messages may arrive late and in any order. A message counts as a vote only if it
// names the current incarnations of both nodes (rule "vote-names-incarnations").
func (b *Tracker) ReadSync(now int64, name string, syncMsg []byte) bool {
	r := varint.Reader{Rest: syncMsg}
	if r.Fixed(1) != syncFormat {
		return false
	}
	from := r.Fixed(8)
	to := r.Fixed(8)
	step := r.Uint(1 << 62)
	node := xxhash.Sum64String(name)
	p := b.peers.byNode[node]
	isVote := p.live(now) && step+lateSteps >= p.step
	//mutant:vote-names-incarnations set true at 3
	isVote = isVote && from == p.inc && to == b.cfg.Incarnation()
	for e := &b.scratch; e.read(&r, true); {
		b.mergeEntry(now, node, isVote, e)
	}
	return !r.Failed
}
