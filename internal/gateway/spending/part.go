package spending

import (
	"encoding/binary"

	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// partFormat is the header of a serialized part (one process's totals for a month). The body
// consists of the bill lines, encoded as varints.
const partFormat = "subak bill 1\n"

// IsMonth reports whether text is a month in the form 2026-03.
func IsMonth(text string) bool { return parts.IsMonth(text) }

// Encode implements [parts.Content].
func (d *monthTotals) Encode() (out []byte) {
	number := func(n int64) { out = binary.AppendUvarint(out, uint64(n)) }
	names := map[string]int64{} // dictionary: a name is written out on first use, after its new index, and later by index alone
	for _, l := range d.order {
		for _, name := range [...]string{l.Team, l.Model} {
			if n, ok := names[name]; ok {
				number(n)
				continue
			}
			number(int64(len(names)))
			number(int64(len(name)))
			names[name], out = int64(len(names)), append(out, name...)
		}
		var kinds int64
		for k, n := range l.Tokens {
			kinds |= min(n, 1) << k
		}
		for _, n := range [...]int64{l.Calls, l.Estimated, l.Unpriced, kinds} {
			number(n)
		}
		for k, n := range l.Tokens {
			if n > 0 {
				number(n)
				number(l.Costs[k].Micro)
				number(l.Costs[k].Pico)
			}
		}
	}
	return out
}

// decodeLines calls visit for each line in an untrusted body, and reports whether the body was
// valid. visit must not retain the line.
func decodeLines(body []byte, visit func(*Line)) bool {
	var l Line
	for r := (reader{rest: body}); len(r.rest) > 0; {
		if r.line(&l); r.failed {
			return false
		}
		visit(&l)
	}
	return true
}

type reader struct {
	rest   []byte
	names  []string
	failed bool
}

const anyNumber = 1<<63 - 1

func (r *reader) line(l *Line) {
	*l = Line{Key: Key{r.name(), r.name()}, Calls: r.number(anyNumber), Estimated: r.number(anyNumber), Unpriced: r.number(anyNumber)}
	kinds := r.number(1<<pricing.Kinds - 1)
	for k := range pricing.Kinds {
		if kinds>>k&1 == 1 {
			l.Tokens[k], l.Costs[k] = r.number(anyNumber), pricing.Sum{Micro: r.number(anyNumber), Pico: r.number(999_999)}
		}
	}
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
			r.failed, size = true, 0
		}
		r.names, r.rest = append(r.names, string(r.rest[:size])), r.rest[size:]
	}
	return r.names[n]
}
