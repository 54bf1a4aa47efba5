// Package jsonscan extracts values from streamed JSON: a plain body, server-sent events, an AWS
// event stream or WebSocket messages. Its types are not safe for concurrent use.
package jsonscan

import (
	"net/http"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Scanner finds the values in JSON that arrives in pieces. Unlike encoding/json it needs
// constant memory for strings of any length, and never blocks for more input. It does not
// validate: malformed input gives fewer or meaningless values.
//
// A value's path is the keys that lead to it, each after a dot. Arrays add nothing.
type Scanner struct {
	// Found is called for each string, number and literal, with its path, its first bytes and the
	// [Weight] of the entire value.
	Found func(path, head []byte, weight int64)
	// Closed, unless it is nil, is called with the path of each object that ends.
	Closed func(path []byte)
	// Documents counts the outermost values that have ended.
	Documents int64
	// Elements makes Documents also count each object or array that is an element of a top-level
	// array, as if the elements had arrived as separate events of a stream.
	Elements bool
	// MaskDots replaces the dots in keys by spaces, so that a key cannot pass for a longer path.
	MaskDots bool
	// Objects counts the objects opened so far, which lets callers distinguish the objects of an
	// array.
	Objects int64
	// EscapeBytes counts the bytes by which escapes were longer than their characters in UTF-8.
	EscapeBytes int64

	path    []byte
	open    []container
	ignored int // containers open beyond depthMax
	wantKey bool

	inString, escaped bool
	head              []byte
	size              int64 // Weight of the current value so far
	digits            int   // hex digits remaining in an escape such as \u0416
	code              rune  // value of the hex digits read so far
}

type container struct {
	object  bool
	pathLen int
}

const (
	depthMax = 32
	headMax  = 128 // bytes kept of each key and value; a longer key is truncated, and so matches no field
)

// Write reads the next piece.
func (s *Scanner) Write(p []byte) {
	for len(p) > 0 {
		if s.inString {
			p = s.stringPart(p)
			continue
		}
		switch c := p[0]; c {
		case '"', '{', '[', '}', ']', ',', ':', ' ', '\t', '\r', '\n':
			if s.size > 0 {
				s.endValue()
			}
			s.punctuation(c)
		default:
			s.keep(p[:1])
			s.size++
		}
		p = p[1:]
	}
}

func (s *Scanner) punctuation(c byte) {
	switch c {
	case '"':
		s.inString = true
	case '{', '[':
		if len(s.open) == depthMax {
			s.ignored++
			return
		}
		s.open = append(s.open, container{c == '{', len(s.path)})
		if s.wantKey = c == '{'; s.wantKey {
			s.Objects++
		}
	case '}', ']':
		s.wantKey = false
		if s.ignored > 0 {
			s.ignored--
		} else if last := len(s.open) - 1; last >= 0 {
			s.path, s.open = s.path[:s.open[last].pathLen], s.open[:last]
			if c == '}' && s.Closed != nil {
				s.Closed(s.path)
			}
			outermost := last == 0
			countsAsElement := last == 1 && s.Elements && !s.open[0].object // of a top-level array
			if outermost || countsAsElement {
				s.Documents++
			}
		}
	case ',':
		s.wantKey = len(s.open) > 0 && s.open[len(s.open)-1].object
	}
}

// stringPart consumes string content up to the next quote or escape, and returns the remaining
// input.
func (s *Scanner) stringPart(p []byte) []byte {
	if s.escaped || s.digits > 0 && isHex(p[0]) {
		s.escapePart(p[0])
		s.keep(p[:1])
		return p[1:]
	}
	s.digits = 0
	end, weight := 0, 0
	for ; end < len(p) && p[end] != '"' && p[end] != '\\'; end++ {
		weight += int(weightByFirstBits[p[end]>>4])
	}
	s.keep(p[:end])
	s.size += int64(weight)
	if end == len(p) {
		return nil
	}
	if s.escaped = p[end] == '\\'; !s.escaped {
		s.inString = false
		s.endValue()
	}
	return p[end+1:]
}

func (s *Scanner) escapePart(c byte) {
	switch {
	case c == 'u':
		s.digits, s.code = 4, 0
	case s.escaped:
		s.size++
		s.EscapeBytes++
	default:
		s.code = s.code<<4 | rune(c&0xf+c>>6*9) // the value of a hex digit in either case
		if s.digits--; s.digits == 0 {
			s.size += Weight(s.code)
			s.EscapeBytes += EscapeExcess(s.code)
		}
	}
	s.escaped = false
}

// EscapeExcess returns how many bytes longer the escape \uXXXX is than its character in UTF-8. Each
// half of a surrogate pair stands for two bytes.
func EscapeExcess(c rune) int64 {
	if utf16.IsSurrogate(c) {
		return 4
	}
	return int64(6 - utf8.RuneLen(c))
}

func isHex(c byte) bool { return c-'0' <= 9 || c|0x20-'a' <= 5 }

// Weight estimates how much a character contributes to a language model's token count, relative to
// a Latin letter. Counting UTF-8 bytes instead would count Cyrillic and similar alphabets twice,
// although tokenizers treat them much like English. A Chinese character weighs 2, and an emoji 4.
// Each half of a surrogate pair weighs 2.
func Weight(c rune) int64 {
	switch {
	case c < 0x800:
		return 1
	case c < 0x10000:
		return 2
	}
	return 4
}

// weightByFirstBits gives the Weight of a UTF-8 byte, indexed by its upper four bits.
const weightByFirstBits = "\x01\x01\x01\x01\x01\x01\x01\x01\x00\x00\x00\x00\x01\x01\x02\x04"

func (s *Scanner) keep(p []byte) {
	s.head = append(s.head, p[:min(len(p), headMax-len(s.head))]...)
}

func (s *Scanner) endValue() {
	switch {
	case s.ignored > 0:
	case s.wantKey:
		for i := 0; s.MaskDots && i < len(s.head); i++ {
			if s.head[i] == '.' {
				s.head[i] = ' '
			}
		}
		s.path = append(append(s.path[:s.open[len(s.open)-1].pathLen], '.'), s.head...)
	default:
		s.Found(s.path, s.head, s.size)
	}
	s.wantKey = false
	s.head = s.head[:0]
	s.size = 0
}

// Reset discards an unfinished document.
func (s *Scanner) Reset() {
	*s = Scanner{Found: s.Found, Closed: s.Closed, Documents: s.Documents, Elements: s.Elements, MaskDots: s.MaskDots, Objects: s.Objects, path: s.path[:0], open: s.open[:0], head: s.head[:0]}
}

const eventsType, framesType = "text/event-stream", "application/vnd.amazon.eventstream"

// IsStream reports whether the response headers announce an event stream.
func IsStream(h http.Header) bool { return hasType(h, eventsType) || hasType(h, framesType) }

func hasType(h http.Header, prefix string) bool {
	return strings.HasPrefix(strings.ToLower(h.Get("Content-Type")), prefix)
}

// Writer takes the pieces of a body.
type Writer interface{ Write(p []byte) }

// Framed returns a Writer that strips the framing from a response body, and passes the JSON to the
// scanner.
func (s *Scanner) Framed(status int, h http.Header) Writer {
	switch {
	case status == http.StatusSwitchingProtocols:
		return &messages{to: s, unsupported: !strings.EqualFold(h.Get("Upgrade"), "websocket")}
	case hasType(h, eventsType):
		return &events{to: s}
	case hasType(h, framesType):
		return &frames{to: s}
	}
	return s
}
