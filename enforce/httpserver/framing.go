package httpserver

import (
	"bytes"
	"strconv"
)

// framing tracks the message boundaries of one HTTP/1 connection as its bytes arrive. It stops at
// the first message that two servers could frame differently, which would allow request smuggling.
// net/http accepts some such messages, as RFC 9112 permits. framing rejects:
//
//   - a line that does not end in CRLF, or has a CR elsewhere;
//   - a header continued on the next line;
//   - more than one Content-Length, even with equal values, or one that is not a plain number;
//   - a Transfer-Encoding other than a single "chunked", or any in HTTP/1.0;
//   - Content-Length together with Transfer-Encoding, or either in a trailer;
//   - the HTTP/2 preface after a request;
//   - a chunk size that is anything but hexadecimal digits and an optional extension of reasonable
//     length, or a chunk that does not end where its size says.
//
// It checks nothing else; net/http parses the bytes that pass. It is used by one reader at a time.
type framing struct {
	state   framingState
	left    uint64 // bytes to go of a body or chunk
	line    []byte // an incomplete line
	second  bool   // not the connection's first request
	blank   int    // bytes skipped since the last request
	http10  bool
	length  int64 // of the message's Content-Length, -1 without
	chunked bool
	problem string
}

type framingState uint8

const (
	atRequest framingState = iota // the zero value: a request line comes next
	atField
	atBody
	atChunkSize
	atChunk
	atChunkEnd
	atTrailer
	opaque // the connection is HTTP/2, and is not inspected
)

const (
	lineMax      = HeaderBytesMax + 4096 // above net/http's own limit
	lineKept     = 1 << 10               // the largest buffer that a connection keeps for its next line
	chunkLineMax = 256                   // size and extensions
	blankMax     = 256                   // bytes of line ends between two requests
)

// skip returns how many bytes at the front of p are line ends between two requests.
// Clients send them after a body, and servers should ignore them (RFC 9112, 2.2).
func (f *framing) skip(p []byte) (n int) {
	for f.state == atRequest && len(f.line) == 0 && f.blank < blankMax && n < len(p) && lineEnd(p[n]) {
		n++
		f.blank++
		f.second = true
	}
	return n
}

func lineEnd(c byte) bool { return c == '\r' || c == '\n' }

// check scans p, and returns how many of its bytes may be passed on to net/http. It stops at the
// end of the current request, or before an invalid line.
func (f *framing) check(p []byte) int {
	for i := 0; i < len(p); {
		if i > 0 && f.state == atRequest {
			return i
		}
		switch f.state {
		case opaque:
			return len(p)
		case atBody, atChunk:
			n := min(f.left, uint64(len(p)-i))
			i += int(n)
			if f.left -= n; f.left == 0 {
				f.bodyDone()
			}
			continue
		}
		end := bytes.IndexByte(p[i:], '\n')
		if end < 0 {
			if f.line = append(f.line, p[i:]...); len(f.line) > lineMax {
				f.problem = "a line is too long"
				return i
			}
			return len(p)
		}
		line := p[i : i+end+1]
		if len(f.line) > 0 {
			f.line = append(f.line, line...)
			line = f.line
		}
		if f.problem = f.read(line); f.problem != "" {
			return i
		}
		if f.line = f.line[:0]; cap(f.line) > lineKept {
			f.line = nil
		}
		i += end + 1
	}
	return len(p)
}

// between reports whether the input so far ends exactly at the end of a request.
func (f *framing) between() bool {
	return f.state == atRequest && f.second && len(f.line) == 0 && f.problem == ""
}

// inHead reports whether the input so far ends in the middle of the request line or of a header
// line.
func (f *framing) inHead() bool { return f.state <= atField && len(f.line) > 0 }

func (f *framing) bodyDone() {
	if f.state == atChunk {
		f.state = atChunkEnd
		return
	}
	f.state, f.second = atRequest, true
}

