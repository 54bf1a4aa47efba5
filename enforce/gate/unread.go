package gate

import (
	"net/http"
	"time"
)

const (
	// keptHeadMax is the largest head that stays in memory for a body that nobody wants.
	keptHeadMax = 8 << 10
	fieldBytes  = 32 // what a field takes beside its text, as HTTP/2 counts it
)

// limitDrain bounds how long net/http drains an unwanted body in order to reuse the connection.
// It keeps the head meanwhile, and no limit counts such a request. So after a large head the
// connection ends instead.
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
