// Package repeat detects repeats: refused requests that are retried before their Retry-After. A
// repeat does not count as new demand, and is admitted only from the tokens above a reserve that
// new requests may spend. Otherwise the client that retries most often would get nearly every
// token. Package admit consults the [Table] for each request that has a client hash.
//
// Everything is safe for concurrent use, and takes no lock.
package repeat

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/paged"
)

// Table stores, for a bounded number of refused requests, a mark with the time at which their
// Retry-After ends. A mark is one 64-bit word: 30 bits of the key as a tag, two bits of state, and
// the expiry time in grains of 10 ms, modulo 2^32. (That time wraps around after 497 days, when an
// untouched mark appears valid again for a few seconds.) A key may use either of two adjacent
// words; if both are taken, the mark that expires sooner is evicted. A lost mark makes an early
// retry count as new, and a tag collision makes a new request count as an early retry.
//
// The table's memory is allocated on first use, because it would be most of a limiter's memory and
// many budgets refuse few requests.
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

// Mix hashes client and class into one key (the finaliser of splitmix64).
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

// left returns the time until the mark in word w expires, in grains of 10 ms. It is 0 if the mark
// has expired or w is empty.
func left(now int64, w uint64) uint32 {
	d := uint32(w) - uint32(now/grain)
	if w == 0 || d > grainsMax {
		return 0
	}
	return d
}

// markState records how the sender of a refused request has retried so far.
type markState uint8

const (
	unmarked markState = iota
	// refusedOnce means that the request was refused once. An admission clears the mark, since the
	// request is then done.
	refusedOnce
	// impatient means that a retry before the Retry-After was refused too. An admission does not
	// clear the mark, because a client that retries in a loop would then turn every admission into
	// new demand.
	impatient
	// watched means that the Retry-After of a sender in the state impatient has passed. Its retries
	// still count as early for one more Retry-After period.
	watched
	// due means that the Retry-After of a sender in the state impatient has just passed. This one
	// request counts as new, like the request of a client that waited. The state is derived and
	// never stored.
	due
	// waited means that the sender was refused once and has obeyed Retry-After. The state is
	// derived and never stored.
	waited
	// overtaken means that the request was waiting already when a later one of its sender was refused.
	// The stored mark belongs to that later request. The state is derived and never stored.
	overtaken
)

const (
	stateShift = 32
	tagShift   = 34
	stateBits  = 3 << stateShift
	dueGrains  = uint32(int64(time.Second) / grain)
)

// Mark is a snapshot of a request's entry in the Table. The zero value means no entry.
type Mark struct {
	word  *atomic.Uint64
	was   uint64
	state markState
}

// Repeat reports whether the request is a retry that arrived before its Retry-After.
func (m Mark) Repeat() bool { return m.state != unmarked && m.state < due }

// Impatient reports whether an early retry of the request has already been refused.
func (m Mark) Impatient() bool { return m.state == impatient }

// Waited reports whether the sender was refused once, and has obeyed Retry-After.
func (m Mark) Waited() bool { return m.state == waited }

// Known reports whether the request was refused before.
func (m Mark) Known() bool { return m.state != unmarked }

// OfWaiting returns the mark for a request that has been waiting. Such a request was new when it
// arrived, so it is no early retry, and its outcome must not change the record of those that are.
func (m Mark) OfWaiting() Mark {
	if m.Repeat() {
		m.state = overtaken
	}
	return m
}

// Find returns the mark of a request.
func (t *Table) Find(now int64, key uint64) Mark {
	words := t.words.Peek(t.pageOf(key))
	if words == nil {
		return Mark{} // nothing was ever marked there
	}
	word, other := t.setOf(words, key)
	w := word.Load()
	if (w^key)>>tagShift != 0 {
		word, w = other, other.Load()
		if (w^key)>>tagShift != 0 {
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

// Admitted updates the mark after the request was admitted.
func (m Mark) Admitted(now int64) {
	switch m.state {
	case refusedOnce, waited:
		m.word.CompareAndSwap(m.was, 0)
	case due:
		m.watch(now, 0)
	}
}

// RefusedAgain records the refusal of an early retry. Only the first such refusal writes to the
// table.
func (m Mark) RefusedAgain() {
	if m.state != impatient {
		m.word.CompareAndSwap(m.was, m.was&^stateBits|uint64(impatient)<<stateShift)
	}
}

// Refused records the refusal of a request that is not an early retry, and its Retry-After.
func (t *Table) Refused(now int64, key uint64, m Mark, after time.Duration) {
	if m.state == overtaken {
		return
	}
	if m.state == due {
		m.watch(now, after)
		return
	}
	a, b := t.setOf(t.words.At(t.pageOf(key)), key)
	// Reuse the word that already has this key's tag, because Find stops at the first match.
	if wa, wb := a.Load(), b.Load(); (wa^key)>>tagShift != 0 && ((wb^key)>>tagShift == 0 || left(now, wa) > left(now, wb)) {
		a = b
	}
	a.Store(markWord(now, key, refusedOnce, after))
}

// watch renews the just-expired mark of a sender that retried too early, for one more Retry-After
// period and in the state watched.
func (m Mark) watch(now int64, after time.Duration) {
	m.word.CompareAndSwap(m.was, markWord(now, m.was, watched, after))
}

// markWord returns a mark that expires with the Retry-After sent to the client, which is rounded up
// to whole seconds.
func markWord(now int64, key uint64, state markState, after time.Duration) uint64 {
	secs := max(1, (after+time.Second-1)/time.Second)
	g := min(uint32(int64(secs*time.Second)/grain), grainsMax)
	return key>>tagShift<<tagShift | uint64(state)<<stateShift | uint64(uint32(now/grain)+g)
}

// reserveParts sizes the reserve of tokens that early retries must leave for new requests:
// 1/reserveParts of the bucket, or of the tokens earned in one second if that is less. The reserve
// is kept small because early retries have to wait for it to fill whenever the node's share grows.
const reserveParts = 4

// Payer returns the class that can pay for an early retry and still keep a reserve of tokens for
// new requests, or -1. The reserve is at most half of the bucket's size beyond the request's cost.
// If a retry needed a full bucket, tokens would overflow while it is refused.
func (m Mark) Payer(v bucket.View, class int, cost int64) int {
	minimum := int64(0)
	if m.state != refusedOnce {
		minimum = 2 * cost * bucket.Unit // without this minimum, a small bucket's reserve would round down to zero
	}
	return v.Payer(class, func(k int, kept int64) bool {
		need, size := cost*bucket.Unit+kept, v.Size(k)
		reserve := min(size, int64(v.Rate(k))) / (reserveParts * bucket.Unit) * bucket.Unit
		want := need + min(max(reserve, minimum), (size-need)/2)
		return need <= size && v.Has(k, want) && v.Has(bucket.Budget, want)
	})
}
