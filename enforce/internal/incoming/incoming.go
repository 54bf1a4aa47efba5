// Package incoming holds the state of an HTTP request that packages gate and modelcall both use.
package incoming

import (
	"cmp"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
)

// Request is what is known about a request before its limits are checked.
type Request struct {
	Parsed   match.Request
	Problem  *proxy.Problem // the error that ended a proxied request before its limits were checked
	Body     *proxy.Body    // nil unless the body is buffered
	BodyRead bool           // no more of the body will be read

	// The rules set these.
	Exempt   bool                 // only rules with Allow match
	Denied   bool                 // the request must be refused because no rule matches it
	Backends *charging.BackendSet // the backends of the first matching rule

	Placement   proxy.Placement
	PreferUntil time.Time // until when the request waits for its preferred backend; may be zero
	NoOverflow  bool      // the request leaves its preferred backend if that fails, but not if it is busy
}

// BufferBody reads the request body into memory and keeps it until the response arrives. It blocks
// while the memory for bodies is exhausted, and does nothing if called again. As a side effect,
// net/http can detect that an HTTP/1 client has disconnected, which it can do only after the body
// has been read.
func (in *Request) BufferBody(p *proxy.Proxy, w http.ResponseWriter, r *http.Request) bool {
	if in.Body == nil && in.Problem == nil {
		in.Body, in.Problem = p.Keep(w, r, cmp.Or(in.Parsed.Team, in.Parsed.ClientName()))
		in.BodyRead = in.Body != nil || in.Problem != nil
	}
	return in.Problem == nil
}
