package httpclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/textproto"
	"time"

	"golang.org/x/net/http/httpguts"
)

// ErrSurplus means that a reused connection had input before the request was written.
var ErrSurplus = errors.New("the backend sent bytes after the end of its previous response")

// receive reads the response to r. Unless it fails, it gives up the connection: the response's body
// has it, or it has been released.
func (c *conn) receive(r *http.Request, headBytes int64) (*http.Response, error) {
	c.readLimit = headBytes
	if err := c.awaitResponse(r); err != nil {
		return nil, err
	}
	received, _ := c.in.Peek(c.in.Buffered())
	if res := parsePlain(received, r); res != nil {
		if body, ok := res.Body.(*wholeBody); ok && c.upload != nil {
			body.of = nil // see PlainOf
		}
		c.upload.decide(false)
		_, _ = c.in.Discard(len(received))
		c.release(!r.Close)
		return res, nil
	}

	res, err := c.readFinalHead(r, headBytes)
	if err != nil {
		if c.readLimit <= 0 { // the parser may have reported the truncated line instead
			err = errHeadTooLarge
		}
		return nil, cmp.Or(c.interruption(), fmt.Errorf("reading the response: %w", err))
	}
	c.upload.decide(!res.Close && !r.Close) // a backend that keeps the connection open expects the body
	keepAlive := keepsAlive(res) && !r.Close
	switch {
	case switchesProtocol(res):
		if c.unwatch != nil {
			c.unwatch()
		}
		_ = c.socket.SetReadDeadline(time.Time{})
		res.Body = tunnel{c}
	case res.Body == http.NoBody:
		c.release(keepAlive)
	default:
		c.readLimit, c.headDeadline = math.MaxInt64, time.Time{}
		c.watch() // now, because the request may be cancelled while nothing reads the body
		res.Body = &streamedBody{src: res.Body, conn: c, keepAlive: keepAlive}
	}
	return res, nil
}

// awaitResponse waits for the first byte of the response to r.
func (c *conn) awaitResponse(r *http.Request) error {
	if c.bodyErr != nil {
		return c.bodyErr
	}
	_, err := c.in.Peek(1)
	if !c.reused {
		return cmp.Or(c.interruption(), err)
	}
	unwritten := c.written == 0
	if c.upload != nil {
		unwritten = !c.upload.begun.Load()
	}
	if err == nil && unwritten {
		err = ErrSurplus
	}
	neverSent := c.upload == nil && unwritten // an upload could still begin
	if repeat := idempotent(r) || neverSent; err != nil && repeat && !hasBody(r) {
		err = ErrStale
	}
	return cmp.Or(c.interruption(), err)
}

func switchesProtocol(res *http.Response) bool {
	return res.StatusCode == http.StatusSwitchingProtocols && res.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(res.Header["Connection"], "Upgrade")
}

// readFinalHead passes informational responses to the trace, and returns the first other response.
func (c *conn) readFinalHead(r *http.Request, headBytes int64) (*http.Response, error) {
	for {
		res, err := http.ReadResponse(c.in, r)
		if err != nil || res.StatusCode/100 != 1 || res.StatusCode == http.StatusSwitchingProtocols {
			return res, err
		}
		if res.StatusCode == http.StatusContinue {
			c.upload.decide(true)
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

// interruption returns the cancellation, timeout or error of its body that has ended the request, or nil.
// It takes precedence over the read or parse error that it caused.
func (c *conn) interruption() error {
	switch {
	case c.ctx.Err() != nil:
		return context.Cause(c.ctx)
	case c.timedOut:
		return errTimeout
	}
	return c.upload.bodyError()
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
