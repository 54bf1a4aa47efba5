// Package keyfile reads the file that gives the keys of one key limit their own amounts, and looks
// keys up in it. docs/reference/keys-file.md describes the format.
//
// A [List] holds the keys' text rather than their hashes, so it does not depend on the cluster's
// secret. It is immutable, and safe for concurrent use. list.go stores the entries, read.go checks
// the lines, layout.go finds the columns, numbers.go reads a spreadsheet's numbers, previous.go keeps
// the keys of bad lines, and alias.go handles hosts that share another host's line.
package keyfile

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"iter"
	"math/bits"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// List is the content of a file.
type List struct {
	// Skipped is the number of bad lines.
	Skipped int
	// Notes explain the first few lines that may be meant otherwise than they were read.
	Notes []string
	// Digest is equal for files that mean the same, whatever their order and spelling. It is not 0.
	Digest uint64

	limit    policy.Limit // the version of the limit for which the keys and amounts were parsed
	problems []string     // explain the first few bad lines
	count    int          // of the entries
	aliases  int          // the entries that are aliases
	dangling int          // the aliases that have no effect, because their target has no amounts
	kept     int          // the entries that come from the previous list, which are the last ones
	unended  bool         // the last line has no line end

	withoutKey map[uint64]int // counts the bad lines that have no valid key, by their hash

	// A map of a million keys would take about 100 MB, and the garbage collector would have to follow
	// its pointers. So the entries are packed into chunks, each as its key's length, its key, 1 + the
	// index of its amounts, and its line. An alias has 0 for its amounts, and ends with its target's length
	// and its target. The numbers are varints.
	chunks  [][]byte
	byText  table
	seed    maphash.Seed
	amounts []policy.Allowed
	samples []policy.Allowed
}

const chunkBits = 18

// place is the position of an entry: 1 + the index of its chunk, and in the low bits its offset.
type place uint32

// table is a hash table with linear probing, which is at most half full. 0 marks a free slot.
type table []place

func newTable(entries int) table { return make(table, 2*entries+1) }

// slot returns the slot whose entry satisfies is, or else the free slot where it would belong.
func (t table) slot(hash uint64, is func(place) bool) *place {
	i, _ := bits.Mul64(hash, uint64(len(t)))
	for t[i] != 0 && !is(t[i]) {
		if i++; i == uint64(len(t)) {
			i = 0
		}
	}
	return &t[i]
}

type entry struct {
	key     []byte
	target  []byte // nil unless the entry is an alias
	amounts int    // -1 for an alias
	line    int
	size    int // in bytes
}

func (l *List) at(p place) entry {
	b := l.chunks[p>>chunkBits-1][p%(1<<chunkBits):]
	key, end := textAt(b)
	amounts, n := binary.Uvarint(b[end:])
	line, m := binary.Uvarint(b[end+n:])
	e := entry{key: key, amounts: int(amounts) - 1, line: int(line), size: end + n + m}
	if amounts == 0 {
		e.target, n = textAt(b[e.size:])
		e.size += n
	}
	return e
}

// textAt returns the text that follows its length at the start of b, and the size of both.
func textAt(b []byte) (text []byte, size int) {
	length, start := binary.Uvarint(b)
	size = start + int(length)
	return b[start:size:size], size
}

func appendText(to, text []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(text))), text...)
}

func (l *List) slotOf(key []byte) *place {
	return l.byText.slot(maphash.Bytes(l.seed, key), func(p place) bool { return string(l.at(p).key) == string(key) })
}

// reserve makes room in the table for further keys.
func (l *List) reserve(more int) {
	if 2*(l.count+more) < len(l.byText) {
		return
	}
	l.byText = newTable(l.count + more)
	for p, e := range l.entries() {
		*l.slotOf(e.key) = p
	}
}

