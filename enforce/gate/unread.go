package gate

import (
	"net/http"
	"time"
)

const (
	// keptHeadMax is the largest request head that stays in memory while an unwanted body is
	// drained.
	keptHeadMax = 8 << 10
	fieldBytes  = 32 // the overhead per header, as HTTP/2 counts it
)

// limitDrain bounds how long net/http drains an unread request body in order to reuse the
// connection. The request's headers stay in memory meanwhile and count against no limit, so if they
// are large, the connection is closed instead.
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
