//go:build overload

package overload

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	limits "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/testbed/fleet"
)

// sender sends the nth request to a site's first node, and returns its HTTP status or the
// equivalent, or 0 without a response. Only a healthy request gets a response from the stalled
// origin.
type sender func(ctx context.Context, n int, healthy bool) (status int)

// sender returns a client of the kind that the site's job serves. Every second request has a new key
// and tenant, and each connection comes from another address.
func (s *site) sender() sender {
	if s.job == "envoy" {
		return s.envoySender()
	}
	pool := &connections{address: s.listener}
	s.t.Cleanup(pool.close)
	var logged sync.Once
	teamKey := s.teamKey()
	return func(ctx context.Context, n int, healthy bool) int {
		key := fmt.Sprint("key-", n%2*n)
		method, path, body := http.MethodGet, "/products", ""
		header := http.Header{"X-Api-Key": {key}, "X-Tenant": {key}}
		switch s.job {
		case "gateway":
			method = http.MethodPost
			path = "/v1/chat/completions"
			body = `{"model":"gpt-4o-mini","max_tokens":20,"messages":[{"role":"user","content":"Hello"}]}`
			header = http.Header{"Authorization": {"Bearer " + teamKey}, "Content-Type": {"application/json"}}
		case "api":
			method = http.MethodPost
			path = "/v1/limit"
			body = fmt.Sprintf(`{"name":"per-user","key":%q}`, key)
			header = http.Header{"Content-Type": {"application/json"}}
		case "nginx", "haproxy", "caddy", "traefik":
			path = "/v1/check"
			header = http.Header{"X-Forwarded-For": {"192.0.2.1"}, "X-Forwarded-Method": {"GET"}, "X-Forwarded-Host": {"shop.example"}, "X-Forwarded-Uri": {"/products"}}
		}
		if healthy {
			header.Set("X-Healthy", "yes")
		}
		r, _ := http.NewRequestWithContext(ctx, method, "http://"+s.listener+path, strings.NewReader(body))
		r.Header = header
		status, text, err := pool.roundTrip(r)
		if errors.Is(err, errLate) {
			return http.StatusRequestTimeout
		}
		if err != nil && ctx.Err() == nil {
			logged.Do(func() { s.t.Logf("%s: the first request without a response: %v", s.job, err) })
		}
		if status == http.StatusForbidden || strings.Contains(text, `"allowed":false`) { // refusals of nginx's checks, and of the limit API
			return http.StatusTooManyRequests
		}
		return status
	}
}

// connections is an HTTP/1.1 client. Unlike an http.Transport, it has
// no goroutines, and never has more connections than it had requests at once.
type connections struct {
	address string
	dials   atomic.Uint32

	mu   sync.Mutex
	idle []*connection
}

type connection struct {
	net.Conn
	in        *bufio.Reader
	idleSince time.Time
}

// errLate means that a busy machine kept this process from sending its request in time, so that the
// node was right to close the connection.
var errLate = errors.New("the request was sent too late")

func (p *connections) roundTrip(r *http.Request) (status int, body string, err error) {
	began := time.Now()
	c, err := p.get(r.Context())
	if err != nil {
		return 0, "", err
	}
	keep := context.AfterFunc(r.Context(), func() { c.Close() })
	var res *http.Response
	var text []byte
	err = r.Write(c)
	sending := time.Since(began)
	if err == nil {
		res, err = http.ReadResponse(c.in, r)
	}
	if err != nil && sending >= gate.DefaultHeaderTimeout {
		err = errLate
	} else if err != nil {
		err = fmt.Errorf("sent in %v, and failed after %v: %w", sending, time.Since(began), err)
	}
	if err == nil {
		text, err = io.ReadAll(res.Body)
		res.Body.Close()
	}
	if !keep() || err != nil {
		c.Close()
		return 0, "", cmp.Or(err, r.Context().Err())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if res.Close {
		c.Close()
	} else {
		p.idle = append(p.idle, &connection{c.Conn, c.in, time.Now()})
	}
	return res.StatusCode, string(text), nil
}

func (p *connections) get(ctx context.Context) (*connection, error) {
	if c := p.takeIdle(); c != nil {
		return c, nil
	}
	n := p.dials.Add(1)
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(n>>8), byte(n))}}).DialContext(ctx, "tcp", p.address)
	return &connection{Conn: c, in: bufio.NewReaderSize(c, 1<<10)}, err
}

// takeIdle returns the most recently used connection, or nil. It closes those that the node may have
// closed for being idle.
func (p *connections) takeIdle() *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 {
		c := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		if time.Since(c.idleSince) < gate.DefaultIdleTimeout/2 {
			return c
		}
		c.Close()
	}
	return nil
}

func (p *connections) close() {
	for c := p.takeIdle(); c != nil; c = p.takeIdle() {
		c.Close()
	}
}

func (s *site) envoySender() sender {
	conn, err := grpc.NewClient(s.listener, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	check(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	client := rls.NewRateLimitServiceClient(conn)
	return func(ctx context.Context, _ int, _ bool) int {
		entries := []*limits.RateLimitDescriptor_Entry{{Key: "remote_address", Value: "192.0.2.1"}}
		res, err := client.ShouldRateLimit(ctx, &rls.RateLimitRequest{Domain: "edge", Descriptors: []*limits.RateLimitDescriptor{{Entries: entries}}})
		switch {
		case err != nil:
			return 0
		case res.GetOverallCode() == rls.RateLimitResponse_OK:
			return http.StatusOK
		}
		return http.StatusTooManyRequests
	}
}

// offer starts rate requests a second, from the given number of clients. stop cancels the unanswered
// ones, and returns the number of responses by status.
func offer(t *testing.T, rate float64, clients int, send func(ctx context.Context, n int) (status int)) (stop func() map[int]int) {
	ctx, cancel := context.WithCancel(t.Context())
	var (
		mu       sync.Mutex
		statuses = map[int]int{}
	)
	stopPace := fleet.Pace(t, rate, clients, func(n int) {
		status := send(ctx, n)
		if ctx.Err() == nil {
			mu.Lock()
			defer mu.Unlock()
			statuses[status]++
		}
	})
	return func() map[int]int {
		cancel()
		stopPace()
		return statuses
	}
}

// awaitService waits until the site's first node admits a request, and the origin serves it.
func (s *site) awaitService() {
	s.t.Helper()
	send, n := s.sender(), 0
	check(s.t, s.nodes[0].Await(s.t.Context(), "a request to be served", func() bool {
		n++
		return send(s.t.Context(), n, true) == http.StatusOK
	}))
}
