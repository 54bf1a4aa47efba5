package llm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// depthMax limits the nesting of JSON. Tool schemas are the most deeply nested part of a request.
const depthMax = 200

// parser validates JSON according to RFC 8259, and sums the weight (approximate length) of the text
// that it skips. encoding/json is unsuitable, because it would copy every image and does not report
// duplicate keys.
type parser struct {
	text        []byte
	at          int
	failed      bool // once set, the position no longer advances and next returns 0
	weight      int64
	escapeBytes int64 // see Request.EscapeBytes
}

func (p *parser) syntaxError() error {
	if !p.failed {
		return nil
	}
	return fmt.Errorf("at byte %d, the body is not valid JSON in UTF-8, or is nested more than %d deep", p.at, depthMax)
}

func (p *parser) next() byte {
	if p.failed || p.at >= len(p.text) {
		return 0
	}
	return p.text[p.at]
}

func (p *parser) skip(c byte) bool {
	if p.next() != c {
		return false
	}
	p.at++
	return true
}

func (p *parser) need(ok bool) { p.failed = p.failed || !ok }

func (p *parser) space() {
	for c := p.next(); c == ' ' || c == '\n' || c == '\t' || c == '\r'; c = p.next() {
		p.at++
	}
}

// open consumes an opening bracket, and reports whether an element follows.
func (p *parser) open(closer byte) bool {
	p.at++
	p.space()
	return !p.skip(closer)
}

// comma consumes the comma or closing bracket after an element, and reports whether another element
// follows.
func (p *parser) comma(closer byte) bool {
	p.space()
	if p.skip(',') {
		p.space()
		return true
	}
	p.need(p.skip(closer))
	return false
}

// key consumes a key and its colon, and returns the key without unescaping it, and its weight.
func (p *parser) key() (key []byte, weight int64) {
	key, weight = p.quoted()
	p.space()
	p.need(p.skip(':'))
	p.space()
	return key, weight
}

// value consumes any JSON value. key is the nearest enclosing object key.
func (p *parser) value(key []byte, depth int) {
	p.need(depth < depthMax)
	switch p.next() {
	case '{':
		for more := p.open('}'); more; more = p.comma('}') {
			inner, weight := p.key()
			p.weight += weight
			p.value(inner, depth+1)
		}
	case '[':
		for more := p.open(']'); more; more = p.comma(']') {
			p.value(key, depth+1)
		}
	case '"':
		written, weight := p.quoted()
		if tokens, is := Opaque(key, written, weight); is {
			weight = tokens * LettersPerToken
		}
		p.weight += weight
	case 't':
		p.word("true")
	case 'f':
		p.word("false")
	case 'n':
		p.word("null")
	default:
		p.number()
		p.weight += LettersPerToken // a prompt may be a list of token IDs, so each number counts as one token
	}
}

func (p *parser) word(w string) {
	p.need(bytes.HasPrefix(p.text[p.at:], []byte(w)))
	if !p.failed {
		p.at += len(w)
	}
}

func (p *parser) number() {
	p.skip('-')
	if !p.skip('0') {
		p.digits()
	}
	if p.skip('.') {
		p.digits()
	}
	if p.skip('e') || p.skip('E') {
		_ = p.skip('+') || p.skip('-')
		p.digits()
	}
}

func (p *parser) digits() {
	from := p.at
	for p.next()-'0' <= 9 {
		p.at++
	}
	p.need(p.at > from)
}

// quoted consumes a string, and returns the raw bytes between its quotes and their text weight.
func (p *parser) quoted() (written []byte, weight int64) {
	p.need(p.skip('"'))
	for from := p.at; !p.failed; {
		n := plainRun(p.text[p.at:])
		p.at = p.at + n
		weight = weight + int64(n)
		switch p.next() {
		case '"':
			p.at++
			return p.text[from : p.at-1], weight
		case '\\':
			weight += jsonscan.Weight(p.escape())
		default:
			r, size := utf8.DecodeRune(p.text[p.at:])
			p.need(size > 1)
			p.at = p.at + size
			weight = weight + jsonscan.Weight(r)
		}
	}
	return nil, 0
}

// escape consumes an escape sequence, and returns a character with the same text weight.
func (p *parser) escape() rune {
	p.at++
	switch p.next() {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		p.at++
		p.escapeBytes++
		return ' '
	case 'u':
		if p.at+5 <= len(p.text) {
			if code, err := strconv.ParseUint(string(p.text[p.at+1:p.at+5]), 16, 16); err == nil {
				p.at += 5
				p.escapeBytes += jsonscan.EscapeExcess(rune(code))
				return rune(code)
			}
		}
	}
	p.failed = true
	return 0
}

// plainRun returns the length of the prefix of text that is printable ASCII without quotes and
// backslashes. It tests eight bytes at a time, because such runs make up nearly all of a large
// request.
func plainRun(text []byte) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(text); n += 8 {
		w := binary.LittleEndian.Uint64(text[n:])
		// Each subtraction underflows, and so sets the high bit, in the first byte that is a
		// control character, a quote or a backslash.
		if (w|(w-ones*' ')|((w^ones*'"')-ones)|((w^ones*'\\')-ones))&highs != 0 {
			break
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] < utf8.RuneSelf && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}
