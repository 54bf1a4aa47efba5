package keyed

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"
	"unsafe"

	"github.com/subak-io/subak/internal/base/paged"
	"github.com/subak-io/subak/internal/base/prefetch"
)

const (
	ways     = 8   // buckets of one set
	perKey   = 2   // buckets for each key that a table is sized for
	busy     = 1   // the key of a bucket that is being reassigned
	attempts = 4   // maximum number of times that one call looks up its bucket after losing a race
	setBytes = 256 // size of one set in bytes

	pageSets = paged.Bytes / setBytes
)

// MaxCap bounds Terms.Cap and Terms.Need.
const MaxCap = 1 << 60

// Terms are the inputs of one decision.
type Terms struct {
	Credit uint64 // the total credit granted to each bucket so far; wraps around
	Cap    uint64 // the bucket size, up to MaxCap
	Need   uint64 // the request's cost, 1..MaxCap
	// Late is the credit that a bucket earns during the longest tolerated pause of a caller, up to
	// MaxCap. A caller whose Credit is stale may see an apparent debt of that size. A debt larger
	// than both Late and Cap is taken to mean that Credit has wrapped around.
	Late uint64
	// Start is the initial content of a new key's bucket. It is limited to Cap, and raised to at
	// least Need.
	Start uint64
}

// first returns the number of tokens with which a new key's bucket starts.
func (c Terms) first() uint64 { return max(min(c.Start, c.Cap), c.Need) }

// Table is a bounded table of buckets. The zero value is unusable.
type Table struct {
	sets    uint64
	id      uint64 // random; also stored in each bucket, to check that a Place points into this table
	pages   paged.Array[[pageSets]set]
	evicted atomic.Int64
}

// set is the buckets that one key can map to. A bucket is half a cache line, so a hit on the first
// probe reads one line.
type set [ways]Bucket

// Bucket is one slot of a table. Its key can change.
type Bucket struct {
	key  atomic.Uint64 // 0 is none
	used atomic.Uint64 // credit spent
	// offered is the credit that would be spent if the work passed to Ask had been admitted too. It
	// is meaningful only while it exceeds the credit actually spent.
	offered atomic.Uint64
	table   uint64 // Table.id
}

// New returns a table for a number of keys, at least one.
func New(keys int) *Table {
	sets := max(1, (keys*perKey+ways-1)/ways)
	t := &Table{sets: uint64(sets), id: maphash.String(maphash.MakeSeed(), "")}
	t.pages.Init((sets+pageSets-1)/pageSets, func(page *[pageSets]set, _ uint64) {
		for i := range pageSets * ways {
			page[i/ways][i%ways].table = t.id
		}
	})
	return t
}

// Bytes returns the table's size in memory once it is full.
func (t *Table) Bytes() int { return int(t.sets) * setBytes }

// Evicted returns the number of keys that were evicted to make space for new keys.
func (t *Table) Evicted() int64 { return t.evicted.Load() }

// spend returns a bucket's spent credit after it pays c.Need, and whether the bucket holds enough.
func (c Terms) spend(used uint64) (after uint64, ok bool) {
	if have := c.Credit - used; have > c.Cap && !c.inDebt(have) {
		used = c.Credit - c.Cap // discard the credit that overflowed the bucket
	}
	after = used + c.Need
	return after, int64(c.Credit-after) >= 0
}

// level returns the tokens in a bucket. The result is negative if the bucket is overdrawn, and can
// also be negative if the caller's timestamp is stale.
func (c Terms) level(used uint64) int64 {
	if have := c.Credit - used; have <= c.Cap || c.inDebt(have) {
		return int64(have)
	}
	return int64(c.Cap)
}

// idle returns a bucket's unspent credit, ignoring the cap. The bucket with the highest value has
// been idle for longest, and is evicted first.
func (c Terms) idle(used uint64) uint64 {
	have := c.Credit - used
	if c.inDebt(have) {
		return 0
	}
	return have
}

// inDebt reports whether a bucket has spent more than was granted.
func (c Terms) inDebt(have uint64) bool { return -have-1 < max(c.Cap, c.Late) }

// locate returns the set of a key, and the index in it to probe first.
func (t *Table) locate(key uint64) (*set, int) {
	hi, lo := bits.Mul64(key, t.sets)
	return &t.pages.At(hi / pageSets)[hi%pageSets], int(lo >> (64 - 3))
}

// Fetch prefetches the first bucket to probe for a key.
func (t *Table) Fetch(key uint64) {
	hi, lo := bits.Mul64(key, t.sets)
	if page := t.pages.Peek(hi / pageSets); page != nil {
		prefetch.Line(unsafe.Pointer(&page[hi%pageSets][lo>>(64-3)]))
	}
}

// find returns the bucket of a key, or nil. If the key temporarily has two buckets, all callers
// find the same one.
func (t *Table) find(key uint64) *Bucket {
	hi, lo := bits.Mul64(key, t.sets)
	page := t.pages.Peek(hi / pageSets)
	if page == nil {
		return nil
	}
	s, at := &page[hi%pageSets], lo>>(64-3)
	for i := range uint64(ways) {
		if b := &s[(at+i)%ways]; b.key.Load() == key {
			return b
		}
	}
	return nil
}

