// Package bare provides bare servers that respond without any rate limiting. Each is the baseline
// against which the cost of one Subak frontend is measured.
//
//   - [Allow]: net/http with a handler that returns 204
//   - [Refuse]: net/http over TLS with a handler that returns 429
//   - [AlwaysOK]: grpc-go with a RateLimitService that always returns OK
//   - [Proxy]: httputil.ReverseProxy, with default or tuned settings
//   - [Backend]: the server behind the proxies; not a baseline, but cheap enough not to be the
//     bottleneck. [Distant] puts a slow link in front of it.
package bare

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
)

// Allow responds to every HTTP request with 204.
func Allow(l net.Listener) error {
	return http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	}))
}

// Refuse responds to every request with 429, over TLS. pemFile has the certificate and its key.
func Refuse(l net.Listener, pemFile string) error {
	return http.ServeTLS(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Too Many Requests", http.StatusTooManyRequests)
	}), pemFile, pemFile)
}

// AlwaysOK serves a RateLimitService that always returns OK. It still decodes the request, as any
// server must.
func AlwaysOK(l net.Listener) error {
	s := grpc.NewServer()
	ratelimit.RegisterRateLimitServiceServer(s, alwaysOK{})
	return s.Serve(l)
}

type alwaysOK struct {
	ratelimit.UnimplementedRateLimitServiceServer
}

// ShouldRateLimit always returns OK.
func (alwaysOK) ShouldRateLimit(context.Context, *ratelimit.RateLimitRequest) (*ratelimit.RateLimitResponse, error) {
	return &ratelimit.RateLimitResponse{OverallCode: ratelimit.RateLimitResponse_OK}, nil
}

// Proxy serves a reverse proxy for the backend URL. If tuned is set, the proxy keeps enough idle
// connections, disables compression, ignores proxy environment variables, and pools its copy
// buffers. Otherwise it is a plain httputil.NewSingleHostReverseProxy.
func Proxy(l net.Listener, backend string, tuned bool) error {
	u, err := url.Parse(backend)
	if err != nil {
		return fmt.Errorf("bare server: %w", err)
	}
	if !tuned {
		return http.Serve(l, httputil.NewSingleHostReverseProxy(u))
	}
	return http.Serve(l, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(u)
			r.Out.Host = r.In.Host
			r.SetXForwarded()
		},
		Transport: &http.Transport{
			DialContext:         (&net.Dialer{Timeout: 3 * time.Second, KeepAlive: 30 * time.Second}).DialContext,
			MaxIdleConns:        0, // no limit
			MaxIdleConnsPerHost: 1024,
			IdleConnTimeout:     90 * time.Second,
			DisableCompression:  true,
		},
		BufferPool: &pool{},
	})
}

// pool hands out copy buffers of the size that ReverseProxy uses.
type pool struct{ p sync.Pool }

func (p *pool) Get() []byte {
	if b, ok := p.p.Get().(*[]byte); ok {
		return *b
	}
	return make([]byte, 32<<10)
}

func (p *pool) Put(b []byte) { p.p.Put(&b) }
