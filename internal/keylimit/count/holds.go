package count

import (
	"math/bits"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A hold is stored as one shard, called a record, so it is replicated, handed over and swept like a
// count. The IDs of counts are odd. A count's records have an even ID in the same slot, and thus the
// same owner. The amount field of a record holds a version:
//
//	generation (24 bits) | closed (1 bit) | the held amount (22 bits; see packAmount)
//
// Two copies merge to the higher version, so a delayed copy cannot reopen a closed hold (rule
// "hold-version"). The node that created a record reuses it for a later hold, with the next
// generation. The number of records therefore follows a key's concurrency, not its request rate. No
// other node reuses the record, so two concurrent owners never give out the same ticket.
//
// A ban is a hold that refuses all requests of its key, and the receipt of a refund is a hold that
// is never closed. A record with version 0 is a tombstone; see reset.go.
const (
	mantissaBits    = 16
	closedBit       = 1 << 22
	generationShift = 23

	// MaxGeneration is the last generation of a record.
	MaxGeneration = table.MaxUsed >> generationShift
	// MaxHolds is the maximum number of open holds on one count. Every operation on a hold scans
	// the count's records.
	MaxHolds = 4096
)

// Ticket identifies a hold among those of one count. The zero value stands for no hold.
type Ticket struct{ Tag, Generation uint32 }

// Hold describes a hold to open.
type Hold struct {
	Amount     int64
	TTL        time.Duration
	Level      int64 // see table.Shard.Level
	Persistent bool
}

// Held summarizes the open holds on a count.
type Held struct {
	Holds  int64
	Amount int64         // their sum; an amount above 65,535 is rounded up by at most 0.004 %
	Last   time.Duration // the time until all have expired
}

func isRecord(id uint64) bool    { return id&1 == 0 }
func recordsOf(id uint64) uint64 { return id&^1 | 2 }

func ticketOf(l *table.Shard) Ticket { return Ticket{l.Tag, uint32(l.Used() >> generationShift)} }

func isOpen(now int64, l *table.Shard) bool {
	return l.End() > now && l.Used()&closedBit == 0 && l.Used() != tombstone
}

// packAmount rounds an amount up to a floating-point number. The exact amount is in the count, except
// for the margin of a reservation, which is an estimate anyway.
func packAmount(n int64) int64 {
	exponent := max(0, bits.Len64(uint64(n))-mantissaBits)
	mantissa := (n + 1<<exponent - 1) >> exponent
	if mantissa == 1<<mantissaBits {
		mantissa, exponent = mantissa/2, exponent+1
	}
	return int64(exponent)<<mantissaBits | mantissa
}

func unpackAmount(version int64) int64 {
	const maxExponent = 32
	return version & (1<<mantissaBits - 1) << min(version&(closedBit-1)>>mantissaBits, maxExponent)
}

func (c *Counts) records(id uint64) []table.Shard {
	if !c.hasRecords {
		return nil
	}
	return c.Find(recordsOf(id))
}

// Held returns the open holds on a count.
func (c *Counts) Held(now int64, id uint64) (h Held) {
	records := c.records(id)
	for i := range records {
		if l := &records[i]; isOpen(now, l) {
			h.Holds++
			h.Amount = min(h.Amount+unpackAmount(l.Used()), table.MaxUsed)
			h.Last = max(h.Last, time.Duration(l.End()-now))
		}
	}
	return h
}

// OpenHold records a hold on a count. It fails only if the table is full.
func (c *Counts) OpenHold(now int64, id uint64, h Hold) (t Ticket, ok bool) {
	records := c.records(id)
	for i := range records {
		l := &records[i]
		//mutant:hold-version/creator set true
		own := l.Is(table.Writable)
		if own && l.End() > now && !isOpen(now, l) && ticketOf(l).Generation < MaxGeneration && outlasts(now+int64(h.TTL), l) {
			t = ticketOf(l)
			break
		}
	}
	for t.Tag == 0 || t.Generation == 0 && withTag(records, t.Tag) != nil {
		t.Tag = c.newTag()
	}
	t.Generation++
	l := c.writeRecord(now, Copy{recordsOf(id), t.Tag, int64(t.Generation)<<generationShift | packAmount(h.Amount), h.TTL, h.Level, h.Persistent})
	if l == nil {
		return Ticket{}, false
	}
	l.Set(table.Writable)
	return t, true
}

// outlasts reports whether a record that is reused until end outlasts its saved copies. Otherwise an old
// disk could reopen the earlier hold.
func outlasts(end int64, l *table.Shard) bool {
	return l.End() <= end+int64(time.Millisecond) // End is rounded up
}

func (c *Counts) findOpen(now int64, id uint64, t Ticket) *table.Shard {
	if l := withTag(c.records(id), t.Tag); l != nil && isOpen(now, l) && ticketOf(l) == t {
		return l
	}
	return nil
}

// IsOpen reports whether a hold is open.
func (c *Counts) IsOpen(now int64, id uint64, t Ticket) bool { return c.findOpen(now, id, t) != nil }

// KnowsHold reports whether the table has the record of a hold, even an expired one, and whether the hold
// was closed.
func (c *Counts) KnowsHold(id uint64, t Ticket) (known, closed bool) {
	l := withTag(c.records(id), t.Tag)
	if l == nil || ticketOf(l).Generation < t.Generation {
		return false, false
	}
	return true, ticketOf(l) != t || l.Used()&closedBit != 0
}

// CloseHold closes a hold, and reports whether it was open. own is set if this process opened it or
// was handed its write right, which is true for at most one call in the whole cluster.
func (c *Counts) CloseHold(now int64, id uint64, t Ticket) (wasOpen, own bool) {
	l := c.findOpen(now, id, t)
	if l == nil {
		return false, false
	}
	c.closeRecord(now, l)
	return true, l.Is(table.Writable)
}

// CloseHolds closes all holds on a count.
func (c *Counts) CloseHolds(now int64, id uint64) {
	records := c.records(id)
	for i := range records {
		if l := &records[i]; isOpen(now, l) {
			c.closeRecord(now, l)
		}
	}
}

func (c *Counts) closeRecord(now int64, l *table.Shard) {
	l.SetUsed(l.Used() | closedBit)
	if !isBan(l.Used(), l.Level()) { // the end of a ban must reach every node that has its copy
		l.SetLevel(0)
	}
	c.Replicate(CopyOf(now, l))
}

// isBan reports whether a record with this version and level is a ban, whether in force or ended.
func isBan(version, level int64) bool { return version&(closedBit-1) == 0 && level == table.MaxLevel }

// CloseAhead closes a hold whose copy has not arrived yet, but may arrive within the given time.
func (c *Counts) CloseAhead(now int64, id uint64, t Ticket, within time.Duration) {
	if l := withTag(c.records(id), t.Tag); l == nil || ticketOf(l).Generation < t.Generation {
		c.writeRecord(now, Copy{ID: recordsOf(id), Tag: t.Tag, Used: int64(t.Generation)<<generationShift | closedBit, TTL: within})
	}
}

// RenewHold keeps a hold open for at least ttl from now, and reports whether it was open.
func (c *Counts) RenewHold(now int64, id uint64, t Ticket, ttl time.Duration) bool {
	l := c.findOpen(now, id, t)
	if l != nil {
		l.SetEnd(max(l.End(), now+int64(ttl)))
		c.Replicate(CopyOf(now, l))
	}
	return l != nil
}

// writeRecord stores and replicates a record. It returns nil if the table is full.
func (c *Counts) writeRecord(now int64, record Copy) *table.Shard {
	l := c.mergeRecord(now, record)
	if l != nil {
		c.Replicate(record)
	}
	return l
}

// mergeRecord is Merge for a record. It returns nil if the table is full.
func (c *Counts) mergeRecord(now int64, from Copy) *table.Shard {
	c.hasRecords = true
	if from.Used == tombstone {
		c.removeReset(from)
	}
	records := c.Find(from.ID)
	l := withTag(records, from.Tag)
	if l == nil {
		if records, l = c.open(now, from.ID, from.Tag, records); l == nil {
			return nil
		}
	}
	//mutant:hold-version set #1!=#2
	newer := from.Used > l.Used()
	end := now + int64(from.TTL)
	switch {
	case newer:
		l.SetUsed(from.Used)
		l.SetEnd(end)
		l.SetLevel(from.Level)
	case from.Used == l.Used(): // the hold may have been renewed
		l.SetEnd(max(l.End(), end))
	}
	if from.Used == tombstone {
		l.SetLevel(max(l.Level(), from.Level))
	}
	if from.Persistent {
		l.Set(table.Persistent)
		c.horizon = max(c.horizon, l.End())
	}
	for i := range records { // a key near its limit must not lose its earlier holds to eviction
		if other := &records[i]; other.Level() < from.Level && isOpen(now, other) {
			other.SetLevel(from.Level)
		}
	}
	c.noteDuplicate(now, records)
	return l
}
