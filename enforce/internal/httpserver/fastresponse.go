package httpserver

import (
	"bytes"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/http/httpguts"
)

// fastResponse is the http.ResponseWriter of the fast path. It buffers the entire response and sets
// Content-Length and Date. It sends no 1xx response and does not sniff the content type.
type fastResponse struct {
	header http.Header
	status int
	text   bytes.Buffer // the head; after finish, the whole response
	body   bytes.Buffer
	last   bool // the connection is to be closed
	date   []byte
	second int64 // the Unix time that date represents
}

// ownFields are the headers that the server controls. A handler's values for them are not written.
var ownFields = map[string]bool{"Connection": true, "Content-Length": true, "Date": true, "Trailer": true, "Transfer-Encoding": true}

func (a *fastResponse) reset() {
	clear(a.header)
	a.text.Reset()
	a.body.Reset()
	a.status, a.last = 0, false
}

func (a *fastResponse) Header() http.Header { return a.header }

func (a *fastResponse) WriteHeader(status int) {
	if a.status != 0 || status < http.StatusOK {
		return
	}
	a.status = status
	a.text.WriteString("HTTP/1.1 ")
	a.number(status)
	a.text.WriteByte(' ')
	a.text.WriteString(http.StatusText(status))
	a.text.WriteString("\r\n")
	if len(a.header) > 0 {
		a.last = httpguts.HeaderValuesContainsToken(a.header["Connection"], "close")
		_ = a.header.WriteSubset(&a.text, ownFields) // a bytes.Buffer never fails
	}
}

func (a *fastResponse) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	if !a.mayHaveBody() {
		return 0, http.ErrBodyNotAllowed
	}
	return a.body.Write(p)
}

func (a *fastResponse) mayHaveBody() bool {
	return a.status != http.StatusNoContent && a.status != http.StatusNotModified
}

func (a *fastResponse) number(n int) {
	a.text.Write(strconv.AppendInt(a.text.AvailableBuffer(), int64(n), 10))
}

func (a *fastResponse) finish(now time.Time, last bool) {
	a.WriteHeader(http.StatusOK)
	if s := now.Unix(); s != a.second {
		a.second, a.date = s, now.UTC().AppendFormat(a.date[:0], http.TimeFormat)
	}
	a.text.WriteString("Date: ")
	a.text.Write(a.date)
	if a.last = a.last || last; a.last {
		a.text.WriteString("\r\nConnection: close")
	}
	if a.mayHaveBody() {
		a.text.WriteString("\r\nContent-Length: ")
		a.number(a.body.Len())
	}
	a.text.WriteString("\r\n\r\n")
	a.text.Write(a.body.Bytes())
}
