package wire

import (
	"math"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
)

const (
	maxInt = math.MaxInt64 / 4
	// maxSpan bounds durations. It exceeds the lifetime of any debt, and keeps sums of times within
	// 63 bits.
	maxSpan = 32 * count.MaxPeriod
)

// Coder either encodes or decodes fields. After an error it decodes zeros. It is not safe for
// concurrent use.
type Coder struct {
	writes bool
	bytes  []byte // what was written, or is left to read
	bad    bool
}

// NewWriter returns a coder that writes.
func NewWriter() *Coder { return &Coder{writes: true} }

// NewReader returns a coder that decodes the bytes passed to Load.
func NewReader() *Coder { return &Coder{} }

// Load starts reading b.
func (c *Coder) Load(b []byte) { c.bytes, c.bad = b, false }

// OK reports whether all fields so far were complete and within their bounds.
func (c *Coder) OK() bool { return !c.bad }

// Next reads the kind of the next item, and reports whether there is one.
func (c *Coder) Next() (k Kind, ok bool) {
	if c.bad || len(c.bytes) == 0 {
		return 0, false
	}
	choice(c, &k, kinds)
	return k, !c.bad
}

// BeginsWith reports whether the next item has the given kind, without reading it.
func (c *Coder) BeginsWith(k Kind) bool { return len(c.bytes) > 0 && c.bytes[0] == byte(k) }

// Begin writes the kind of an item, and returns c for its fields.
func (c *Coder) Begin(k Kind) *Coder {
	choice(c, &k, kinds)
	return c
}

// Take returns what was written since the last call. It is valid until the next write.
func (c *Coder) Take() []byte {
	b := c.bytes
	c.bytes = b[:0]
	return b
}

func (c *Coder) fail() { c.bad = true }

func (c *Coder) word(v *uint64) {
	if c.writes {
		c.bytes = appendUint(c.bytes, *v)
		return
	}
	n, size := parseUint(c.bytes)
	if size == 0 || c.bad {
		n = 0
		c.bad = true
	}
	*v = n
	c.bytes = c.bytes[size:]
}

// bounded encodes or decodes a number from 0 to limit. Encoding clamps the value, and decoding
// rejects a larger one.
func (c *Coder) bounded(v *int64, limit int64) {
	n := uint64(min(max(*v, 0), limit))
	c.word(&n)
	if n > uint64(limit) {
		n = 0
		c.bad = true
	}
	if !c.writes {
		*v = int64(n)
	}
}

// Int encodes or decodes a number from 0 to limit.
func (c *Coder) Int(v *int, limit int) {
	n := int64(*v)
	c.bounded(&n, int64(limit))
	if !c.writes {
		*v = int(n)
	}
}

func choice[T ~uint8](c *Coder, v *T, count T) {
	n := int64(*v)
	c.bounded(&n, int64(count)-1)
	*v = T(n)
}

func (c *Coder) id(v *uint64) {
	c.word(v)
	if *v == 0 {
		c.fail()
	}
}

func (c *Coder) amount(v *int64)       { c.bounded(v, table.MaxUsed) }
func (c *Coder) span(v *time.Duration) { c.bounded((*int64)(v), int64(maxSpan)) }

func (c *Coder) tag(v *uint32) {
	n := int64(*v)
	c.bounded(&n, math.MaxUint32)
	*v = uint32(n)
}

func (c *Coder) flag(v *bool) {
	var n int64
	if *v {
		n = 1
	}
	c.bounded(&n, 1)
	*v = n == 1
}

func (c *Coder) rule(r *count.Rule) {
	choice(c, &r.Kind, count.Kinds)
	c.flag(&r.Strict)
	c.flag(&r.Sum)
	c.amount(&r.Limit)
	c.amount(&r.Burst)
	// A period is a whole number of microseconds unless the rule is strict, so its lowest bit is free for another use.
	period := r.Period
	if !r.Strict {
		period = max(period&^1, 2)
		if r.Unconserved {
			period = min(period|1, count.MaxPeriod-1) // a reader that ignores the bit refuses a longer period
		}
	}
	c.span(&period)
	// A bucket has no window. Its field repeats whether it is conserved, for a reader that ignores that bit.
	left := r.WindowLeft
	if r.IsConservedBucket() {
		left = 1
	}
	c.span(&left)
	if !c.writes {
		r.Period, r.WindowLeft, r.Unconserved = period, left, false
		if !r.Strict {
			r.Period, r.Unconserved = period&^1, period&1 != 0
		}
		if r.Kind == count.Bucket {
			r.WindowLeft = 0
		}
	}
	if !r.Valid() {
		c.fail()
	}
}

func (c *Coder) class(class *count.Class, r *count.Rule) {
	c.bounded(&class.Number, count.MaxClasses)
	c.bounded(&class.Reserve, count.Whole)
	c.bounded(&class.Leaves, count.Whole)
	c.bounded(&class.LeavesInOverload, count.Whole)
	if !class.Valid(r) {
		c.fail()
	}
}
