package keyed

import (
	"testing"

	"pgregory.net/rapid"
)

// model is a slow reference implementation: an unordered list of buckets for each set, with
// explicitly refilled tokens. It shares only the mapping of keys to sets with the table.
type model struct {
	sets    map[*set][]entry
	table   *Table
	credit  uint64
	evicted int64
}

type entry struct {
	key     uint64
	tokens  int64 // kept at most cap
	virtual int64 // the tokens that would be left if all offered work had been admitted; used only while below tokens
	idle    uint64
}

// grant adds credit to every bucket.
func (m *model) grant(credit, cap uint64) {
	m.credit += credit
	for _, es := range m.sets {
		for i := range es {
			e := &es[i]
			e.tokens = min(e.tokens+int64(credit), int64(cap))
			e.virtual = min(e.virtual+int64(credit), int64(cap))
			e.idle += credit
		}
	}
}

// recap clamps the tokens of every bucket to a new bucket size.
func (m *model) recap(cap uint64) { m.grant(0, cap) }

func (m *model) find(key uint64) *entry {
	s, _ := m.table.locate(key)
	for i, e := range m.sets[s] {
		if e.key == key {
			return &m.sets[s][i]
		}
	}
	return nil
}

// take returns the outcome of a request, and applies it to the model.
func (m *model) take(key, need uint64) Outcome {
	e := m.find(key)
	if e == nil {
		e = m.begin(key, need)
	}
	if e.tokens < int64(need) {
		return Short
	}
	// The first request to a full bucket discards the credit that overflowed while the bucket was
	// idle.
	e.idle = uint64(max(0, min(int64(e.idle), e.tokens)-int64(need)))
	if e.virtual < e.tokens {
		e.virtual -= int64(need)
	}
	e.tokens -= int64(need)
	return Taken
}

func (m *model) begin(key, need uint64) *entry {
	s, _ := m.table.locate(key)
	fresh := entry{key: key, tokens: int64(need), virtual: int64(need), idle: need}
	if len(m.sets[s]) < ways {
		m.sets[s] = append(m.sets[s], fresh)
		return &m.sets[s][len(m.sets[s])-1]
	}
	m.evicted++
	maximum := uint64(0)
	for _, e := range m.sets[s] {
		maximum = max(maximum, e.idle)
	}
	// If several keys have been idle equally long, the model evicts the one that the table evicted.
	for i, e := range m.sets[s] {
		if e.idle == maximum && m.table.find(e.key) == nil {
			m.sets[s][i] = fresh
			return &m.sets[s][i]
		}
	}
	return nil
}

func (m *model) ask(key, need uint64) bool {
	e := m.find(key)
	if e == nil {
		return true
	}
	have := min(e.virtual, e.tokens)
	if have < int64(need) {
		return false
	}
	e.virtual = have - int64(need)
	return true
}

// takeByAnyPath charges a key with Table.Take, or first tries a fast path with or without a cached
// Place, as decisions do.
func takeByAnyPath(table *Table, p *Place, how int, key uint64, c Terms) Outcome {
	out := Gone
	switch how {
	case 0:
		p.Fetch()
		out = table.At(p).Take(key, c)
	case 1:
		out = table.First(key).Take(key, c)
	}
	if out == Gone {
		var b *Bucket
		b, out = table.Take(key, c)
		p.Remember(b)
	}
	return out
}

func TestTableMatchesTheReferenceModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := New(rapid.SampledFrom([]int{1, 4, 40}).Draw(t, "keys"))
		m := &model{sets: map[*set][]entry{}, table: table}
		m.credit = rapid.SampledFrom([]uint64{0, 1 << 63, 1<<64 - 50}).Draw(t, "credit") // it wraps around
		cap := uint64(60)
		keys := make([]uint64, 24) // as many as three sets hold
		for i := range keys {
			keys[i] = rapid.Uint64Range(2, 1<<64-1).Draw(t, "key")
		}
		taken := map[uint64][]uint64{} // the charges that may be refunded
		other := New(40)
		places := make([]Place, 4) // each Place points to the bucket of its last lookup, which may be in another table
		for range 200 {
			key := rapid.SampledFrom(keys).Draw(t, "which")
			c := Terms{Credit: m.credit, Cap: cap, Need: rapid.Uint64Range(1, 20).Draw(t, "need")}
			switch rapid.SampledFrom([]string{"take", "take", "take", "grant", "recap", "return", "ask", "level"}).Draw(t, "step") {
			case "grant":
				m.grant(rapid.SampledFrom([]uint64{1, 3, 10, 100}).Draw(t, "granted"), cap)
			case "recap":
				// Only ever lower the cap. The table clamps a bucket when it next reads it, so
				// unlike the model it would miss a cap that is lowered and raised again.
				cap = rapid.Uint64Range(20, cap).Draw(t, "cap")
				m.recap(cap)
			case "take":
				known := m.find(key) != nil
				p := &places[rapid.IntRange(0, len(places)-1).Draw(t, "place")]
				if rapid.IntRange(0, 9).Draw(t, "elsewhere") == 0 {
					b, _ := other.Take(key, c)
					p.Remember(b)
				}
				got := takeByAnyPath(table, p, rapid.IntRange(0, 2).Draw(t, "how"), key, c)
				if want := m.take(key, c.Need); got != want {
					t.Fatalf("take %+v of %x: %v, want %v", c, key, got, want)
				}
				if !known {
					delete(taken, key)
				}
				if got == Taken {
					taken[key] = append(taken[key], c.Need)
				}
			case "return":
				if list := taken[key]; len(list) > 0 {
					need := list[len(list)-1]
					taken[key] = list[:len(list)-1]
					table.Return(key, need)
					if e := m.find(key); e != nil {
						if e.virtual < e.tokens {
							e.virtual += int64(need)
						}
						e.tokens, e.idle = min(e.tokens+int64(need), int64(cap)), e.idle+need
					}
				}
			case "ask":
				if got, want := table.Ask(key, c), m.ask(key, c.Need); got != want {
					t.Fatalf("ask %+v of %x: %v, want %v", c, key, got, want)
				}
			case "level":
				want := int64(c.Need)
				if e := m.find(key); e != nil {
					want = e.tokens
				}
				if got := table.Level(key, c); got != want {
					t.Fatalf("level %+v of %x: %d, want %d", c, key, got, want)
				}
			}
			if table.Evicted() != m.evicted {
				t.Fatalf("%d evicted, want %d", table.Evicted(), m.evicted)
			}
		}
	})
}

func TestAPlaceIsOfOneTableOnly(t *testing.T) {
	tables := []*Table{New(1), New(4), New(1000)}
	c := Terms{Credit: 100, Cap: 10, Need: 1}
	for i, of := range tables {
		for key := range uint64(50) {
			b, _ := of.Take(key*1e17+2, c)
			var p Place
			if of.At(&p) != nil {
				t.Fatal("the zero Place points to a bucket")
			}
			p.Remember(b)
			for j, in := range tables {
				if got := in.At(&p); (got == b) != (i == j) || got != nil && got != b {
					t.Fatalf("a bucket of table %d looked for in table %d: %p, and it is %p", i, j, got, b)
				}
			}
			p.Remember(nil)
			p.Fetch() // an empty Place
			if of.At(&p) != nil {
				t.Fatal("a Place set to nil points to a bucket")
			}
		}
	}
	for _, edge := range []*Bucket{tables[1].First(0), tables[1].First(1<<64 - 1)} {
		var p Place
		p.Remember(edge)
		if tables[1].At(&p) != edge {
			t.Error("the first or the last bucket is not found")
		}
	}
}
