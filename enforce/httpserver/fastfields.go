package httpserver

import (
	"fmt"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// This file renders the heads and trailers of a fastResponse, by net/http's rules.

type responseField struct {
	name   string
	valid  bool // name is a token
	values []string
}

// impliedFields says which headers the server may add, because the handler has left them open.
type impliedFields struct{ date, length, contentType, close bool }

var framingFields = map[string]bool{"Content-Length": true, "Transfer-Encoding": true}

// sendInterim sends a 1xx response. w.wire keeps any error for the final one.
func (w *fastResponse) sendInterim(status int) {
	_, _ = w.wire.Write(w.statusLine(status))
	_ = w.header.WriteSubset(w.wire, framingFields)
	_, _ = w.wire.WriteString("\r\n")
	_ = w.wire.Flush()
}

// startHead renders the status and the handler's headers, so that later changes do not affect them.
func (w *fastResponse) startHead() {
	w.implied = impliedFields{date: true, length: w.mayHaveBody(), contentType: true, close: w.last}
	w.sortFields()
	head := w.statusLine(w.status)
	for i := range w.fields {
		f := &w.fields[i]
		if w.interpret(f.name, f.values) && f.valid {
			for _, v := range f.values {
				head = appendField(head, f.name, v)
			}
		}
		f.values = nil
	}
	w.head = head
}

// sortFields sets b.fields to the headers, sorted by name. In a flood, the names are mostly those of
// the previous response, which are sorted and validated already.
func (b *responseBuffers) sortFields() {
	same := len(b.fields) == len(b.header)
	for i := 0; same && i < len(b.fields); i++ {
		b.fields[i].values, same = b.header[b.fields[i].name]
	}
	if same {
		return
	}
	clear(b.fields)
	b.fields = b.fields[:0]
	for name, values := range b.header {
		b.fields = append(b.fields, responseField{name, httpguts.ValidHeaderFieldName(name), values})
	}
	slices.SortFunc(b.fields, func(x, y responseField) int { return strings.Compare(x.name, y.name) })
}

// interpret records what one of the handler's headers means for the response, and reports whether it
// is to be sent.
func (w *fastResponse) interpret(name string, values []string) (send bool) {
	var first string
	if len(values) > 0 {
		first = values[0]
	}
	switch name {
	case "Date":
		w.implied.date = false
	case "Content-Type":
		w.implied.contentType = false
		return w.status != http.StatusNotModified
	case "Content-Encoding":
		w.implied.contentType = w.implied.contentType && first == ""
	case "Content-Length":
		if n, err := strconv.ParseInt(first, 10, 64); err == nil && n >= 0 {
			w.length = n
		}
		w.implied.length = false
		return w.mayHaveBody() && !w.needsChunks()
	case "Transfer-Encoding":
		return false
	case "Connection":
		w.last = w.last || first == "close"
		w.implied.close = w.last && !httpguts.HeaderValuesContainsToken([]string{first}, "close")
		return !w.implied.close
	case "Trailer":
		w.announce(values)
	default:
		if strings.HasPrefix(name, http.TrailerPrefix) {
			w.implied.length = false
		}
	}
	return true
}

// commitHead completes the head and moves it to w.wire, unless that has happened. start is the first
// piece of the body, and all of it if the handler has returned.
func (w *fastResponse) commitHead(start []byte) {
	if w.committed {
		return
	}
	w.committed = true
	head := w.head
	if w.implied.date {
		if now := time.Now(); now.Unix() != w.second {
			w.second, w.date = now.Unix(), now.UTC().AppendFormat(w.date[:0], http.TimeFormat)
		}
		head = append(append(append(head, "Date: "...), w.date...), "\r\n"...)
	}
	knowsLength := w.returned && (!w.toHEAD || len(start) > 0) // a handler may omit the body for HEAD
	if w.implied.length && knowsLength {
		w.length = int64(len(start))
		head = append(strconv.AppendInt(append(head, "Content-Length: "...), w.length, 10), "\r\n"...)
	}
	if w.implied.contentType && len(start) > 0 {
		head = appendField(head, "Content-Type", http.DetectContentType(start))
	}
	if w.implied.close && !w.http10 {
		head = append(head, closeField...)
	}
	if w.chunked = w.needsChunks(); w.chunked {
		head = append(head, "Transfer-Encoding: chunked\r\n"...)
	}
	w.head = append(head, "\r\n"...)
	// A bufio.Writer would send a large head at once. It sends net/http's only in full buffers.
	for piece := range slices.Chunk(w.head, wireBuffer) {
		_, _ = w.wire.Write(piece)
	}
}

// needsChunks is false in HTTP/1.0, where a body of unknown length ends with the connection.
func (w *fastResponse) needsChunks() bool {
	return w.length < 0 && w.mayHaveBody() && !w.toHEAD && !w.http10
}

// announce records the names in the lines of a Trailer header.
func (w *fastResponse) announce(lines []string) {
	for _, line := range lines {
		w.implied.length = false // only chunks can be followed by trailers
		for name := range strings.SplitSeq(line, ",") {
			if name = http.CanonicalHeaderKey(textproto.TrimString(name)); httpguts.ValidTrailerHeader(name) {
				w.trailers = append(w.trailers, name)
			}
		}
	}
}

// trailer returns the fields that were announced or have http.TrailerPrefix.
func (w *fastResponse) trailer() http.Header {
	t := http.Header{}
	for name, values := range w.header {
		if name, ok := strings.CutPrefix(name, http.TrailerPrefix); ok {
			t[name] = values
		}
	}
	for _, name := range w.trailers {
		t[name] = slices.Concat(t[name], w.header[name])
	}
	return t
}

// statusLine starts a head in the memory of w.head.
func (w *fastResponse) statusLine(status int) []byte {
	version := "HTTP/1.1 "
	if w.http10 {
		version = "HTTP/1.0 "
	}
	text := http.StatusText(status)
	if text == "" {
		text = fmt.Sprint("status code ", status)
	}
	dst := strconv.AppendInt(append(w.head[:0], version...), int64(status), 10)
	return append(append(append(dst, ' '), text...), "\r\n"...)
}

var lineEndsToSpaces = strings.NewReplacer("\r", " ", "\n", " ")

// appendField appends one header line, whatever the value contains.
func appendField(dst []byte, name, value string) []byte {
	if strings.IndexByte(value, '\n') >= 0 || strings.IndexByte(value, '\r') >= 0 {
		value = lineEndsToSpaces.Replace(value)
	}
	dst = append(append(dst, name...), ": "...)
	return append(append(dst, textproto.TrimString(value)...), "\r\n"...)
}
