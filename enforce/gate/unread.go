package gate

import (
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/proxy"
)

// keptHeadMax is the maximum size of the headers of a request whose unread body is drained to reuse
// the connection. With larger headers the connection is closed, to free their memory.
const keptHeadMax = 8 << 10

// limitDrain bounds how long net/http drains an unread request body in order to reuse the
// connection. During the drain, the request's headers stay in memory without counting against any
// memory limit. So if the headers are large, limitDrain closes the connection instead.
func (g *Gate) limitDrain(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.ContentLength == 0:
	case r.ProtoMajor == 1 && proxy.HeadBytes(r) > keptHeadMax:
		w.Header()["Connection"] = []string{"close"}
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
	case g.bodyStall > 0:
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(g.bodyStall))
	}
}
