package httpserver

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"
)

const (
	// fastRequestMax is the size of the largest request, head and body, on the fast path. It equals
	// the combined size of net/http's read and write buffers.
	fastRequestMax = 8 << 10
	fastFieldsMax  = 100

	// A connection remembers the strings of at most this many headers, from the first
	// rememberedBytes of a head. That bounds its memory while it is idle.
	rememberedFields, rememberedBytes = 16, 1 << 10
)

// fastRequest is an http.Request together with the memory that it points to. It shares none with
// the connection's buffer, and is reused only after [Release].
type fastRequest struct {
	http.Request
	url    url.URL
	header http.Header
	values [8]string // backs the value slices of the first headers
	body   fastBody
}

var fastRequests = sync.Pool{New: func() any { return &fastRequest{header: http.Header{}} }}

func (r *fastRequest) recycle() {
	clear(r.header)
	*r = fastRequest{header: r.header, body: fastBody{data: r.body.data[:0]}}
	fastRequests.Put(r)
}

// fastBody is a request body that has arrived completely.
type fastBody struct {
	data []byte
	read int
}

// Read returns io.EOF together with the last bytes, as net/http does.
func (b *fastBody) Read(p []byte) (int, error) {
	n := copy(p, b.data[b.read:])
	if b.read += n; b.read == len(b.data) {
		return n, io.EOF
	}
	return n, nil
}

func (*fastBody) Close() error { return nil }

// parsed is the result of parsing the start of a connection's input.
type parsed uint8

const (
	simple      parsed = iota // a complete request for the fast path
	partialHead               // every complete line fits a simple request
	partialBody               // the head is that of a simple request
	notSimple                 // net/http must decide
)

// fastParser parses the simple requests of one connection. A request is simple if
//
//   - it is HTTP/1.1 or 1.0, its target is a path, and it has one valid Host;
//   - every line ends in CRLF, and every header is a token, a colon and a valid value;
//   - it has no Transfer-Encoding, no Expect, and at most one Content-Length, of digits only;
//   - it has no Connection header other than one "close", or in HTTP/1.1 "keep-alive";
//   - it is within fastRequestMax and fastFieldsMax.
//
// Both framing and net/http accept every such request, and the result equals net/http's.
//
// Clients repeat most of their headers in the same order. So the parser compares each name and value
// with the one that it last saw in that position, and if they are equal it needs neither to allocate
// nor to validate. Every value is a separate string: if they were slices of one, a table that keeps a
// tenant's name would keep the entire head.
type fastParser struct {
	headMax        int
	method, target string
	fields         []requestField
}

// requestField is a validated header.
type requestField struct{ spelling, name, value string }

// parse fills in r from the start of in. If the request is simple, size is its length.
func (p *fastParser) parse(r *fastRequest, in []byte) (size int, _ parsed) {
	head, result := p.parseHead(r, in[:min(len(in), p.headMax)])
	switch size = head + int(r.ContentLength); {
	case result == partialHead && len(in) >= p.headMax, size > fastRequestMax:
		return 0, notSimple
	case result != simple:
		return 0, result
	case size > len(in):
		return 0, partialBody
	}
	r.Body = http.NoBody
	if size > head {
		r.body.data, r.Body = append(r.body.data, in[head:size]...), &r.body
	}
	return size, simple
}

func (p *fastParser) parseHead(r *fastRequest, in []byte) (size int, _ parsed) {
	r.Header = r.header
	for i := 0; i <= fastFieldsMax+1; i++ {
		end := bytes.IndexByte(in[size:], '\n')
		if end < 0 {
			return 0, partialHead
		}
		if end == 0 || in[size+end-1] != '\r' {
			break
		}
		line, ok := in[size:size+end-1], false
		size += end + 1
		switch {
		case i == 0:
			ok = p.requestLine(r, line)
		case len(line) > 0:
			f, valid := p.field(i-1, line, size <= rememberedBytes)
			ok = valid && r.add(i-1, f.name, f.value)
		case r.Host != "":
			p.forgetFrom(i - 1)
			if v := r.header["Pragma"]; len(v) > 0 && v[0] == "no-cache" && r.header["Cache-Control"] == nil {
				r.header["Cache-Control"] = []string{"no-cache"} // as net/http does
			}
			return size, simple
		}
		if !ok {
			break
		}
	}
	return 0, notSimple
}

