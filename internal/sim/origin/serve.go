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

// Control serves GET /report, POST /phase?name=, POST /reset with a [Config] and POST
// /judge with a [Claim], in JSON. Serve it on another listener than the traffic.
func (o *Origin) Control() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /report", func(w http.ResponseWriter, _ *http.Request) { answer(w, o.Report()) })
	mux.HandleFunc("POST /judge", func(w http.ResponseWriter, r *http.Request) {
		var c Claim
		if !read(w, r, &c) {
			return
		}
		j, err := o.Judge(c)
		if err != nil {
			acknowledge(w, err)
			return
		}
		answer(w, j)
	})
	mux.HandleFunc("POST /phase", func(w http.ResponseWriter, r *http.Request) {
		acknowledge(w, o.Enter(r.FormValue("name")))
	})
	mux.HandleFunc("POST /reset", func(w http.ResponseWriter, r *http.Request) {
		var cfg Config
		if read(w, r, &cfg) {
			acknowledge(w, o.Reset(cfg))
		}
	})
	return mux
}

// read decodes the body into v, or answers what is wrong with it.
func read(w http.ResponseWriter, r *http.Request, v any) bool {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<10)).Decode(v)
	if err != nil {
		acknowledge(w, fmt.Errorf("origin: decode: %w", err))
	}
	return err == nil
}

func answer(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // the reader has gone: nobody to tell
}

func acknowledge(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// Serve runs an origin on two free ports of host and writes its [Addresses] to out as one
// line of JSON. It stops when ctx ends or in (if not nil) is closed, so that a child
// process ends with its parent.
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
		// A read cannot be cancelled, so this may last until the process exits.
		go func() {
			_, _ = io.Copy(io.Discard, in)
			cancel(nil)
		}()
	}
	if err := json.NewEncoder(out).Encode(Addresses{data.Addr().String(), control.Addr().String()}); err != nil {
		return fmt.Errorf("origin: tell the addresses: %w", err)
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
			_ = srv.Close() // it has been told to stop: nothing to add
		})
	}
	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}
