package allowance

import (
	"encoding/binary"

	"github.com/subak-io/subak/internal/base/varint"
)

// The allowance extension field of a gossip row is a list of tables:
//
//	table  key (8 bytes), digest (8), flags, units spent, number of claims, claims
//	claim  node (8 bytes), version, units
//
// Numbers without a size are varints. Tables that some node is waiting for are sent in rotation, as
// are the claims of a table that differs at some peer. Data that does not fit is sent in sync
// messages (sync.go).
//
// The first table is a summary. Its key is 0, its
// digest covers all tables, and it has the step number in place of the units spent.
const (
	flagComplete = 1 << iota
	flagRequest  // requests the receiver's digest of this table
	flagShort    // asks the receiver to give back the reserved units that it does not need

	summaryKey = 0
	partBytes  = 220 // no further table or claim is added beyond this size
	claimsPer  = 8   // maximum claims of other nodes per table in a row
)

// entry is the wire form of one table (the counts of one allowance in one day or month), as sent by
// gossip or in a sync message.
type entry struct {
	key, digest, flags, spent uint64
	claims                    []Claim
}

// appendHead encodes the entry up to, but not including, the number of claims.
func (e entry) appendHead(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, e.key), e.digest)
	return binary.AppendUvarint(binary.AppendUvarint(dst, e.flags), e.spent)
}

// read decodes the next entry into e, and reports whether there was one.
func (e *entry) read(r *varint.Reader, withLineage bool) bool {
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

// AppendPart appends the allowance extension field that the last Step prepared for the gossip row.
// The field contains only tables that have been saved.
func (b *Tracker) AppendPart(_ int64, dst []byte) []byte {
	b.nextRotate++
	return append(dst, b.part...)
}

// awaitsPeers reports whether this node is waiting for its peers to vote on table t, which they do
// by gossiping a digest of their own copy.
func (m *membership) awaitsPeers(t *table) bool {
	if !m.peers.members[m.self] && !m.leaving {
		return false // peers may never respond to a non-member, which gets the tables from sync messages instead
	}
	catchingUp := !t.Complete && m.peers.members[m.self] // this member may have lost entries of t
	return catchingUp || m.unconfirmed(t) || t.correcting || m.handingOver(t)
}

func (m *membership) needsSending(t *table) bool { return t.due || t.short || m.awaitsPeers(t) }

// writePart builds the allowance extension field of the next gossip row. It reports whether peers
// are waiting for the field, and whether some tables that need sending did not fit.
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
		b.nextDue = at
		urgent = true
	}
	if len(b.part) < partBytes { // use spare bytes to resend the tables in rotation, in case earlier rows were lost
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
	for n := 0; t.differs && n < min(claimsPer, len(t.Claims)); n++ {
		if n > 0 && len(p) >= partBytes { // the first claim is exempt from the size limit
			break
		}
		t.nextClaim = (t.nextClaim + 1) % len(t.Claims)
		// Claims of other lineages travel in sync messages, because a row cannot carry a claim's lineage.
		if c := t.Claims[t.nextClaim]; c.Node != b.self && !c.foreign() {
			p = c.append(p)
			p[count]++
		}
	}
	b.part = p
	t.due = false
	t.differs = false
}

// Read processes the extension field of a row from incarnation inc of a peer. Each peer's rows must
// be passed in order. live means that the peer built the row after it had received a row of this
// node's current incarnation; only then does the row count as a vote. Read reports whether the
// field was well-formed.
func (b *Tracker) Read(now int64, name string, inc uint64, live bool, part []byte) bool {
	if len(part) == 0 {
		return true
	}
	node, p := b.recordPeer(now, name, inc)
	r := varint.Reader{Rest: part}
	for e := &b.scratch; e.read(&r, false); {
		if e.key != summaryKey {
			b.mergeEntry(now, node, live, e)
			continue
		}
		p.step = e.spent
		p.differsSince = sinceWhen(p.differsSince, now, e.digest != b.summary)
	}
	return !r.Failed
}

// mergeEntry merges the claims of a peer's entry. If isVote is set, it also records the entry as
// the peer's vote.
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
