package spending

import (
	"encoding/binary"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// A basic line is a sequence of varints: team, model, the counts of calls, the set of kinds, and the
// count and cost of each kind. A full line continues with the remaining fields of [Line].

type writer struct {
	out   []byte
	names map[string]int64 // dictionary: a name is written out on first use, after its new index, and later by index alone
}

func (w *writer) numbers(all ...int64) {
	for _, n := range all {
		w.out = binary.AppendUvarint(w.out, uint64(n))
	}
}

func (w *writer) name(name string) {
	if n, ok := w.names[name]; ok {
		w.numbers(n)
		return
	}
	if w.names == nil {
		w.names = map[string]int64{}
	}
	w.numbers(int64(len(w.names)), int64(len(name)))
	w.names[name], w.out = int64(len(w.names)), append(w.out, name...)
}

func (w *writer) head(l *Line, kinds int64) {
	w.name(l.Team)
	w.name(l.Model)
	w.numbers(l.Calls, l.Estimated, l.Unpriced, kinds)
}

func (w *writer) line(l *Line) {
	var kinds int64
	for k, n := range l.Tokens {
		kinds |= min(n, 1) << k
	}
	w.head(l, kinds)
	for k, n := range l.Tokens {
		if n > 0 {
			w.numbers(n, l.Costs[k].Micro, l.Costs[k].Pico)
		}
	}
}

func (w *writer) fullLines(lines []*Line) {
	w.numbers(int64(len(lines)))
	for _, l := range lines {
		w.line(l)
		w.numbers(l.Pending, l.EstimatedCost.Micro, l.EstimatedCost.Pico)
		for _, notes := range [...]Notes{l.Reasons, l.Ignored} {
			w.numbers(int64(len(notes)))
			for _, note := range notes {
				w.name(note.Text)
				w.numbers(note.Calls)
			}
		}
	}
}

type reader struct {
	rest   []byte
	names  []string
	failed bool
}

const anyNumber = 1<<63 - 1

// line reads a line whose kinds are below limit, and returns those kinds.
func (r *reader) line(l *Line, limit pricing.Kind) pricing.KindSet {
	*l = Line{Key: Key{r.name(), r.name()}, Calls: r.number(anyNumber), Estimated: r.number(anyNumber), Unpriced: r.number(anyNumber)}
	kinds := pricing.KindSet(r.number(1<<limit - 1))
	for k := range limit {
		if kinds.Has(k) {
			l.Tokens[k], l.Costs[k] = r.number(anyNumber), r.sum()
		}
	}
	return kinds
}

func (r *reader) fullLines(limit int64) (lines []*Line) {
	for n := r.number(limit); n > 0 && !r.failed; n-- {
		l := new(Line)
		r.line(l, pricing.Kinds)
		l.Pending, l.EstimatedCost = r.number(anyNumber), r.sum()
		for _, notes := range [...]*Notes{&l.Reasons, &l.Ignored} {
			for range r.number(maxNotes + 1) {
				notes.add(noteText(r.name()), r.number(anyNumber))
			}
		}
		lines = append(lines, l)
	}
	return lines
}

func (r *reader) sum() money.Sum {
	return money.Sum{Micro: r.number(anyNumber), Pico: r.number(999_999)}
}

func (r *reader) id() (id uint64) {
	if r.failed = r.failed || len(r.rest) < 8; !r.failed {
		id = binary.BigEndian.Uint64(r.rest)
		r.rest = r.rest[8:]
	}
	return id
}

func (r *reader) number(limit int64) int64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 || n > uint64(limit) {
		r.failed = true
		return 0
	}
	r.rest = r.rest[size:]
	return int64(n)
}

func (r *reader) name() string {
	n := r.number(int64(len(r.names)))
	if n == int64(len(r.names)) {
		size := int(r.number(pricing.MaxNameBytes))
		if size > len(r.rest) {
			r.failed = true
			size = 0
		}
		r.names, r.rest = append(r.names, string(r.rest[:size])), r.rest[size:]
	}
	return r.names[n]
}