func (p *fastParser) requestLine(r *fastRequest, line []byte) (ok bool) {
	if line, ok = bytes.CutSuffix(line, []byte(" HTTP/1.1")); ok {
		r.Proto = "HTTP/1.1"
		r.ProtoMajor = 1
		r.ProtoMinor = 1
	} else if line, ok = bytes.CutSuffix(line, []byte(" HTTP/1.0")); ok {
		r.Proto = "HTTP/1.0"
		r.ProtoMajor = 1
		r.Close = true
	}
	method, target, _ := bytes.Cut(line, []byte(" "))
	if !ok || len(target) == 0 || target[0] != '/' || string(method) == http.MethodConnect { // its response has a framing of its own
		return false
	}
	if string(method) != p.method {
		p.method = string(method)
	}
	if string(target) != p.target {
		p.target = string(target)
	}
	r.Method, r.RequestURI = p.method, p.target
	if len(line) > rememberedBytes {
		p.method, p.target = "", ""
	}
	return httpguts.ValidHeaderFieldName(r.Method) && r.parseTarget() // a method is a token too
}

// parseTarget sets r.URL. It leaves a path that needs decoding or encoding to net/url.
func (r *fastRequest) parseTarget() (ok bool) {
	for _, c := range []byte(r.RequestURI) {
		if c <= ' ' || c == 0x7f {
			return false
		}
	}
	path, query, hasQuery := strings.Cut(r.RequestURI, "?")
	for _, c := range []byte(path) {
		if !literalInPath(c) {
			var err error
			r.URL, err = url.ParseRequestURI(r.RequestURI)
			return err == nil
		}
	}
	r.URL = &r.url
	r.url.Path = path
	r.url.RawQuery = query
	r.url.ForceQuery = hasQuery && query == ""
	return true
}

func literalInPath(c byte) bool {
	return isLetter(c) || isDigit(c) || c == '/' || c == '.' || c == '-' || c == '_'
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// field parses the header in position i.
func (p *fastParser) field(i int, line []byte, remember bool) (f requestField, ok bool) {
	colon := bytes.IndexByte(line, ':')
	if colon <= 0 {
		return f, false
	}
	if i < len(p.fields) {
		f = p.fields[i]
	}
	if name := line[:colon]; string(name) != f.spelling {
		if f.spelling = string(name); !httpguts.ValidHeaderFieldName(f.spelling) {
			return f, false
		}
		f.name = http.CanonicalHeaderKey(f.spelling)
	}
	if value := trim(line[colon+1:]); string(value) != f.value {
		if f.value = string(value); !httpguts.ValidHeaderFieldValue(f.value) {
			return f, false
		}
	}
	switch {
	case !remember || i >= rememberedFields:
		p.forgetFrom(i)
	case i < len(p.fields):
		p.fields[i] = f
	default:
		p.fields = append(p.fields, f)
	}
	return f, true
}

// forgetFrom drops the remembered headers from position i on.
func (p *fastParser) forgetFrom(i int) {
	if i < len(p.fields) {
		clear(p.fields[i:])
		p.fields = p.fields[:i]
	}
}

// add adds the header in position i, and reports whether a simple request may have it.
func (r *fastRequest) add(i int, name, value string) (ok bool) {
	if name == "Host" {
		ok = r.Host == "" && value != "" && httpguts.ValidHostHeader(value)
		r.Host = value
		return ok
	}
	earlier := r.header[name]
	switch name {
	case "Transfer-Encoding", "Expect":
		return false
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 16) // takes no sign
		r.ContentLength = int64(n)
		if earlier != nil || err != nil || len(value) > len("65535") {
			return false
		}
	case "Connection":
		r.Close = isToken(value, "close")
		if earlier != nil {
			return false
		}
		if !r.Close && (r.ProtoMinor == 0 || !isToken(value, "keep-alive")) { // the only other simple value is keep-alive in HTTP/1.1
			return false
		}
	}
	if earlier == nil && i < len(r.values) {
		earlier = r.values[i : i : i+1]
	}
	r.header[name] = append(earlier, value)
	return true
}

// isToken compares without regard to ASCII case. The lengths rule out the other letters that
// EqualFold takes for k and s.
func isToken(value, token string) bool {
	return len(value) == len(token) && strings.EqualFold(value, token)
}
