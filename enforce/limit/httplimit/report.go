package httplimit

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/limit"
)

// serveReporting runs the handler, and reports its status and latency for rate adaptation.
func serveReporting(next http.Handler, w http.ResponseWriter, r *http.Request, class *limit.Class, call limit.Call) {
	// Identify the caller by its address, so that one client's errors do not lower the rate for all
	// clients.
	if call.Tenant == "" && call.Key == "" {
		call.Key, _, _ = net.SplitHostPort(r.RemoteAddr)
	}
	rep := &reporter{began: time.Now()}
	rep.statusWriter = statusWriter{w, rep}
	attempt := class.BeginRequest(call, limit.Request{Method: r.Method, Host: r.Host, Path: r.URL.Path, Query: r.URL.RawQuery, Header: r.Header})
	if r.Body != nil && r.Body != http.NoBody {
		r = r.WithContext(r.Context()) // copy the request, so that the caller's Body is not replaced
		r.Body = timedBody{r.Body, rep}
	}
	defer func() { attempt.End(rep.answer) }() // after a panic, rep.answer may be the zero value, which End ignores
	next.ServeHTTP(rep, r)
	switch err := r.Context().Err(); {
	case err == nil:
		rep.record(http.StatusOK)
	case errors.Is(err, context.Canceled):
		rep.answer.Err, rep.answer.Latency = err, cmp.Or(rep.answer.Latency, rep.latency())
	}
}

// reporter records the status, latency and Retry-After of a handler's response.
type reporter struct {
	statusWriter
	began     time.Time
	uploading atomic.Int64 // ns spent waiting for the client's body
	answer    limit.Answer
}

func (rep *reporter) record(status int) {
	if rep.answer.Status != 0 {
		return
	}
	rep.answer.Status, rep.answer.Latency = status, rep.latency()
	// Report only Retry-After. The rate limit headers were written by this middleware, so they say
	// nothing about the handler's capacity.
	if wait := rep.Header()["Retry-After"]; wait != nil {
		rep.answer.Header = http.Header{"Retry-After": wait}
	}
}

func (rep *reporter) latency() time.Duration {
	return max(1, time.Since(rep.began)-time.Duration(rep.uploading.Load()))
}

func (rep *reporter) hijacked() { rep.record(http.StatusSwitchingProtocols) }

// timedBody measures the time spent reading the request body, so that a slow upload can be excluded
// from the handler's latency.
type timedBody struct {
	io.ReadCloser
	rep *reporter
}

func (b timedBody) Read(p []byte) (int, error) {
	began := time.Now()
	defer func() { b.rep.uploading.Add(int64(time.Since(began))) }()
	return b.ReadCloser.Read(p)
}
