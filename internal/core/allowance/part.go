package allowance

import (
	"encoding/binary"

	"github.com/subak-io/subak/internal/base/decode"
)

// A row's part is a list of tables:
//
//	table  key (8 bytes), digest (8), flags, units spent, number of claims, claims
//	claim  node (8 bytes), version, units
//
// Numbers without a size are varints. Tables that a node waits for take turns, and so do
// the claims of a table that differs at some peer. What does not fit goes in sheets.
//
// The first table is a summary, which older versions skip and do not send. Its key is 0,
// its digest covers all tables, and it has the number of the step in place of the units.
const (
	flagComplete = 1 << iota
	flagRequest  // answer with your digest
	flagShort    // lower your claim to what you need

	summaryKey = 0
	partBytes  = 220 // no further table or claim is begun beyond this
	claimsPer  = 8   // of other nodes, in one table of a row
)

// entry is one table of a part or a sheet.
type entry struct {
	key, digest, flags, spent uint64
	claims                    []Claim
}

// appendHead writes all but the claims and their number.
func (e entry) appendHead(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, e.key), e.digest)
	return binary.AppendUvarint(binary.AppendUvarint(dst, e.flags), e.spent)
}

// read replaces e by the next entry, and reports whether there was one.
func (e *entry) read(r *decode.VarintReader, withLineage bool) bool {
	if len(r.Rest) == 0 {
		return false
	}
	*e = entry{r.Fixed(8), r.Fixed(8), r.Uint(1 << 32), r.Uint(unitsMax), readClaims(r, e.claims, withLineage)}
	return !r.Failed
}

func (m *membership) entryOf(t *table) entry {
	e := entry{key: t.id, digest: m.digest(t), spent: uint64(t.spent())}
	if t.Complete {
		e.flags |= flagComplete
	}
	if m.awaitsPeers(t) {
		e.flags |= flagRequest
	}
	if t.short {
		e.flags |= flagShort
	}
	return e
}

// AppendPart appends the part that the last Step prepared. It names only saved tables.
func (b *Tracker) AppendPart(_ int64, dst []byte) []byte {
	b.nextRotate++
	return append(dst, b.part...)
}

// awaitsPeers reports whether the node waits for its peers' digests of a table.
func (m *membership) awaitsPeers(t *table) bool {
	if !m.peers.members[m.self] && !m.leaving {
		return false // an observer could wait for ever, and learns from sheets
	}
	return !t.Complete && m.peers.members[m.self] || m.unconfirmed(t) || t.correcting || m.handingOver(t)
}

func (m *membership) needsSending(t *table) bool { return t.due || t.short || m.awaitsPeers(t) }

// writePart reports whether peers wait for the part, and for more than it holds.
func (b *Tracker) writePart() (urgent, full bool) {
	b.summary = 0
	for _, t := range b.open {
		b.summary += b.digest(t) * (t.id | 1)
	}
	b.part = append(entry{key: summaryKey, digest: b.summary, spent: b.steps}.appendHead(b.part), 0)
	from := b.nextDue
	for i := range b.open {
		at := (from + 1 + i) % len(b.open)
		if !b.needsSending(b.open[at]) {
			continue
		}
		if len(b.part) >= partBytes {
			return true, true
		}
		b.writeTable(b.open[at])
		b.nextDue, urgent = at, true
	}
	if len(b.part) < partBytes { // repairs lost rows that no node waits for
		b.writeTable(b.open[b.nextRotate%len(b.open)])
	}
	return urgent, false
}

func (b *Tracker) writeTable(t *table) {
	p := append(b.entryOf(t).appendHead(b.part), 0)
	count := len(p) - 1
	if i, ok := t.find(b.self); ok {
		p = t.Claims[i].append(p)
		p[count]++
	}
	for n := 0; t.differs && n < min(claimsPer, len(t.Claims)) && (n == 0 || len(p) < partBytes); n++ {
		t.nextClaim = (t.nextClaim + 1) % len(t.Claims)
		// A row has no room for a claim's lineage, so only older versions get foreign claims there.
		if c := t.Claims[t.nextClaim]; c.Node != b.self && (!c.foreign() || b.peers.mixed) {
			p = c.append(p)
			p[count]++
		}
	}
	b.part, t.due, t.differs = p, false, false
}

// Read takes the part of a row of life inc of a peer. Rows of one peer must come in order.
// live says that the row was made after its publisher had heard this life; only then is
// it a vote. Read reports whether the part was well-formed.
func (b *Tracker) Read(now int64, name string, inc uint64, live bool, part []byte) bool {
	if len(part) == 0 {
		return true
	}
	node, p := b.recordPeer(now, name, inc)
	p.older = true
	r := decode.VarintReader{Rest: part}
	for e := &b.scratch; e.read(&r, false); {
		if e.key != summaryKey {
			b.mergeEntry(now, node, live, e)
			continue
		}
		p.older, p.step = false, e.spent
		p.differsSince = sinceWhen(p.differsSince, now, e.digest != b.summary)
	}
	return !r.Failed
}

// mergeEntry learns the claims of a peer's entry, and counts it as a vote if it is one.
func (b *Tracker) mergeEntry(now int64, node uint64, isVote bool, e *entry) {
	t := b.tables[e.key]
	if t == nil || t.budget == nil {
		return
	}
	b.mergeClaims(t, e.claims)
	if isVote {
		t.voted = true
		t.votes[node] = vote{e.digest, e.flags&flagComplete != 0, int64(e.spent)}
		if e.digest == b.digest(t) && b.peers.members[node] {
			t.matched[node] = true
		}
	}
	if e.flags&flagShort != 0 {
		t.yieldUntil = now + policyWindow
	}
	t.differs = t.differs || e.digest != b.digest(t)
	t.due = t.due || t.differs || e.flags&flagRequest != 0
}