// Place caches the location of a key's bucket. It is a hint, checked against table and key
// at each use. The zero value is ready, and safe for concurrent use.
type Place struct{ bucket atomic.Pointer[Bucket] }

// Fetch prefetches the bucket into the CPU cache without waiting.
func (p *Place) Fetch() { prefetch.Line(unsafe.Pointer(p.bucket.Load())) }

// At returns the bucket that p points to, or nil if that bucket is not in this table. The bucket
// may belong to another key by now, which Bucket.Take detects.
func (t *Table) At(p *Place) *Bucket {
	if b := p.bucket.Load(); b != nil && b.table == t.id {
		return b
	}
	return nil
}

// First returns the first bucket to probe for a key. The bucket may belong to another key, which
// Bucket.Take detects.
func (t *Table) First(key uint64) *Bucket {
	s, at := t.locate(key)
	return &s[at]
}

// Remember stores the location of a bucket in p. b may be nil.
func (p *Place) Remember(b *Bucket) { p.bucket.Store(b) }

// Outcome is the result of a charge.
type Outcome uint8

// The outcomes.
const (
	Taken Outcome = iota
	Short         // the bucket does not hold enough
	Gone          // the bucket has another key; returned only by Bucket.Take
)

// Take charges and returns a key's bucket, creating it if needed. If concurrent calls reassign the
// bucket on every attempt, Take gives up and returns nil and Taken, which admits the request.
func (t *Table) Take(key uint64, c Terms) (*Bucket, Outcome) {
	for range attempts {
		b := t.find(key)
		if b == nil {
			b = t.install(key, c)
		}
		if out := b.Take(key, c); out != Gone {
			return b, out
		}
	}
	return nil, Taken
}

// Take charges the bucket if it still belongs to the given key. b may be nil.
func (b *Bucket) Take(key uint64, c Terms) Outcome {
	if b == nil {
		return Gone
	}
	for {
		u, a := b.used.Load(), b.offered.Load()
		if b.key.Load() != key {
			return Gone
		}
		after, ok := c.spend(u)
		if !ok {
			return Short
		}
		if !b.used.CompareAndSwap(u, after) {
			continue
		}
		// b.offered counts admitted and refused work together, so advance it too while it is ahead
		// of b.used.
		if ahead(a, after-c.Need) {
			b.offered.CompareAndSwap(a, a+c.Need)
		}
		return Taken
	}
}

// TryTake is one attempt at Take for a bucket without debts or refused work. The compiler can
// inline it. False is not a refusal.
func (b *Bucket) TryTake(key, credit, size, need uint64) bool {
	u := b.used.Load()
	have := min(int64(credit-u), int64(size))
	credit -= uint64(have)
	return have >= int64(need) && int64(b.offered.Load()-credit) <= 0 && b.key.Load() == key && b.used.CompareAndSwap(u, credit+need)
}

// Return refunds the amount need, which an earlier Take charged, if the bucket still belongs to the
// key. Call it at most once per Take. b may be nil.
func (b *Bucket) Return(key, need uint64) {
	if b == nil {
		return
	}
	for {
		u, a := b.used.Load(), b.offered.Load()
		if b.key.Load() != key {
			return
		}
		if b.used.CompareAndSwap(u, u-need) {
			if ahead(a, u) {
				b.offered.CompareAndSwap(a, a-need)
			}
			return
		}
	}
}

// ahead reports whether a is ahead of u, allowing for wraparound.
func ahead(a, u uint64) bool { return a-u-1 < 2*MaxCap }

// Return refunds the amount need, which an earlier Take charged, unless the key has been evicted
// since.
func (t *Table) Return(key, need uint64) { t.find(key).Return(key, need) }

// Ask records work that was refused by a limit other than the key's bucket. It reports whether the
// key's bucket could have paid for the work if all such work had been admitted. The caller counts
// the work as demand only then, so a key's demand never exceeds its limit. Ask returns true for an
// unknown key, and does not affect Take.
func (t *Table) Ask(key uint64, c Terms) bool {
	b := t.find(key)
	return b == nil || b.offer(key, c)
}

func (b *Bucket) offer(key uint64, c Terms) bool {
	for {
		a, u := b.offered.Load(), b.used.Load()
		if b.key.Load() != key {
			return true
		}
		maximum := c.Credit - uint64(min(c.level(a), c.level(u)))
		after, ok := c.spend(maximum)
		if !ok || b.offered.CompareAndSwap(a, after) {
			return ok
		}
	}
}

// Level returns a key's tokens, negative in debt. An unknown key has the initial tokens of a new
// key.
func (t *Table) Level(key uint64, c Terms) int64 {
	b := t.find(key)
	if b == nil {
		return int64(min(c.first(), c.Cap))
	}
	return c.level(b.used.Load())
}

// Owe charges a key c.Need even if that overdraws its bucket. The debt is limited to the larger of
// c.Cap and c.Late, because a larger debt would be mistaken for a wraparound of the credit.
func (t *Table) Owe(key uint64, c Terms) {
	for b := t.find(key); b != nil; {
		u := b.used.Load()
		level := max(c.level(u)-int64(c.Need), -int64(max(c.Cap, c.Late)/16*15)) // leaves a margin for callers with stale timestamps
		if b.key.Load() != key || b.used.CompareAndSwap(u, c.Credit-uint64(level)) {
			return
		}
	}
}
