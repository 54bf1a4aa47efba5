package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A monthly count is wrong if a packet with fallbacks was processed by its receiver, and also given up by its sender.
// That needs lost acknowledgements, and a process that ends before the link heals. Neither node can tell this from a
// pause of the other, in which nothing is wrong. So each records what it knows (rule "doubt-is-recorded"):
//
//   - The sender records each packet that it has sent and then gives up.
//   - The receiver records each packet that it has processed, unless the sender confirms the acknowledgement before the
//     packet expires. A sender gives up only expired packets, or else ends.
//
// The records are shards in the slot of the months' flags, under an ID that names the packet. They are replicated and
// saved like counts, so they meet even if both processes have ended. A month is inexact if some packet has both.

// The tags of the two records. They are stored, and must be even.
const (
	givenUpTag   uint32 = 0x6ad0b700
	processedTag uint32 = 0x6ad0b702
)

// maxProcessedRecords bounds what a process stores of a link that keeps failing. Beyond that, one record for each month
// stands for any packet, so that every packet that is given up makes the month inexact.
const maxProcessedRecords = 1024

func anyPacketID(month int) uint64 { return packetID(0, 0, uint64(month)) }

// doubt is a record that the archive has yet to store.
type doubt struct {
	id  uint64
	tag uint32
	at  int64 // a time in the month whose counts the packet changes
}

// processedPacket is a packet with fallbacks, whose sender may lack the acknowledgement.
type processedPacket struct {
	doubt
	seq     uint64
	expires int64
}

// doubts collects the records of this node.
type doubts struct {
	*network
	unstored         []doubt
	processedRecords int // stored by this process
}

// packetID returns the ID of a packet's records. The function must not change.
func packetID(from, to, seq uint64) uint64 {
	return table.First(table.SlotOf(flagsID(0))) | mix(mix(mix(from)+to)+seq)/table.Slots | 1
}

// giveUpFallbacks makes this node apply the fallbacks of all packets that a peer has not acknowledged. receiver is
// the incarnation to which they were sent.
func (ds *doubts) giveUpFallbacks(p *peer, receiver uint64) {
	for seq, since := range p.link.SentFallbacks {
		id, at := packetID(p.link.self, receiver, seq), since-int64(ReportDelay)
		ds.unstored = append(ds.unstored, doubt{id, givenUpTag, at})
		if !p.hasProtocol && p.hello.State != wire.Guest { // it keeps no records, and its link may have failed before it stopped
			ds.unstored = append(ds.unstored, doubt{id, processedTag, at})
		}
	}
	p.link.MoveFallbacks(ds.self.link)
}

func (ds *doubts) noteProcessed(p *peer, h *wire.Header) {
	p.unconfirmed = append(p.unconfirmed, processedPacket{doubt{packetID(h.From, h.To, h.Seq), processedTag, ds.now}, h.Seq, h.Echo + maxEchoAge})
}

// noteConfirmations must be called with each packet of the peer's present incarnation.
func (ds *doubts) noteConfirmations(p *peer, h *wire.Header) {
	if len(p.unconfirmed) > 0 {
		p.unconfirmed = slices.DeleteFunc(p.unconfirmed, func(u processedPacket) bool { return u.seq < h.Floor && ds.now < u.expires })
	}
}

// doubtUnconfirmed records the packets from a peer that expire by the given time.
func (ds *doubts) doubtUnconfirmed(p *peer, by int64) {
	p.unconfirmed = slices.DeleteFunc(p.unconfirmed, func(u processedPacket) bool {
		//mutant:doubt-is-recorded set false
		if u.expires <= by {
			ds.unstored = append(ds.unstored, u.doubt)
		}
		return u.expires <= by
	})
}

// hasOpenDoubts reports whether this node may have to store more records.
func (ds *doubts) hasOpenDoubts() bool {
	return len(ds.unstored) > 0 || slices.ContainsFunc(ds.peers, func(p *peer) bool { return len(p.unconfirmed) > 0 })
}

// storeDoubts stores the new records. The amount of each is the number of its month.
func (a *archive) storeDoubts() {
	for _, d := range a.unstored {
		i := slices.IndexFunc(a.months, func(m archiveMonth) bool { return d.at < m.End })
		if i < 0 {
			continue
		}
		month := a.months[i].Number
		if d.tag == processedTag {
			a.processedRecords++
			if a.processedRecords > maxProcessedRecords {
				d.id = anyPacketID(month)
			}
		}
		a.store(a.shardOf(a.current(), d.id, d.tag, int64(month), count.KeptLevel))
	}
	a.unstored = nil
}

// IsInDoubt reports whether this node has both records of a packet that changed the counts of a month.
func (a *archive) IsInDoubt(month int) bool {
	a.storeDoubts()
	_, anyWasProcessed := a.find(anyPacketID(month), processedTag)
	slot := table.SlotOf(flagsID(0))
	for shards := a.counts.Next(slot, table.First(slot)); shards != nil; shards = a.counts.After(shards[0].ID) {
		has := func(tag uint32) bool {
			return slices.ContainsFunc(shards, func(l table.Shard) bool { return l.Tag == tag })
		}
		inMonth := slices.ContainsFunc(shards, func(l table.Shard) bool { return l.Used() == int64(month) })
		wasProcessed := anyWasProcessed || has(processedTag)
		if inMonth && has(givenUpTag) && wasProcessed {
			return true
		}
	}
	return false
}

// End must be called before the last save of a process, after which the Core must neither send nor receive. Monthly usage
// that no owner has acknowledged then goes into this node's own shards, so that it is saved.
func (c *Core) End(now int64) {
	cl := c.cluster
	cl.now, cl.ended = now, true
	for _, p := range cl.peers {
		if p != cl.self && !p.responds() { // any other peer is about to process its packets
			cl.giveUpFallbacks(p, p.link.PeerIncarnation())
		}
		cl.doubtUnconfirmed(p, never)
	}
	c.ReportUsage(now)
	c.archive.storeDoubts()
}
