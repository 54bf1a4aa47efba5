package table

// Shard is an amount that a key has used, and the time at which it stops counting. A key's use is
// the sum of its lots. Most keys have one. The fields are packed into 24 bytes.
type Shard struct {
	ID     uint64 // of the key and its limit; never 0
	Tag    uint32 // tells the lots of one key apart, at all nodes
	endLow uint32
	word   uint64 // from the top: used, the high bits of the end, the level, the flags
}

// Flag is one bit that a lot carries.
type Flag uint64

// The flags. Only Lasting travels to other nodes.
const (
	Writable   Flag = 1 << iota // this node has the right to increment the lot
	Dirty                       // the other holders have not been sent its present amount
	Persistent                  // it is worth saving to disk
)

const (
	levelShift, levelBits = 3, 4
	endShift, endBits     = 7, 10
	usedShift             = 17

	// MaxUsed is the largest amount of a lot.
	MaxUsed = 1<<(64-usedShift) - 1
	// MaxLevel is the level of a key that has used its whole limit.
	MaxLevel = 1<<levelBits - 1

	millisecond = 1_000_000
	maxEnd      = 1<<(32+endBits) - 1 // ms: 139 years
)

// Used returns the lot's amount.
func (l *Shard) Used() int64 { return int64(l.word >> usedShift) }

// SetUsed sets the amount, within 0 and MaxUsed.
func (l *Shard) SetUsed(n int64) {
	l.word = l.word&(1<<usedShift-1) | uint64(min(max(n, 0), MaxUsed))<<usedShift
}

// End returns when the lot stops counting, in ns of the node's clock.
func (l *Shard) End() int64 {
	return int64(l.word>>endShift&(1<<endBits-1)<<32|uint64(l.endLow)) * millisecond
}

// SetEnd sets the end, rounded up to a millisecond.
func (l *Shard) SetEnd(at int64) {
	ms := uint64(min((max(at, 0)+millisecond-1)/millisecond, maxEnd))
	l.endLow = uint32(ms)
	l.word = l.word&^((1<<endBits-1)<<endShift) | ms>>32<<endShift
}

// Level returns how near the key was to its limit when it was last counted, up to MaxLevel.
func (l *Shard) Level() int64 { return int64(l.word >> levelShift & MaxLevel) }

// SetLevel sets the level, within 0 and MaxLevel.
func (l *Shard) SetLevel(n int64) {
	l.word = l.word&^(MaxLevel<<levelShift) | uint64(min(max(n, 0), MaxLevel))<<levelShift
}

// Is reports whether the lot has a flag.
func (l *Shard) Is(f Flag) bool { return l.word&uint64(f) != 0 }

// Set sets flags.
func (l *Shard) Set(f Flag) { l.word |= uint64(f) }

// Clear clears flags.
func (l *Shard) Clear(f Flag) { l.word &^= uint64(f) }
