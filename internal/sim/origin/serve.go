package origin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// Addresses is where a served origin listens.
type Addresses struct {
	Data    string `json:"data"`    // host:port that the proxies forward to
	Control string `json:"control"` // host:port of [Origin.Control]
}

// Control returns the handler of the JSON control API: GET /report, POST /phase?name=, POST /reset
// with a [Config], and POST /judge with an [Expectation]. Serve it on a
// different listener from the traffic.
func (o *Origin) Control() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /report", control(func(*http.Request) (any, error) { return o.Report(), nil }))
	mux.Handle("POST /phase", control(func(r *http.Request) (any, error) { return nil, o.Enter(r.FormValue("name")) }))
	mux.Handle("POST /judge", withBody(func(c Expectation) (any, error) { return o.Check(c) }))
	mux.Handle("POST /reset", withBody(func(cfg Config) (any, error) { return nil, o.Reset(cfg) }))
	return mux
}

// control adapts a function to an HTTP handler that responds with the function's result as JSON, or
// with its error.
type control func(*http.Request) (any, error)

func (f control) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch result, err := f(r); {
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	case result == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result) // fails only if the client has disconnected
	}
}

// withBody calls f with the decoded body of the request.
func withBody[T any](f func(T) (any, error)) control {
	return func(r *http.Request) (any, error) {
		var body T
		if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&body); err != nil {
			return nil, fmt.Errorf("origin: decode: %w", err)
		}
		return f(body)
	}
}

// Serve runs an origin on two free ports of host and writes its [Addresses] to out as one line of
// JSON. It stops when ctx ends or when the reader in, which may be nil, reaches EOF. With standard
// input as that reader, a child process ends with its parent.
func Serve(ctx context.Context, host string, out io.Writer, in io.Reader) error {
	o, err := New(Config{})
	if err != nil {
		return err
	}
	var listeners [2]net.Listener
	for i := range listeners {
		if listeners[i], err = net.Listen("tcp", net.JoinHostPort(host, "0")); err != nil {
			return fmt.Errorf("origin: %w", err)
		}
		defer listeners[i].Close()
	}
	data, control := listeners[0], listeners[1]
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if in != nil {
		// A read cannot be cancelled, so this goroutine may run until the process exits.
		go func() {
			_, _ = io.Copy(io.Discard, in)
			cancel(nil)
		}()
	}
	if err := json.NewEncoder(out).Encode(Addresses{data.Addr().String(), control.Addr().String()}); err != nil {
		return fmt.Errorf("origin: write the addresses: %w", err)
	}
	return ServeAll(ctx, map[net.Listener]http.Handler{data: o, control: o.Control()})
}

// ServeAll serves each handler on its listener until ctx ends or one of them fails.
func ServeAll(ctx context.Context, handlers map[net.Listener]http.Handler) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for l, h := range handlers {
		srv := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute}
		wg.Go(func() { cancel(fmt.Errorf("origin: serve: %w", srv.Serve(l))) })
		wg.Go(func() {
			<-ctx.Done()
			_ = srv.Close() // the server is shutting down, so the error is irrelevant
		})
	}
	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}
