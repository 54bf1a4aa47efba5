package spending

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// partFormat is the header of a serialized part (one process's totals for a month).
//
// The body is a list of basic lines (codec.go), which have no details, and only the first
// pricing.BasicKinds kinds. They hold all the money, with the other kinds merged into those.
//
// If that loses anything, an extension follows, which has all lines in full and the jobs. It is
// split into words of seven bytes, and each word is written as the cost of a kind whose count is 0,
// in further basic lines without calls. A reader uses the extension if it can decode it, and
// otherwise the basic lines. The shares of settled jobs come last, and may be absent.
const partFormat = "subak bill 1\n"

const (
	extensionVersion = 1
	wordBytes        = 7
)

// IsMonth reports whether text is a month in the form 2026-03.
func IsMonth(text string) bool { return parts.IsMonth(text) }

// Encode implements [parts.Content].
func (d *monthTotals) Encode() []byte {
	ids := slices.Sorted(maps.Keys(d.pending))
	lines := slices.DeleteFunc(slices.Clone(d.order), func(l *Line) bool { return l.Calls == 0 })
	estimates := lineSet{}
	for _, id := range ids {
		estimates.add(d.pending[id]...)
	}
	var w writer
	carrier, extended := Key{None, None}, len(d.settled) > 0
	for _, l := range slices.Concat(lines, estimates.sorted()) {
		basic := l.basic()
		w.line(&basic)
		carrier = l.Key // the lines of the extension repeat the last key
		basic.inferDetails()
		extended = extended || basic.Tokens != l.Tokens || basic.EstimatedCost != l.EstimatedCost || !slices.Equal(basic.Reasons, l.Reasons) || len(l.Ignored) > 0 || l.Pending > 0
	}
	if extended {
		w.embed(carrier, d.extension(lines, ids))
	}
	return w.out
}

func (d *monthTotals) extension(lines []*Line, pending []uint64) []byte {
	var w writer
	w.numbers(extensionVersion)
	w.fullLines(lines)
	w.numbers(int64(len(pending)))
	for _, id := range pending {
		w.out = binary.BigEndian.AppendUint64(w.out, id)
		w.fullLines(d.pending[id])
	}
	w.numbers(int64(len(d.settled)))
	for id := range d.settled {
		w.out = binary.BigEndian.AppendUint64(w.out, id)
	}
	w.out = binary.BigEndian.AppendUint64(w.out, d.rank)
	w.numbers(int64(len(d.shares)))
	for id, s := range d.shares {
		w.out = binary.BigEndian.AppendUint64(w.out, id)
		w.numbers(int64(len(s.lines)))
		w.out = append(w.out, s.lines...)
	}
	return w.out
}

// basic returns the line in its basic form. Money that is not for tokens goes under
// searches, the only such basic kind.
func (l *Line) basic() Line {
	b := Line{Key: l.Key, Calls: l.Calls, Estimated: l.Estimated, Unpriced: l.Unpriced}
	for k := range pricing.Kinds {
		to, n := k, l.Tokens[k]
		switch {
		case n == 0:
			continue
		case k < pricing.BasicKinds:
		case k.IsToken():
			to = k.General()
		default:
			to, n = pricing.Searches, 1-min(b.Tokens[pricing.Searches], 1) // a cost needs a count above 0
		}
		b.Tokens[to], b.Costs[to] = money.Add(b.Tokens[to], n), b.Costs[to].Plus(l.Costs[k])
	}
	return b
}

// inferDetails sets the fields that a basic line lacks, as far as they follow from the others.
func (l *Line) inferDetails() {
	if l.Estimated == l.Calls {
		l.EstimatedCost = l.Cost()
	}
	if l.Unpriced > 0 {
		l.Reasons = Notes{{NoPrices, l.Unpriced}}
	}
}

// embed writes an extension as basic lines, padded with zeros.
func (w *writer) embed(k Key, extension []byte) {
	for chunk := range slices.Chunk(extension, wordBytes*int(pricing.BasicKinds)) {
		w.head(&Line{Key: k}, 1<<((len(chunk)+wordBytes-1)/wordBytes)-1)
		for piece := range slices.Chunk(chunk, wordBytes) {
			var word [8]byte
			copy(word[:], piece)
			w.numbers(0, int64(binary.LittleEndian.Uint64(word[:])), 0)
		}
	}
}

// decodeBasic calls visit for each basic line in an untrusted body. It returns the extension, and
// whether the body was valid. visit must not retain the line.
func decodeBasic(body []byte, visit func(*Line)) (extension []byte, ok bool) {
	var l Line
	for r := (reader{rest: body}); len(r.rest) > 0; {
		kinds := r.line(&l, pricing.BasicKinds)
		if r.failed {
			return nil, false
		}
		if l.Calls > 0 {
			visit(&l)
			continue
		}
		for k := pricing.Kind(0); kinds.Has(k); k++ {
			extension = binary.LittleEndian.AppendUint64(extension, uint64(l.Costs[k].Micro))[:len(extension)+wordBytes]
		}
	}
	return extension, true
}

func isValid(body []byte) bool {
	_, ok := decodeBasic(body, func(*Line) {})
	return ok
}

// decodePart calls visit for each line of a valid body, except for the estimates of the jobs that
// it returns. visit must not retain the line.
func decodePart(body []byte, visit func(*Line)) jobs {
	extension, _ := decodeBasic(body, func(*Line) {})
	if lines, found, ok := decodeExtension(extension); ok {
		for _, l := range lines {
			visit(l)
		}
		return found
	}
	decodeBasic(body, func(l *Line) {
		l.inferDetails()
		visit(l)
	})
	return jobs{}
}

func decodeExtension(data []byte) (lines []*Line, found jobs, ok bool) {
	r := reader{rest: data}
	if r.number(anyNumber) != extensionVersion {
		return nil, found, false
	}
	lines, found = r.fullLines(anyNumber), newJobs()
	for n := r.number(maxPending); n > 0 && !r.failed; n-- {
		if id, estimate := r.id(), r.fullLines(maxJobLines+1); len(estimate) > 0 {
			found.pending[id] = estimate
		}
	}
	for n := r.number(maxSettled); n > 0 && !r.failed; n-- {
		found.settled[r.id()] = true
	}
	if r.failed {
		return nil, found, false
	}
	rank := r.id() // an extension without shares ends before this
	for n := r.number(maxItemized); n > 0 && !r.failed; n-- {
		id := r.id()
		size := int(r.number(anyNumber))
		if r.failed || size > len(r.rest) {
			break
		}
		found.shares[id] = share{rank, r.rest[:size]}
		r.rest = r.rest[size:]
	}
	return lines, found, true
}
