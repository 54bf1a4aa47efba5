package gate

import (
	"net/http"
	"time"
)

const (
	// keptHeadMax is the maximum size of the headers of a request whose unread body is drained to
	// reuse the connection. With larger headers the connection is closed, to free their memory.
	keptHeadMax = 8 << 10
	fieldBytes  = 32 // the overhead per header, as HTTP/2 counts it
)

// limitDrain bounds how long net/http drains an unread request body in order to reuse the
// connection. During the drain, the request's headers stay in memory without counting against any
// memory limit. So if the headers are large, limitDrain closes the connection instead.
func (g *Gate) limitDrain(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.ContentLength == 0:
	case r.ProtoMajor == 1 && headBytes(r) > keptHeadMax:
		w.Header()["Connection"] = []string{"close"}
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
	case g.bodyStall > 0:
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(g.bodyStall))
	}
}

func headBytes(r *http.Request) int {
	n := len(r.Method) + len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v) + fieldBytes
		}
	}
	return n
}
