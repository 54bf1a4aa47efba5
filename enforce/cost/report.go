package cost

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/subak-io/subak/enforce"
)

// report is what an answer has said about its cost so far. Streams repeat running totals,
// so the highest value of each field counts.
type report struct {
	rule     *Rule
	scan     scanner
	values   []int64 // by field of the rule, or by kind of token
	seen     bool
	seenIn   int64 // the document with the last value
	raisedIn int64 // the last document that raised the cost
	ended    bool  // the stream has sent its last event

	// The text that a model has generated.
	pieces, textBytes int64
	stale             bool  // some of it came after the last value
	audioUntil        int64 // the document after the last one with sound

	several   bool  // the answer has more than one choice
	oneChoice int64 // the highest choiceOutput

	steps            [2]int64 // the sums of stepInput and stepOutput in the document seenIn
	quotes, saysMore bool     // the answer has a quotation; it has anything else
}

func (r *report) init(rule *Rule) {
	r.rule, r.values, r.scan.found = rule, make([]int64, max(len(rule.Fields), total+1)), r.found
}

func (r *report) found(path, head []byte, size int64) {
	r.ended = r.ended || endsStream(path, head)
	if r.rule.Measure == JSON {
		for i, field := range r.rule.Fields {
			if len(path) > 0 && string(path[1:]) == field {
				r.note(i, string(head))
			}
		}
		return
	}
	if size == 0 || string(head) == "null" {
		return
	}
	kind := kindOf(path)
	r.quotes = r.quotes || kind == quotation
	r.saysMore = r.saysMore || kind != quotation && string(path) != ".object"
	switch {
	case kind <= total:
		r.note(kind, string(head))
	case kind == choice:
		r.several = r.several || string(head) != "0"
	case kind == choiceOutput:
		n, _ := strconv.ParseInt(string(head), 10, 64)
		r.oneChoice = max(r.oneChoice, n)
	case announcesAudio(path, head):
		r.audioUntil = r.scan.documents + 1
	case kind == generated:
		r.raisedIn = r.scan.documents
		r.pieces++
		if r.scan.documents >= r.audioUntil {
			r.textBytes += size
		}
		r.stale = r.scan.documents > r.seenIn
	}
}

func (r *report) readHeader(h http.Header) {
	var names []string
	if r.rule.Measure == Header {
		names = r.rule.Fields
	} else if r.rule.Measure.CountsTokens() {
		names = tokenHeaders
	}
	for i, name := range names {
		for _, line := range h.Values(name) {
			for value := range strings.SplitSeq(line, ",") {
				r.note(i, strings.TrimSpace(value))
			}
		}
	}
}

// note records a value, rounded up, if it is a number and not negative.
func (r *report) note(i int, text string) {
	if text == "" || text[0] < '0' || text[0] > '9' {
		return
	}
	x, err := strconv.ParseFloat(text, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return
	}
	if x == 0 && r.rule.Measure.CountsTokens() {
		return // servers that do not count send zeros
	}
	v := int64(math.Ceil(min(x, enforce.MaxCost)))
	if r.scan.documents > r.seenIn {
		clear(r.steps[:])
	}
	if r.rule.Measure.CountsTokens() && (i == stepInput || i == stepOutput) {
		v = min(v+r.steps[i-stepInput], enforce.MaxCost)
		r.steps[i-stepInput] = v
	}
	if v > r.values[i] {
		r.values[i], r.raisedIn = v, r.scan.documents
	}
	r.seen, r.seenIn, r.stale = true, r.scan.documents, false
}

// partial reports whether the usage covers only one of several choices, as that of llama.cpp
// does. A client could otherwise get a hundred texts for the price of one.
func (r *report) partial() bool {
	return r.several && r.oneChoice > 0 && r.values[output] <= r.oneChoice
}

// complete reports whether the answer has stated all that the rule measures.
func (r *report) complete() bool {
	if !r.seen || !r.rule.Measure.CountsTokens() {
		return r.seen
	}
	if r.partial() {
		return false
	}
	in, out := r.split(0, 0)
	hasOutput := !r.stale && (out > 0 || r.pieces == 0)
	switch r.rule.Measure {
	case InputTokens:
		return in > 0
	case OutputTokens:
		return hasOutput
	default:
		return hasOutput && (in > 0 || r.values[total] > 0)
	}
}

// stated returns the cost that the answer states.
func (r *report) stated() (sum int64) {
	if r.rule.Measure.CountsTokens() {
		return r.tokens(0, 0)
	}
	for _, v := range r.values {
		sum += v
	}
	return sum
}

// evident is stated, raised by what the sizes of the prompt and the generated text show.
func (r *report) evident(requestBytes int64) int64 {
	if !r.rule.Measure.CountsTokens() {
		return r.stated()
	}
	return r.tokens(r.rule.unitsOf(requestBytes), r.textTokens())
}

func (r *report) textTokens() int64 { return max(r.pieces, r.rule.unitsOf(r.textBytes)) }

// avoidable returns the part of the evident cost that grows with the answer. A prompt is spent
// before the answer begins.
func (r *report) avoidable() int64 {
	switch r.rule.Measure {
	case InputTokens:
		return 0
	case Tokens:
		_, out := r.split(0, r.textTokens())
		return out
	default:
		return r.evident(0)
	}
}

func (r *report) split(inGuess, outGuess int64) (in, out int64) {
	v := r.values
	in = cmp.Or(max(v[input]+v[extraInput], v[stepInput]), inGuess)
	if r.partial() {
		in = max(in, inGuess)
	}
	return in, max(v[output]+v[thoughts], v[stepOutput], v[total]-in, outGuess)
}

func (r *report) tokens(inGuess, outGuess int64) int64 {
	in, out := r.split(inGuess, outGuess)
	switch r.rule.Measure {
	case InputTokens:
		return in
	case OutputTokens:
		return out
	default:
		return in + out
	}
}
