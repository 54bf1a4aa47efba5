// Package repeat recognises a request that was refused and comes again before its Retry-After.
// A repeat is no new demand, and is admitted only from tokens above a reserve, which new
// requests may spend. Without that, the client that asks most often would get nearly every token.
//
// Everything is safe for concurrent use, and takes no lock.
package repeat

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
	"github.com/subak-io/subak/internal/base/paged"
)

// Table remembers, for a bounded number of refused requests, when their Retry-After
// ends. One word per entry: 30 bits are a tag of the key, two its state, and the low half
// is the instant in grains, modulo 2^32 (497 days; a mark left alone for exactly that long
// seems alive again for its few seconds). A pair of neighbouring words is one set; in a
// full set the mark that ends sooner is evicted. A lost mark makes a repeat count as new, a
// clash of tags makes a new request count as a repeat.
//
// Marks allocate the words: they are most of a limiter's memory, and many budgets refuse little.
type Table struct {
	size  int // a power of two
	words paged.Array[page]
}

const pageWords = paged.Bytes / 8

type page [pageWords]atomic.Uint64

const (
	grain     = int64(10 * time.Millisecond)
	grainsMax = uint32(int64(time.Hour) / grain)
)

// NewTable returns a table of at least n entries.
func NewTable(n int) *Table {
	t := &Table{size: 1 << bits.Len(uint(max(n, 2)-1))}
	t.words.Init(max(t.size/pageWords, 1), nil)
	return t
}

// Size returns the number of entries.
func (t *Table) Size() int { return t.size }

// Mix makes one key of client and class (the finaliser of splitmix64).
func Mix(client uint64, class int) uint64 {
	x := client + uint64(class+1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// pageOf returns the index of a key's page.
func (t *Table) pageOf(key uint64) uint64 { return key & uint64(t.size-1) / pageWords }

func (t *Table) setOf(words *page, key uint64) (a, b *atomic.Uint64) {
	i := key & uint64(t.size-1) % pageWords
	return &words[i], &words[i^1]
}

// left returns the grains until a word's mark ends; 0 when it is over or empty.
func left(now int64, w uint64) uint32 {
	d := uint32(w) - uint32(now/grain)
	if w == 0 || d > grainsMax {
		return 0
	}
	return d
}

// markState is what is known of the sender of a request.
type markState uint8

const (
	unmarked markState = iota
	// refusedOnce ends with an admission, since the request is then done.
	refusedOnce
	// impatient: it was refused again before its time. An admission does not end the mark,
	// or a client in a loop would turn every admission into new demand.
	impatient
	// watched: its impatient mark expired, and it is treated as impatient for one more
	// period.
	watched
	// due is never stored: an impatient mark has just run out. This one request is
	// new, as that of a client that had waited would be.
	due
	// waited is never stored either: the sender was refused once, and has obeyed Retry-After.
	waited
)

const (
	stateShift = 32
	tagShift   = 34
	stateBits  = 3 << stateShift
	dueGrains  = uint32(int64(time.Second) / grain)
)

// Mark is an entry as it was found. The zero value is none.
type Mark struct {
	word  *atomic.Uint64
	was   uint64
	state markState
}

// Repeat reports whether the request is a repeat.
func (m Mark) Repeat() bool { return m.state != unmarked && m.state < due }

// Impatient reports whether the request has been refused as a repeat before.
func (m Mark) Impatient() bool { return m.state == impatient }

// Waited reports whether the sender was refused once, and has obeyed Retry-After.
func (m Mark) Waited() bool { return m.state == waited }

// Known reports whether the request was refused before.
func (m Mark) Known() bool { return m.state != unmarked }

// Find returns the mark of a request.
func (t *Table) Find(now int64, key uint64) Mark {
	words := t.words.Peek(t.pageOf(key))
	if words == nil {
		return Mark{} // nothing was ever marked there
	}
	word, other := t.setOf(words, key)
	w := word.Load()
	if (w^key)>>tagShift != 0 {
		if word, w = other, other.Load(); (w^key)>>tagShift != 0 {
			return Mark{}
		}
	}
	switch state := markState(w & stateBits >> stateShift); {
	case left(now, w) > 0:
		return Mark{word, w, state}
	case state == impatient && uint32(now/grain)-uint32(w) < dueGrains:
		return Mark{word, w, due}
	case state == refusedOnce:
		return Mark{word, w, waited}
	}
	return Mark{}
}

// Admitted notes that the request has passed.
func (m Mark) Admitted(now int64) {
	switch m.state {
	case refusedOnce, waited:
		m.word.CompareAndSwap(m.was, 0)
	case due:
		m.watch(now, 0)
	}
}

// RefusedAgain notes the refusal of a repeat. Only the first one writes.
func (m Mark) RefusedAgain() {
	if m.state != impatient {
		m.word.CompareAndSwap(m.was, m.was&^stateBits|uint64(impatient)<<stateShift)
	}
}

// Refused notes the refusal of a request that is no repeat, and its Retry-After.
func (t *Table) Refused(now int64, key uint64, m Mark, after time.Duration) {
	if m.state == due {
		m.watch(now, after)
		return
	}
	a, b := t.setOf(t.words.At(t.pageOf(key)), key)
	// A key keeps its word: Find looks no further than the first with its tag.
	if wa, wb := a.Load(), b.Load(); (wa^key)>>tagShift != 0 && ((wb^key)>>tagShift == 0 || left(now, wa) > left(now, wb)) {
		a = b
	}
	a.Store(markWord(now, key, refusedOnce, after))
}

// watch renews a mark that is due.
func (m Mark) watch(now int64, after time.Duration) {
	m.word.CompareAndSwap(m.was, markWord(now, m.was, watched, after))
}

// markWord returns a mark that lasts until the end of the Retry-After that the
// client is told, which is in whole seconds.
func markWord(now int64, key uint64, state markState, after time.Duration) uint64 {
	secs := max(1, (after+time.Second-1)/time.Second)
	g := min(uint32(int64(secs*time.Second)/grain), grainsMax)
	return key>>tagShift<<tagShift | uint64(state)<<stateShift | uint64(uint32(now/grain)+g)
}

// reserveParts sizes the reserve: this part of a bucket, or of a second of its rate
// if that is less. Repeats wait for the reserve to fill whenever a share grows.
const reserveParts = 4

// Payer returns the class that can pay for a repeat and still keep its reserve, or -1. The
// reserve takes at most half of the room above the request, because a bucket that had to be
// full would overflow.
func (m Mark) Payer(v bucket.View, class int, cost int64) int {
	minimum := int64(0)
	if m.state != refusedOnce {
		minimum = 2 * cost * bucket.Unit // or a small bucket would have no reserve at all
	}
	return v.Payer(class, func(k int, kept int64) bool {
		need, size := cost*bucket.Unit+kept, v.Size(k)
		reserve := min(size, int64(v.Rate(k))) / (reserveParts * bucket.Unit) * bucket.Unit
		want := need + min(max(reserve, minimum), (size-need)/2)
		return need <= size && v.Has(k, want) && v.Has(bucket.Budget, want)
	})
}