// store appends an entry, and returns its place.
func (l *List) store(e entry) place {
	switch n := len(l.chunks); {
	case n == 0:
		l.chunks = append(l.chunks, nil) // grows as needed, since most files are short
	case len(l.chunks[n-1])+len(e.key)+len(e.target)+4*binary.MaxVarintLen32 > 1<<chunkBits:
		l.chunks = append(l.chunks, make([]byte, 0, 1<<chunkBits))
	}
	chunk := &l.chunks[len(l.chunks)-1]
	p := place(len(l.chunks)<<chunkBits | len(*chunk))
	*chunk = appendText(*chunk, e.key)
	*chunk = binary.AppendUvarint(binary.AppendUvarint(*chunk, uint64(e.amounts+1)), uint64(e.line))
	if e.target != nil {
		*chunk = appendText(*chunk, e.target)
		l.aliases++
	}
	l.count++
	return p
}

// entries yields the entries in the order of the file.
func (l *List) entries() iter.Seq2[place, entry] {
	return func(yield func(place, entry) bool) {
		for i, chunk := range l.chunks {
			for offset := 0; offset < len(chunk); {
				p := place((i+1)<<chunkBits | offset)
				e := l.at(p)
				offset += e.size
				if !yield(p, e) {
					return
				}
			}
		}
	}
}

// Len returns the number of keys, including aliases.
func (l *List) Len() int {
	if l == nil {
		return 0
	}
	return l.count - l.dangling
}

// Report explains the first few bad lines, and counts the others.
func (l *List) Report() (lines []string) {
	for _, problem := range l.problems {
		lines = append(lines, "skipped "+problem)
	}
	if more := l.Skipped - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("skipped %d more lines", more))
	}
	return lines
}

// Problems explains the first few bad lines.
func (l *List) Problems() []string { return l.problems }

// Find returns the amounts of a key in canonical form, or nil. An alias has none. It does not allocate.
func (l *List) Find(key []byte) *policy.Allowed {
	if p := *l.slotOf(key); p != 0 {
		if e := l.at(p); e.target == nil {
			return &l.amounts[e.amounts]
		}
	}
	return nil
}

// ByHash builds an index, and returns a function that finds a key by its hash. That function returns
// nil for an unknown hash. Its caller must not change the key.
func (l *List) ByHash(hash func(key []byte) uint64) func(uint64) []byte {
	index := newTable(l.count)
	for p, e := range l.entries() {
		*index.slot(hash(e.key), func(place) bool { return false }) = p
	}
	return func(wanted uint64) []byte {
		if p := *index.slot(wanted, func(p place) bool { return hash(l.at(p).key) == wanted }); p != 0 {
			return l.at(p).key
		}
		return nil
	}
}

// Samples returns the amounts of one key for each combination of periods that the file has. It
// returns nil for a nil List.
func (l *List) Samples() []policy.Allowed {
	if l == nil {
		return nil
	}
	return l.samples
}

// Fits reports whether the list is valid for a version of a limit. It is not if that version forms its
// keys in another way, or counts another unit.
func (l *List) Fits(limit *policy.Limit) bool {
	return l.limit.Name == limit.Name && l.limit.Unit == limit.Unit && l.limit.DescribeKey() == limit.DescribeKey()
}

// cutKeys is how many keys at the end of a file must be gone for it to count as cut off at the end
// of a line. A shorter cut is more likely to be an edit.
const cutKeys = 100

// LooksCutOff reports whether the list seems to be only the beginning of a new version of before.
// Such a list has fewer keys, and lacks the last keys of before. One key suffices if the file has also
// lost its last line end.
func (l *List) LooksCutOff(before *List) bool {
	last := cutKeys
	if l.unended && !before.unended {
		last = 1
	}
	left := before.count - before.kept
	if l.count-l.kept >= left || left <= last {
		return false
	}
	for _, e := range before.entries() {
		if left--; left < last && e.line != keptLine && l.hasLine(e.key) {
			return false
		}
	}
	return true
}

func (l *List) hasLine(key []byte) bool {
	p := *l.slotOf(key)
	return p != 0 && l.at(p).line != keptLine
}
