package adapt

import (
	"encoding/binary"
	"time"

	"github.com/subak-io/subak/internal/base/decode"
)

// Report is what a node tells its peers about one origin. Its counts are totals since the node
// started, so a lost report loses nothing.
type Report struct {
	incarnation int64 // differs after a restart
	clock       int64 // milliseconds since then

	counts     counts
	inFlight   int64
	minLatency int64 // the level of the least recent latency, or 0
	callers    callers
	// partial is 1 while the node knows that the stated quotas are not for all traffic. A node with
	// few requests would take long to find that out by itself.
	partial int64

	decision decision
	age      int64 // of the decision, in milliseconds
}

// decision is the result of one step, whichever node took it.
type decision struct {
	step int64
	// Of two nodes that took the same step, the one that saw more answers is followed.
	responses, author int64
	estimator         Estimator
}

// reportFields bounds the numbers in a report, with room for a later release to add some.
const reportFields = 126

// fields lists a report's numbers in their order on the wire. New ones go at the end.
func (r *Report) fields(counts *[counters]int64, dst []*int64) []*int64 {
	d := &r.decision
	dst = append(dst, &r.incarnation, &r.clock, &r.inFlight, &r.minLatency, &r.age, &d.step, &d.responses, &d.author)
	for i := range counts {
		dst = append(dst, &counts[i])
	}
	for i := range r.callers {
		dst = append(dst, &r.callers[i].served, &r.callers[i].throttled)
	}
	return append(d.estimator.fields(dst), &r.partial)
}

// Append encodes the report: the count of its numbers, and then for each seven of them a byte
// that marks those that are not 0, which follow it as varints.
func (r Report) Append(dst []byte) []byte {
	var counts [counters]int64
	for i, n := range r.counts {
		counts[i] = int64(n)
	}
	if r.callers[0].throttled == 0 && r.decision.estimator.throttled == 0 {
		r.callers = callers{} // nobody asks who is throttled
	}
	fields := r.fields(&counts, make([]*int64, 0, reportFields))
	dst = append(dst, byte(len(fields)))
	marks := 0
	for i, f := range fields {
		if i%7 == 0 {
			marks, dst = len(dst), append(dst, 0)
		}
		if *f > 0 {
			dst[marks] |= 1 << (i % 7)
			dst = binary.AppendUvarint(dst, uint64(min(*f, maxAt(i))))
		}
	}
	return dst
}

// maxField bounds the numbers of a report, so that those of a thousand nodes can be added.
const maxField = 1 << 52

// maxAt bounds the number at a place in fields. Counts may be larger, since their sums saturate.
func maxAt(i int) int64 {
	const firstCount = 8
	if i >= firstCount && i < firstCount+counters {
		return countMask
	}
	return maxField
}

// Parse reads one report from the start of a peer's bytes, and returns what follows it.
func Parse(data []byte) (r Report, rest []byte, ok bool) {
	var counts [counters]int64
	fields := r.fields(&counts, make([]*int64, 0, reportFields))
	in := decode.VarintReader{Rest: data}
	var marks uint64
	for i := range int(in.Uint(reportFields)) {
		if i%7 == 0 {
			marks = in.Uint(1<<7 - 1)
		}
		if marks>>(i%7)&1 == 0 {
			continue
		}
		if n := int64(in.Uint(uint64(maxAt(i)))); i < len(fields) {
			*fields[i] = n
		}
	}
	for i, n := range counts {
		r.counts[i] = uint64(n) & countMask
	}
	if in.Failed || !r.decision.estimator.valid() {
		return Report{}, nil, false
	}
	r.age = min(r.age, longest.Milliseconds())
	return r, in.Rest, true
}

func millis(n int64) time.Duration { return time.Duration(mulDiv(n, int64(time.Millisecond), 1)) }
