package proxy

import (
	"bytes"
	"cmp"
	"io"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/httpserver"
)

// This file lets a caller inspect and change the bodies that the proxy forwards.

// Truncate shortens a body that was edited in place. Call it before Prepare.
func (b *Body) Truncate(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = b.data[:n]
}

// Peek returns up to n bytes from the start of a request's body, and leaves them to be read again.
func (p *Proxy) Peek(w http.ResponseWriter, r *http.Request, n int64) ([]byte, *Problem) {
	var from inbound
	from.init(w, r, &p.cfg, nil)
	head, err := io.ReadAll(io.LimitReader(&from, n))
	if err != nil {
		p.counts[BadBody].Add(1)
		from.end()
		return nil, cmp.Or(from.failure(), errBadBody)
	}
	from.deadline(false)
	delete(r.Header, "Expect") // the client has already been sent 100 Continue
	r.Body = readCloser{io.MultiReader(bytes.NewReader(head), r.Body), r.Body}
	return head, nil
}

// ReadResponse reads up to limit bytes of the response's body before Relay, under the same timeout.
func (rs *Response) ReadResponse(limit int64) ([]byte, error) {
	rs.idle.start()
	body := bytes.NewBuffer(make([]byte, 0, min(max(rs.res.ContentLength, 0), limit)+2*bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(rs.res.Body, limit))
	return body.Bytes(), err
}

// FilterTunnel passes what the client sends after a 101 response through a filter. An error of the
// filter closes the tunnel.
func (rs *Response) FilterTunnel(filter func(backend io.Writer) io.Writer) {
	rs.back = filtered{filter(rs.back), rs.back}
}

type filtered struct {
	io.Writer
	backend io.Writer
}

func (f filtered) CloseWrite() error { return httpserver.CloseWrite(f.backend) }
