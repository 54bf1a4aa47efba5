package httpclient

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/textproto"
	"time"
)

// receive reads the response to r. Unless it fails, it gives up the connection: the response's body
// has it, or it has been released.
func (c *conn) receive(r *http.Request, headBytes int64) (*http.Response, error) {
	c.readLimit = headBytes
	if _, err := c.in.Peek(1); err != nil {
		if c.reused && (idempotent(r) || c.written == 0) {
			err = ErrStale
		}
		return nil, cmp.Or(c.interruption(), err)
	}
	if err := c.interruption(); err != nil {
		return nil, err
	}
	received, _ := c.in.Peek(c.in.Buffered())
	if res := parsePlain(received, r); res != nil {
		_, _ = c.in.Discard(len(received))
		c.release(true)
		return res, nil
	}

	res, err := c.readFinalHead(r, headBytes)
	if err != nil {
		if c.readLimit <= 0 { // the parser may have reported the truncated line instead
			err = errHeadTooLarge
		}
		return nil, cmp.Or(c.interruption(), fmt.Errorf("reading the response: %w", err))
	}
	if res.Body == http.NoBody {
		c.release(keepsAlive(res))
		return res, nil
	}
	c.readLimit, c.headDeadline = math.MaxInt64, time.Time{}
	c.watch() // now, because the request may be cancelled while nothing reads the body
	res.Body = &streamedBody{src: res.Body, conn: c, keepAlive: keepsAlive(res)}
	return res, nil
}

// readFinalHead passes informational responses to the trace, and returns the first other response.
func (c *conn) readFinalHead(r *http.Request, headBytes int64) (*http.Response, error) {
	for {
		res, err := http.ReadResponse(c.in, r)
		if err != nil || res.StatusCode/100 != 1 || res.StatusCode == http.StatusSwitchingProtocols {
			return res, err
		}
		if c.trace != nil && c.trace.Got1xxResponse != nil {
			c.watch() // the hook may block on a slow client
			if err := c.trace.Got1xxResponse(res.StatusCode, textproto.MIMEHeader(res.Header)); err != nil {
				return nil, err
			}
			c.readLimit = headBytes
		}
	}
}

// interruption returns the cancellation or timeout that has ended the request, or nil. It takes
// precedence over the read or parse error that it caused.
func (c *conn) interruption() error {
	switch {
	case c.ctx.Err() != nil:
		return context.Cause(c.ctx)
	case c.timedOut:
		return errTimeout
	}
	return nil
}

// keepsAlive reports whether another request may follow a response. Unlike net/http, it distrusts a
// 204 or 304 that announces a body: if the backend sent that body late, it would be taken for the
// next response.
func keepsAlive(res *http.Response) bool {
	if forbidsBody(res.StatusCode) && (len(res.TransferEncoding) > 0 || cmp.Or(res.Header.Get("Content-Length"), "0") != "0") {
		return false
	}
	return !res.Close && res.StatusCode >= http.StatusOK
}

func forbidsBody(status int) bool {
	return status == http.StatusNoContent || status == http.StatusNotModified
}
