package proxy

import (
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
)

// Steering is a gate.Steering, which explains the fields.
type Steering struct {
	Table  *route.Table
	Sticky Sticky
	Metric orca.Metric
}

// Sticky is a gate.Sticky.
type Sticky struct {
	Header, Cookie string
	Client         bool
}

// steered is the part of an exchange that only a steering proxy has.
type steered struct {
	*Steering
	key string
	// connected starts the latency. Handshakes are left out, or a seldom used route would
	// seem several times as long as it is.
	connected atomic.Int64
}

// steer prepares the exchange for steering.
func (x *Exchange) steer(cfg *Steering, f *match.Request) {
	s, now := &steered{Steering: cfg, key: cfg.Sticky.key(x.in, f)}, x.proxy.pool.Now
	s.connected.Store(now())
	s.Metric.Request(x.out.Header)
	x.steered, x.trace.GotConn = s, func(httptrace.GotConnInfo) { s.connected.Store(now()) }
}

func (s Sticky) key(r *http.Request, f *match.Request) string {
	switch {
	case s.Client:
		return f.ClientName()
	case s.Cookie != "":
		if c, err := r.Cookie(s.Cookie); err == nil {
			return c.Value
		}
		return ""
	case http.CanonicalHeaderKey(s.Header) == "Host":
		return f.Hostname
	}
	return r.Header.Get(s.Header)
}

// pick returns the backend for the next attempt, or failed if there is no other. failed is
// nil for the first attempt.
func (x *Exchange) pick(failed *backend) *backend {
	p, s := x.proxy.pool, x.steered
	if s == nil {
		return p.pick(failed)
	}
	now := p.Now()
	var failing route.Set
	for j, b := range p.backends {
		if b.health.until.Load() == 0 {
			continue
		}
		// Only a request can show that a reachable backend answers properly again.
		if failed == nil && !p.ejected(b) && b.health.admits(now) {
			return b
		}
		failing |= 1 << j
	}
	if j := s.Table.Pick(now, s.key, failing); j >= 0 {
		return p.backends[j]
	}
	return failed
}

// measure records a response for steering.
func (x *Exchange) measure(b *backend, res *http.Response) {
	if s := x.steered; s != nil {
		s.Table.Answered(b.index, effectiveStatus(res), time.Duration(max(0, x.proxy.pool.Now()-s.connected.Load())))
		x.takeLoadReport(b, res.Header)
	}
}

// effectiveStatus sees through the 200 of a gRPC call that failed before its first message.
func effectiveStatus(res *http.Response) int {
	switch res.Header.Get("Grpc-Status") {
	case "", "0":
		return res.StatusCode
	case "2", "13", "14", "15": // UNKNOWN, INTERNAL, UNAVAILABLE, DATA_LOSS
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}

// takeLoadReport also keeps the report from the client.
func (x *Exchange) takeLoadReport(b *backend, h http.Header) {
	if s := x.steered; s != nil {
		s.Table.Reported(b.index, s.Metric.Take(h))
	}
}
