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

// parsePlain returns what http.ReadResponse would, if received is exactly one plain response, and
// otherwise nil. A plain response is a final HTTP/1.1 response that keeps the connection open, and
// has a body framed by a single Content-Length. All its lines are valid, end in CRLF and are not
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
	type field struct{ name, value string }
	fields := make([]field, 0, 24) // on the stack
	length := ""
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
		case "Transfer-Encoding", "Trailer", "Pragma": // for Pragma, net/http may add Cache-Control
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
		fields = append(fields, field{name, value})
	}
	if n, err := strconv.ParseUint(length, 10, 63); err != nil || n != uint64(len(rest)) {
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
		Header: header, ContentLength: int64(len(rest)), Body: http.NoBody, Request: r,
	}
	if rest != "" {
		p.body, p.res.Body = wholeBody{rest, p}, &p.body
	}
	return &p.res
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
