package httpclient

import (
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// plainMax bounds the size of a plain response, which is copied once more than another.
const plainMax = 4 << 10

// plainChunksMax bounds the copying of a plain response in chunks.
const plainChunksMax = 8

// parsePlain returns what http.ReadResponse would, if received is exactly one plain response, and
// otherwise nil. A plain response is a final HTTP/1.1 response that keeps the connection open, and
// has a body framed by a single Content-Length, or by chunks without extensions and trailers. All its lines
// are valid, end in CRLF and are not
// folded. The result shares no memory with received.
func parsePlain(received []byte, r *http.Request) *http.Response {
	if r.Method == http.MethodHead || len(received) >= plainMax {
		return nil
	}
	line, rest, ok := cutLine(string(received))
	status, code := plainStatus(line)
	if !ok || code == 0 {
		return nil
	}
	type pair struct{ name, value string }
	fields := make([]pair, 0, 24) // on the stack
	length, chunked := "", false
	for {
		if line, rest, ok = cutLine(rest); !ok {
			return nil
		}
		if line == "" {
			break
		}
		name, value, found := strings.Cut(line, ":")
		if !found || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil
		}
		name, value = textproto.CanonicalMIMEHeaderKey(name), textproto.TrimString(value)
		switch name {
		case "Transfer-Encoding":
			if chunked || value != "chunked" {
				return nil
			}
			chunked = true
			continue
		case "Trailer", "Pragma": // for Pragma, net/http may add Cache-Control
			return nil
		case "Connection":
			if value != "keep-alive" && value != "Keep-Alive" {
				return nil
			}
		case "Content-Length":
			if length != "" || value == "" {
				return nil
			}
			length = value
		}
		fields = append(fields, pair{name, value})
	}
	body, ok := plainBody(rest, length, chunked)
	if !ok {
		return nil
	}

	p := plains.Get().(*Plain)
	if p.header == nil {
		p.header = make(http.Header, len(fields))
	}
	p.values = slices.Grow(p.values, len(fields))[:len(fields)]
	header, values := p.header, p.values
	for i, f := range fields {
		if earlier, repeated := header[f.name]; repeated {
			header[f.name] = append(earlier, f.value)
		} else {
			values[i] = f.value
			header[f.name] = values[i : i+1 : i+1]
		}
	}
	p.res = http.Response{
		Status: status, StatusCode: code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: header, ContentLength: int64(len(body)), Body: http.NoBody, Request: r,
	}
	if chunked {
		p.res.ContentLength, p.res.TransferEncoding = -1, []string{"chunked"}
	}
	if body != "" || chunked {
		p.body, p.res.Body = wholeBody{body, p}, &p.body
	}
	return &p.res
}

// plainBody returns the body of a plain response, if rest is exactly that. length is its Content-Length.
func plainBody(rest, length string, chunked bool) (body string, ok bool) {
	if !chunked {
		n, err := strconv.ParseUint(length, 10, 63)
		return rest, err == nil && n == uint64(len(rest))
	}
	for range plainChunksMax {
		var line string
		line, rest, _ = cutLine(rest)
		n, err := strconv.ParseUint(line, 16, 16)
		if err != nil || len(line) > len("00000fff") || int(n) > len(rest) || !strings.HasPrefix(rest[n:], "\r\n") {
			break
		}
		body, rest = body+rest[:n], rest[int(n)+len("\r\n"):]
		if n == 0 {
			return body, rest == "" && length == ""
		}
	}
	return "", false
}

// cutLine splits s after its first line. ok is false unless that line ends in CRLF.
func cutLine(s string) (line, rest string, ok bool) {
	end := strings.IndexByte(s, '\n')
	if end < 1 || s[end-1] != '\r' {
		return "", "", false
	}
	return s[:end-1], s[end+1:], true
}

// plainStatus parses the status line of a plain response. code is 0 for any other line.
func plainStatus(line string) (status string, code int) {
	status, ok := strings.CutPrefix(line, "HTTP/1.1 ")
	if !ok || len(status) < 4 || status[3] != ' ' || !httpguts.ValidHeaderFieldValue(status) {
		return "", 0
	}
	code, err := strconv.Atoi(status[:3])
	if err != nil || code < http.StatusOK || forbidsBody(code) {
		return "", 0
	}
	return status, code
}
