package llm

import (
	"bytes"
	"hash/crc32"
	"net/http"
	"strings"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// ResponseReader reads the answer of a language model as it passes, in constant memory. Call Head, then
// Write for each piece of the body. It is not safe for concurrent use.
type ResponseReader struct {
	scan     jsonscan.Scanner
	body     jsonscan.Writer // the scanner, or what finds JSON for it
	perToken int64           // the weight of text that a token stands for

	turn
	// A session has many turns, whose usages add up.
	session   bool
	past      Tally
	lastInput int64

	model, tier                   string
	groq                          bool
	raisedIn                      int64 // the last document that raised the cost
	ended                         bool  // the stream has sent its last event
	hasTokenCount, hasOtherValues bool  // the answer has a quotation; it has anything else
	embeds                        bool
	omitsZero                     bool // Ollama leaves out the count of a prompt that was all in its cache

	// These name a document by its number plus 1, so that 0 is none.
	failedIn     int64 // the first error
	audioIn      int64 // its delta is sound in base64
	transcriptIn int64 // its delta is what the caller has said
	bareIn       int64 // its member "text" is generated
	lastText     textSeen
	lastEntry    entry
}

// turn is what was said about one generation.
type turn struct {
	values    [counts]int64
	steps     [counts - stepInput]int64 // the sums in the document seenIn
	seenIn    int64                     // the document with the last value, plus 1
	coveredIn int64                     // the last one that raised the output, plus 1
	begun     bool

	all, fresh text // generated; what of it came after coveredIn
	stale      bool // some came after seenIn

	several   bool  // the answer has more than one choice
	oneChoice int64 // the highest choiceOutput
}

type text struct{ pieces, weight int64 }

// textSeen recognizes a text that a server repeats in a second field of the same event.
type textSeen struct {
	in, weight  int64
	head, field uint32
}

// entry is an object of a list such as [{"modality": "AUDIO", "tokenCount": 5}].
type entry struct {
	object, count int64
	label         string
}

// NewResponseReader returns a reader that takes so many letters for a token, where it has to guess.
func NewResponseReader(lettersPerToken int64) *ResponseReader {
	a := &ResponseReader{perToken: lettersPerToken}
	a.scan.Found, a.scan.Elements, a.body = a.found, true, &a.scan
	return a
}

// Head reads the answer's status and headers.
func (a *ResponseReader) Head(status int, h http.Header) {
	a.body, a.session = a.scan.Framed(status, h), status == http.StatusSwitchingProtocols
	a.groq = h["X-Groq-Region"] != nil
	a.Trailer(h)
}

// Trailer reads the counts in headers or trailers.
func (a *ResponseReader) Trailer(h http.Header) {
	for k, name := range countHeaders {
		for _, line := range h[name] {
			for value := range strings.SplitSeq(line, ",") {
				a.recordCount(kind(k), jsonscan.Amount([]byte(strings.TrimSpace(value))), false)
			}
		}
	}
}

// Write reads a piece of the decompressed body.
func (a *ResponseReader) Write(p []byte) {
	a.body.Write(p)
	a.endTurn()
}

// document returns the number of the one being read, plus 1.
func (a *ResponseReader) document() int64 { return a.scan.Documents + 1 }

func (a *ResponseReader) endTurn() {
	if a.session && a.seenIn > 0 && a.seenIn < a.document() {
		t := a.reportedInTurn()
		a.past.add(&t)
		a.lastInput, a.turn = max(a.lastInput, t.Input), turn{}
	}
}

func (a *ResponseReader) found(path, head []byte, weight int64) {
	a.endTurn()
	a.ended = a.ended || EndsStream(path, head)
	if weight == 0 || string(head) == "null" {
		return
	}
	path = unwrap(path)
	k := kindOf(path)
	a.hasTokenCount = a.hasTokenCount || k == tokenCountResult
	a.hasOtherValues = a.hasOtherValues || k != tokenCountResult && string(path) != ".object"
	switch k {
	case generated:
		a.recordText(path, head, weight)
	case choice:
		a.several = a.several || string(head) != "0"
	case choiceOutput:
		a.oneChoice = max(a.oneChoice, jsonscan.Amount(head))
	case vector:
		a.embeds = true
	case failure:
		if string(head) != "false" {
			a.fail()
		}
	case eventType:
		a.recordEvent(head)
	case modelName:
		setIfChanged(&a.model, head)
	case tierName:
		setIfChanged(&a.tier, head)
	case groqMark:
		a.groq = true
	case unrelated:
		a.foundOther(path, head, weight)
	}
}

// setIfChanged allocates only for a change: each event of a stream names the model.
func setIfChanged(to *string, value []byte) {
	if *to != string(value) {
		*to = string(value)
	}
}

func (a *ResponseReader) foundOther(path, head []byte, weight int64) {
	ofGemini := bytes.HasPrefix(path, []byte(gemini))
	switch k := countOf(path); {
	case k != unrelated:
		a.recordCount(k, jsonscan.Amount(head), ofGemini)
		a.omitsZero = a.omitsZero || string(path) == ".eval_count"
	case ofGemini || bytes.HasPrefix(path, []byte(".usage.cacheDetails.")):
		a.recordEntry(path, head, ofGemini)
	case a.bareIn == a.document() && string(path) == ".text":
		a.recordText(path, head, weight)
	}
}

func (a *ResponseReader) recordEvent(name []byte) {
	switch {
	case string(name) == "error", string(name) == "response.failed":
		a.fail()
	case string(name) == "response.created":
		a.begun = true
	case string(name) == "text-generation":
		a.bareIn = a.document()
	case bytes.HasSuffix(name, []byte("audio.delta")):
		a.audioIn = a.document()
	case bytes.HasSuffix(name, []byte("input_audio_transcription.delta")):
		a.transcriptIn = a.document()
	}
}

func (a *ResponseReader) fail() {
	if a.failedIn == 0 && !a.session { // a session goes on after an error
		a.failedIn = a.document()
	}
}

func (a *ResponseReader) recordText(path, head []byte, weight int64) {
	in, last := a.document(), a.lastText
	seen := textSeen{in, weight, crc32.ChecksumIEEE(head), crc32.ChecksumIEEE(path)}
	if a.transcriptIn == in || last.field != seen.field && (textSeen{in, weight, seen.head, last.field}) == last {
		return
	}
	if a.audioIn == in {
		weight = 0
	}
	a.lastText, a.raisedIn, a.stale = seen, a.scan.Documents, a.seenIn < in
	a.all = text{a.all.pieces + 1, a.all.weight + weight}
	if a.coveredIn < in {
		a.fresh = text{a.fresh.pieces + 1, a.fresh.weight + weight}
	}
}

func (a *ResponseReader) recordEntry(path, head []byte, revises bool) {
	e, dot := &a.lastEntry, bytes.LastIndexByte(path, '.')
	if e.object != a.scan.Objects {
		*e = entry{object: a.scan.Objects}
	}
	switch string(path[dot:]) {
	case ".tokenCount", ".inputTokens":
		e.count = jsonscan.Amount(head)
	case ".modality", ".ttl":
		for _, label := range [...]string{"AUDIO", "IMAGE", "1h"} {
			if string(head) == label {
				e.label = label
			}
		}
	}
	if k := listedKind(path[:dot], e.label); k != unrelated {
		a.recordCount(k, e.count, revises)
	}
}

// recordCount records a count. Streams repeat running totals, so the highest counts, unless the provider
// is one that revises them: each of Gemini's usages replaces the one before, and may be lower.
func (a *ResponseReader) recordCount(k kind, n int64, revises bool) {
	if n <= 0 {
		return // servers that do not count send zeros
	}
	if a.seenIn < a.document() {
		clear(a.steps[:])
		if revises {
			a.values, a.fresh = [counts]int64{}, a.all
		}
	}
	if k >= stepInput {
		n = min(n+a.steps[k-stepInput], jsonscan.AmountMax)
		a.steps[k-stepInput] = n
	}
	if n > a.values[k] {
		a.raisedIn = a.scan.Documents
		if k == output || k == reasoningExtra || k == billedOutput || k == stepOutput {
			a.fresh, a.coveredIn = text{}, a.document()
		}
	}
	a.values[k] = max(a.values[k], n)
	a.seenIn, a.stale = a.document(), false
}
