package table

// Shard is a counter shard: a number of units that a key has used, and the time at which they
// expire. A key's usage is the sum of its shards. Most keys have only one. The fields are packed
// into 24 bytes.
type Shard struct {
	ID     uint64 // identifies the key and its limit; never 0
	Tag    uint32 // distinguishes the shards of one ID, and is the same on all nodes
	endLow uint32
	word   uint64 // from the top bit: the amount, the high bits of the expiry, the level, the flags
}

// Flag is a boolean attribute of a shard.
type Flag uint64

// The flags. Only Persistent is replicated.
const (
	Writable   Flag = 1 << iota // this node has the right to increment the shard
	Dirty                       // the current amount has not been replicated yet
	Persistent                  // the shard is saved periodically, and not only when the node stops
)

const (
	levelShift, levelBits = 3, 4
	endShift, endBits     = 7, 10
	usedShift             = 17

	// MaxUsed is the maximum amount of a shard.
	MaxUsed = 1<<(64-usedShift) - 1
	// MaxLevel is the value of [Shard.Level] for a key that has used its entire limit.
	MaxLevel = 1<<levelBits - 1

	millisecond = 1_000_000
	maxEnd      = 1<<(32+endBits) - 1 // ms: 139 years
)

// Used returns the shard's amount.
func (s *Shard) Used() int64 { return int64(s.word >> usedShift) }

// SetUsed sets the amount, clamped to the range from 0 to MaxUsed.
func (s *Shard) SetUsed(n int64) {
	s.word = s.word&(1<<usedShift-1) | uint64(min(max(n, 0), MaxUsed))<<usedShift
}

// End returns the shard's expiry time, in nanoseconds of the node's clock.
func (s *Shard) End() int64 {
	return int64(s.word>>endShift&(1<<endBits-1)<<32|uint64(s.endLow)) * millisecond
}

// SetEnd sets the expiry time, rounded up to a millisecond.
func (s *Shard) SetEnd(at int64) {
	ms := uint64(min((max(at, 0)+millisecond-1)/millisecond, maxEnd))
	s.endLow = uint32(ms)
	s.word = s.word&^((1<<endBits-1)<<endShift) | ms>>32<<endShift
}

// Level returns the fraction of its limit that the key had used when it was last charged, on a
// scale from 0 to MaxLevel. Eviction prefers low levels.
func (s *Shard) Level() int64 { return int64(s.word >> levelShift & MaxLevel) }

// SetLevel sets the level, clamped to the range from 0 to MaxLevel.
func (s *Shard) SetLevel(n int64) {
	s.word = s.word&^(MaxLevel<<levelShift) | uint64(min(max(n, 0), MaxLevel))<<levelShift
}

// Is reports whether the shard has a flag.
func (s *Shard) Is(f Flag) bool { return s.word&uint64(f) != 0 }

// Set sets flags.
func (s *Shard) Set(f Flag) { s.word |= uint64(f) }

// Clear clears flags.
func (s *Shard) Clear(f Flag) { s.word &^= uint64(f) }
