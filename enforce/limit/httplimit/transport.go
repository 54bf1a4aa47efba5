package httplimit

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/adapt"
)

// Transport is an http.RoundTripper that limits outgoing requests, such as those to a third party with a cap.
// A request waits for its tokens as in [limit.Class.WaitN], for at most half of the time until its context's
// deadline or the client's Timeout. The other half is left for the response.
// If the wait fails, it is not sent, and the error wraps the one from WaitN. Each redirect is another request.
//
// For a budget with the adapt setting, each response's status, latency and rate limit headers are reported.
// An error in JSON that may state a delay is held back for up to 250 ms to read it. Its body stays unchanged.
// Transport never retries a request, so a 429 reaches the caller.
type Transport struct {
	// Class is charged if Classify is nil or returns no class. A request without any class fails.
	Class *limit.Class
	// Classify returns a request's class, cost and tenant. It must not read the body. nil charges Class
	// with a cost of 1.
	Classify func(*http.Request) (*limit.Class, limit.Call)
	// Base sends the admitted requests. nil means http.DefaultTransport.
	Base http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	class, call := classify(r, t.Class, t.Classify)
	if err := waitToSend(r, class, call); err != nil {
		if r.Body != nil {
			r.Body.Close() // a RoundTripper must, even on errors
		}
		return nil, fmt.Errorf("httplimit: not sent: %w", err)
	}
	var answer limit.Answer
	attempt := class.BeginRequest(call, limit.Request{
		Method: r.Method, Host: cmp.Or(r.Host, r.URL.Host), Path: r.URL.Path, Query: r.URL.RawQuery, Header: r.Header,
	})
	defer func() { attempt.End(answer) }() // after a panic, answer is the zero value, which End ignores
	response, err := t.base().RoundTrip(r)
	if err != nil {
		answer.Err = errors.Join(r.Context().Err(), err) // at the client's Timeout, err may only say "canceled"
		return nil, err
	}
	answer.Status, answer.Header = response.StatusCode, response.Header
	if class.Adapts() && adapt.NeedsBody(answer.Status, answer.Header, time.Now()) {
		answer.Status, answer.Header = adapt.WithBody(answer.Status, answer.Header, peekError(response))
	}
	return response, nil
}

// CloseIdleConnections calls that method of Base, if it has one, as http.Client expects.
func (t *Transport) CloseIdleConnections() {
	(&http.Client{Transport: t.Base}).CloseIdleConnections()
}

func (t *Transport) base() http.RoundTripper {
	if t.Base == nil {
		return http.DefaultTransport
	}
	return t.Base
}

func waitToSend(r *http.Request, class *limit.Class, call limit.Call) error {
	if class == nil {
		return errors.New(noClass)
	}
	return tokenwait.WaitToSend(r.Context(), class, call)
}
