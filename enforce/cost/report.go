package cost

import (
	"net/http"
	"strings"

	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// reportedCost collects the values that a response reports in the headers or JSON fields named by a
// rule. Streams repeat running totals, so the highest value of each field is kept.
type reportedCost struct {
	rule     *Rule
	scan     jsonscan.Scanner
	values   []int64 // indexed like rule.Fields
	seen     bool
	raisedIn int64 // number of the last JSON document (stream event) that raised the cost
	ended    bool  // the last event of the stream was seen
}

func (r *reportedCost) init(rule *Rule) {
	r.values = make([]int64, len(rule.Fields))
	r.rule = rule
	r.scan.Found = r.found
}

func (r *reportedCost) found(path, head []byte, _ int64) {
	r.ended = r.ended || llm.EndsStream(path, head)
	for i, field := range r.rule.Fields {
		if len(path) > 0 && string(path[1:]) == field {
			r.record(i, head)
		}
	}
}

func (r *reportedCost) readHeader(h http.Header) {
	if r.rule.Measure != Header {
		return
	}
	for i, name := range r.rule.Fields {
		for _, line := range h.Values(name) {
			for value := range strings.SplitSeq(line, ",") {
				r.record(i, []byte(strings.TrimSpace(value)))
			}
		}
	}
}

func (r *reportedCost) record(i int, value []byte) {
	v := jsonscan.Amount(value)
	if v > r.values[i] {
		r.values[i], r.raisedIn = v, r.scan.Documents
	}
	r.seen = r.seen || v >= 0
}

// total returns the cost that the response has reported, summed over all fields.
func (r *reportedCost) total() (sum int64) {
	for _, v := range r.values {
		sum += v
	}
	return sum
}