// read processes one line, including its line terminator.
func (f *framing) read(line []byte) (problem string) {
	if len(line) < 2 || bytes.IndexByte(line, '\r') != len(line)-2 {
		return "a line does not end in CRLF, or has a CR in it"
	}
	text := line[:len(line)-2]
	switch f.state {
	case atRequest:
		return f.request(text)
	case atField:
		return f.field(text)
	case atChunkSize:
		return f.chunkSize(text)
	case atChunkEnd:
		if len(text) != 0 {
			return "a chunk is longer than its size"
		}
		f.state = atChunkSize
	case atTrailer:
		if len(text) == 0 {
			f.state, f.second = atRequest, true
			return ""
		}
		if isField(text, "content-length") || isField(text, "transfer-encoding") || folded(text) {
			return "a trailer is folded, or is Content-Length or Transfer-Encoding"
		}
	}
	return ""
}

func (f *framing) request(text []byte) (problem string) {
	if string(text) == "PRI * HTTP/2.0" {
		if f.second {
			return "the HTTP/2 preface follows a request"
		}
		f.state = opaque
		return ""
	}
	// Reject a line that is too short to be a request line. net/http first reads enough bytes to
	// check for the HTTP/2 preface, so it would block on a shorter request instead of refusing it.
	if len(text) < len("M / HTTP/1.1") || !bytes.HasSuffix(text[:len(text)-len("1.1")], []byte(" HTTP/")) {
		return "no request line where a request should be"
	}
	f.state = atField
	f.length = -1
	f.chunked = false
	f.blank = 0
	f.http10 = bytes.HasSuffix(text, []byte(" HTTP/1.0"))
	return ""
}

func (f *framing) field(text []byte) (problem string) {
	switch {
	case len(text) == 0:
		return f.headDone()
	case folded(text):
		return "a field is folded over two lines"
	case isField(text, "content-length"):
		v := trim(text[len("content-length:"):])
		n, err := strconv.ParseUint(string(v), 10, 63) // takes no sign
		if f.length >= 0 || err != nil || len(v) > 18 {
			return "Content-Length is given twice, or is not a number"
		}
		f.length = int64(n)
	case isField(text, "transfer-encoding"):
		v := trim(text[len("transfer-encoding:"):])
		if f.chunked || f.http10 || !bytes.EqualFold(v, []byte("chunked")) {
			return "Transfer-Encoding must be a single 'chunked', in HTTP/1.1"
		}
		f.chunked = true
	}
	return ""
}

func (f *framing) headDone() (problem string) {
	switch {
	case f.chunked && f.length >= 0:
		return "Content-Length and Transfer-Encoding contradict each other"
	case f.chunked:
		f.state = atChunkSize
	case f.length > 0:
		f.state, f.left = atBody, uint64(f.length)
	default:
		f.state, f.second = atRequest, true
	}
	return ""
}

func (f *framing) chunkSize(text []byte) (problem string) {
	size, extension, _ := bytes.Cut(text, []byte(";"))
	if len(text) > chunkLineMax || len(size) == 0 || len(size) > 15 {
		return "a chunk's size is missing or too long"
	}
	for _, c := range extension {
		if c < ' ' && c != '\t' || c == 0x7f {
			return "a chunk's extension has a control character"
		}
	}
	n, err := strconv.ParseUint(string(size), 16, 64) // takes no sign, blank or 0x
	if err != nil {
		return "a chunk's size is not a hexadecimal number"
	}
	f.state, f.left = atChunk, n
	if f.left == 0 {
		f.state = atTrailer
	}
	return ""
}

func folded(text []byte) bool { return isBlank(text[0]) }

// isField reports whether a line is the field of that name; a blank before the
// colon is left to net/http, which refuses it.
func isField(text []byte, name string) bool {
	// The first byte rules out nearly every other field.
	return text[0]|0x20 == name[0] && len(text) > len(name) && text[len(name)] == ':' && bytes.EqualFold(text[:len(name)], []byte(name))
}

// trim removes spaces and tabs. It is several times as fast as bytes.Trim.
func trim(v []byte) []byte {
	for len(v) > 0 && isBlank(v[0]) {
		v = v[1:]
	}
	for len(v) > 0 && isBlank(v[len(v)-1]) {
		v = v[:len(v)-1]
	}
	return v
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }
