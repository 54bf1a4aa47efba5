package overrides

import (
	"bytes"
	"math"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// MaxPacketBytes is the maximum size of a packet.
const MaxPacketBytes = 1090

// kind is the first byte of a packet, which is followed by msgpack. Packets of unknown kinds are
// ignored.
type kind = byte

const (
	kindRecords        kind = iota // records, which the receiver confirms if the number is not 0
	kindConfirm                    // confirms the records packet with that number
	kindSummaryRequest             // requests a summary, which echoes the packet's number
	kindSummary                    // the checksum of each group of hash buckets
	kindRecordsRequest             // the checksums of one group's buckets; the receiver sends the buckets that differ
	// Kinds is the number of packet kinds. Other protocols on the same channel may use first bytes
	// from this value up.
	Kinds
)

// CarriesState reports whether a packet contains records, or a summary that would cause records to
// be fetched. Other packets only request or confirm, so they are safe to accept from a node whose
// records are not trusted.
func CarriesState(b []byte) bool { return len(b) > 0 && (b[0] == kindRecords || b[0] == kindSummary) }

// packet has the fields of all kinds.
type packet struct {
	kind     kind
	number   uint64
	caughtUp bool   // in a summary: the sender has caught up
	retained uint64 // in a summary: the sender's number of records
	sums     [fanout]uint64
	records  []Record
}

func (p *packet) code(c *coder) {
	number(c, &p.number, math.MaxUint64)
	if p.kind == kindSummary {
		c.flag(&p.caughtUp)
		number(c, &p.retained, maxMerged)
	}
	if p.kind == kindSummary || p.kind == kindRecordsRequest {
		for i := range p.sums {
			number(c, &p.sums[i], math.MaxUint64)
		}
	}
}

// bytes returns the packet without its records, which the sender appends.
func (p *packet) bytes() *bytes.Buffer {
	b := bytes.NewBuffer([]byte{p.kind})
	p.code(writer(b))
	return b
}

func parse(b []byte) (p packet, ok bool) {
	if len(b) == 0 || len(b) > MaxPacketBytes || b[0] >= Kinds {
		return p, false
	}
	in := bytes.NewReader(b[1:])
	c := &coder{dec: msgpack.NewDecoder(in)}
	p.kind = b[0]
	for p.code(c); p.kind == kindRecords && !c.bad && in.Len() > 0; {
		var r Record
		r.code(c)
		c.bad = c.bad || !r.Valid()
		p.records = append(p.records, r)
	}
	return p, !c.bad
}

func (r *Record) code(c *coder) {
	number(c, &r.Key, math.MaxUint64)
	number(c, &r.Kind, uint64(kinds))
	number(c, &r.Stamp, maxTime)
	number(c, &r.Ends, maxTime)
	c.flag(&r.Removed)
	c.flag(&r.Allowed.Blocked)
	n := len(r.Allowed.Amounts)
	number(c, &n, policy.MaxAmounts)
	if c.dec != nil && n > 0 {
		r.Allowed.Amounts = make([]policy.Amount, n)
	}
	for i := range r.Allowed.Amounts {
		a := &r.Allowed.Amounts[i]
		number(c, &a.Units, math.MaxInt64)
		number(c, &a.Period, math.MaxInt64)
		c.text((*string)(&a.Calendar))
	}
	number(c, &r.Scope, math.MaxUint32)
	c.text(&r.Unit)
	c.text(&r.Limit)
	c.text(&r.Address)
	c.text(&r.Note)
}

// coder either encodes or decodes fields, so that one function defines both directions. After an
// error it decodes zeros.
type coder struct {
	enc *msgpack.Encoder
	dec *msgpack.Decoder
	bad bool
}

func writer(to *bytes.Buffer) *coder { return &coder{enc: msgpack.NewEncoder(to)} }

func number[T ~uint8 | ~uint32 | ~uint64 | ~int | ~int64](c *coder, v *T, limit uint64) {
	if c.enc != nil {
		_ = c.enc.EncodeUint(uint64(*v)) // writes to a bytes.Buffer cannot fail
		return
	}
	n, err := c.dec.DecodeUint64()
	if c.bad = c.bad || err != nil || n > limit; !c.bad {
		*v = T(n)
	}
}

func (c *coder) flag(v *bool) {
	var n uint8
	if *v {
		n = 1
	}
	number(c, &n, 1)
	if c.dec != nil {
		*v = n == 1
	}
}

func (c *coder) text(v *string) {
	if c.enc != nil {
		_ = c.enc.EncodeString(*v)
		return
	}
	// DecodeString would allocate a buffer of whatever length the untrusted packet declares.
	n, err := c.dec.DecodeBytesLen()
	if c.bad = c.bad || err != nil || n < 0 || n > maxNameBytes; !c.bad {
		b := make([]byte, n)
		c.bad = c.dec.ReadFull(b) != nil
		*v = string(b)
	}
}
