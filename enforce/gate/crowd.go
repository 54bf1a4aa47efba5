package gate

import (
	"errors"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/enforce/seats"
	"github.com/subak-io/subak/enforce/shed"
)

// A request passes the shedder and takes its seat before it is charged. So a request that is
// turned away here pays nothing, and no queue can release a burst of paid requests.

// crowd is the requests in flight at a listener. It survives Renew.
type crowd struct {
	room seats.Room
	// Requests that were turned away, by cause.
	overloaded, tenantFull, backendsFull atomic.Int64

	mu sync.Mutex
	at map[string]int // requests by backend; guarded by mu
}

// seat is a request's place among those in flight.
type seat struct {
	tenant  uint64
	backend *backend
}

// limitCrowd prepares the limits on requests in flight and the shedder.
func (g *Gate) limitCrowd() {
	if g.cfg.Shed != (shed.Load{}) {
		g.shedder = shed.New(g.cfg.Shed, shed.Process(g.tally.inFlight.Load))
	}
	c := g.cfg.Concurrency
	if g.shedder == nil && c.PerTenant == 0 && c.PerBackend == 0 {
		return
	}
	limits := seats.Limits{PerTenant: c.PerTenant, Queue: c.Queue, Timeout: c.QueueTimeout}
	if c.PerBackend > 0 {
		limits.Total = func() int { return c.PerBackend * g.pool.usable() }
	}
	// Not at once: a gate is discarded if another part of its configuration fails.
	g.openRoom = sync.OnceFunc(func() { g.tally.crowd.room.SetLimits(limits) })
}

// enter returns a seat, or answers the request and returns nil.
func (g *Gate) enter(w http.ResponseWriter, r *http.Request, f *facts) *seat {
	g.openRoom()
	c, s, class, classes := &g.tally.crowd, &seat{}, 0, 1
	if b := g.find(f); b.to != nil {
		s.tenant, class, classes = g.request(f, &b.charge).Tenant, b.to.index, b.to.limiter.Classes()
	}
	err := errOverloaded
	if g.shedder == nil || !g.shedder.Drops(g.deps.Now(), class, classes) {
		err = c.room.Enter(r.Context(), s.tenant)
	}
	status := http.StatusServiceUnavailable
	switch {
	case err == nil:
		return s
	case r.Context().Err() != nil:
		g.tally.gone.Add(1)
	case errors.Is(err, seats.ErrTenant):
		status = http.StatusTooManyRequests
		c.tenantFull.Add(1)
	case errors.Is(err, seats.ErrFull):
		c.backendsFull.Add(1)
	default:
		c.overloaded.Add(1)
	}
	g.unread(w, r)
	w.Header()["Retry-After"] = []string{"1"}
	g.writeProblem(w, r, status, err.Error()+"; try again later")
	return nil
}

var errOverloaded = errors.New("the proxy is overloaded")

func (c *crowd) leave(s *seat) {
	if s.backend != nil {
		c.mu.Lock()
		c.at[s.backend.name]--
		c.mu.Unlock()
	}
	c.room.Leave(s.tenant)
}

func (p *pool) healthy(b *backend) bool { return b.health.until.Load() == 0 && !p.ejected(b) }

// usable counts the backends that are not out. If all are, one still gets requests.
func (p *pool) usable() (n int) {
	for _, b := range p.backends {
		if p.healthy(b) {
			n++
		}
	}
	return max(n, 1)
}

// seatAt moves the request's seat to b, or to another backend if b is full.
// It returns nil if no other backend than its present one has room.
func (x *exchange) seatAt(b *backend) *backend {
	g, s := x.pool.gate, x.d.seat
	most, c := g.cfg.Concurrency.PerBackend, &g.tally.crowd
	if most == 0 || b == nil || b == s.backend {
		return b
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at[b.name] >= most {
		b = x.backendWithRoom(b, c.at, most)
	}
	if b == nil {
		return nil
	}
	if s.backend != nil {
		c.at[s.backend.name]--
	}
	c.at[b.name]++
	s.backend = b
	return b
}

// backendWithRoom returns the emptiest backend, or with steering one that has allotment left.
func (x *exchange) backendWithRoom(full *backend, at map[string]int, most int) (best *backend) {
	var unfit route.Set
	for j, b := range x.pool.backends {
		if at[b.name] >= most || b == x.d.seat.backend || !x.pool.healthy(b) {
			unfit |= 1 << j
		} else if best == nil || at[b.name] < at[best.name] {
			best = b
		}
	}
	if s := x.steered; s != nil && best != nil {
		if j := s.Table.Move(full.index, unfit); j >= 0 {
			return x.pool.backends[j]
		}
		return nil
	}
	return best
}
