package proxy

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/enforce/seats"
	"github.com/subak-io/subak/enforce/shed"
)

// A request passes load shedding and takes its concurrency slot (seat) before it is charged to any
// rate limit. So a request that is rejected here pays nothing. Also, no request waits for a slot
// after it was charged, which could release a burst above the rate limit.

// Concurrency limits one listener's requests in flight. 0 means no limit.
type Concurrency struct {
	PerTenant  int // further requests of the tenant get 429
	PerBackend int // if all backends are full, requests get 503
	// Queue is how many requests over these limits may wait for a slot instead of being refused,
	// each for at most QueueTimeout.
	Queue        int
	QueueTimeout time.Duration
}

// concurrency counts and limits the requests in flight at a listener.
type concurrency struct {
	inFlight atomic.Int64
	seats    seats.Room
	shedder  *shed.Shedder
	made     int // the version of the newest configuration that has limits; only Renew uses it

	mu        sync.Mutex // guards the following fields, and host.seated
	inForce   int        // the version of the configuration whose limits apply
	shedLimit shed.Load
}

// newConcurrency creates the listener's concurrency state, including its only load shedder. The
// shedder must keep its shedding level across reloads that change the load limits, but a shedder's
// limits are fixed at creation. So each limit is set to 1, and the sample function reports 2 for a
// load above the currently configured limit and 0 otherwise.
func newConcurrency() *concurrency {
	c := &concurrency{}
	sample := shed.Process(c.inFlight.Load)
	c.shedder = shed.New(shed.Load{Delay: 1, Memory: 1, InFlight: 1}, func() shed.Load {
		load := sample()
		c.mu.Lock()
		defer c.mu.Unlock()
		return shed.Load{Delay: over(load.Delay, c.shedLimit.Delay), Memory: over(load.Memory, c.shedLimit.Memory), InFlight: over(load.InFlight, c.shedLimit.InFlight)}
	})
	return c
}

func over[T ~int64](load, limit T) T {
	if limit > 0 && load > limit {
		return 2
	}
	return 0
}

// limiting returns a function that applies cfg's concurrency and shedding limits, unless those of a
// later configuration already apply. It returns nil if cfg has no such limits.
func (c *concurrency) limiting(cfg *Config, backends *pool) func() {
	n := cfg.Concurrency
	hasLimits := cfg.Shed != (shed.Load{}) || n.PerTenant != 0 || n.PerBackend != 0
	if len(cfg.Backends) == 0 || !hasLimits {
		return nil
	}
	limits := seats.Limits{PerTenant: n.PerTenant, Queue: n.Queue, Timeout: n.QueueTimeout}
	if n.PerBackend > 0 {
		limits.Total = func() int { return n.PerBackend * backends.usable() }
	}
	c.made++
	number := c.made
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if number > c.inForce {
			c.inForce, c.shedLimit = number, cfg.Shed
			c.seats.SetLimits(limits)
		}
	})
}

// Arrive counts a request as in flight until Depart, unless it returns a problem.
func (p *Proxy) Arrive(r *http.Request) *Problem {
	if r.Method == http.MethodConnect {
		return &Problem{Status: http.StatusMethodNotAllowed, Detail: "this proxy does not support CONNECT"}
	}
	if p.hasBackendHeaders && echoes(r) {
		return errTrace
	}
	if p.via.signed(r.Header) {
		p.counts[Looped].Add(1)
		return &Problem{Status: http.StatusLoopDetected, Detail: "the request has passed this proxy before: a backend leads back to it"}
	}
	if !p.TryReturn() {
		return p.overInFlight()
	}
	if p.cfg.BodyBytes > 0 && r.ContentLength > p.cfg.BodyBytes {
		p.Depart()
		p.counts[BadBody].Add(1)
		return errTooLarge
	}
	return nil
}

// Depart stops counting a request as in flight.
func (p *Proxy) Depart() { p.concurrency.inFlight.Add(-1) }

// Return counts a request as in flight again, after it has called Depart in order to wait for a
// rate limit.
func (p *Proxy) Return() { p.concurrency.inFlight.Add(1) }

// TryReturn is like Return, but fails if too many requests are in flight.
func (p *Proxy) TryReturn() bool {
	if p.concurrency.inFlight.Add(1) > p.inFlightMax() {
		p.Depart()
		return false
	}
	return true
}

// InFlight returns how many requests have arrived and not departed.
func (p *Proxy) InFlight() int64 { return p.concurrency.inFlight.Load() }

// Queued returns how many requests wait for a concurrency slot.
func (p *Proxy) Queued() int64 { return int64(p.concurrency.seats.Waiting()) }

// HasSeats reports whether requests must call TakeSeat.
func (p *Proxy) HasSeats() bool { return p.applyLimits != nil }

// These errors use 503 where the node or its backends are at capacity, and 429 only where the
// client is over its own limit.
var (
	errInFlight     = busy(http.StatusServiceUnavailable, "the proxy has too many requests in flight")
	errDomainFull   = busy(http.StatusServiceUnavailable, "this site has too many requests in flight")
	errOverloaded   = busy(http.StatusServiceUnavailable, "the proxy is overloaded")
	errNoBackend    = busy(http.StatusServiceUnavailable, "all backends are down or at their capacity")
	errBackendsFull = busy(http.StatusServiceUnavailable, seats.ErrFull.Error())
	errTenantFull   = busy(http.StatusTooManyRequests, seats.ErrTenant.Error())
)

func busy(status int, why string) *Problem {
	return &Problem{Status: status, Detail: why + "; try again later", Retry: true}
}

// Seat is a concurrency slot, held by one request in flight.
type Seat struct {
	concurrency *concurrency
	tenant      uint64
	backend     *backend
	waited      bool
}

// TakeSeat acquires a concurrency slot or returns a Problem, and may wait in the queue. For load
// shedding, class is the rank of the request's class, with 0 the highest priority, and classes is
// the number of classes in its budget.
func (p *Proxy) TakeSeat(ctx context.Context, tenant uint64, class, classes int) (*Seat, *Problem) {
	p.applyLimits()
	event, problem := Overloaded, errOverloaded
	if p.cfg.Shed == (shed.Load{}) || !p.concurrency.shedder.Drops(p.pool.Now(), class, classes) {
		switch waited, err := p.concurrency.enter(ctx, tenant); {
		case err == nil:
			return &Seat{concurrency: p.concurrency, tenant: tenant, waited: waited}, nil
		case errors.Is(err, seats.ErrTenant):
			event, problem = TenantFull, errTenantFull
		default:
			event, problem = BackendsFull, errBackendsFull
		}
	}
	if ctx.Err() != nil {
		event = Gone
	}
	p.counts[event].Add(1)
	return nil, problem
}

// noWait is a context that has ended, with which Enter takes only a seat that is free.
var noWait = func() context.Context { //nolint:gochecknoglobals // never changes
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

func (c *concurrency) enter(ctx context.Context, tenant uint64) (waited bool, _ error) {
	if c.seats.Enter(noWait, tenant) == nil {
		return false, nil
	}
	return true, c.seats.Enter(ctx, tenant)
}

// Waited reports whether the request was queued for the slot.
func (s *Seat) Waited() bool { return s.waited }

// Leave releases the concurrency slot.
func (s *Seat) Leave() {
	if s.backend != nil {
		s.concurrency.mu.Lock()
		s.backend.host.seated--
		s.concurrency.mu.Unlock()
	}
	s.concurrency.seats.Leave(s.tenant)
}

// moveTo moves a request's concurrency slot (its seat) to backend b, or to another backend of the
// pool if b already has limit requests in flight. It returns nil if no backend other than the
// seat's current one has a free slot.
func (s *Seat) moveTo(b *backend, p *pool, limit int) *backend {
	if limit == 0 || b == nil || b == s.backend {
		return b
	}
	s.concurrency.mu.Lock()
	defer s.concurrency.mu.Unlock()
	if b.host.seated >= limit {
		b = p.leastLoaded(b, s.backend, limit)
	}
	if b == nil {
		return nil
	}
	if s.backend != nil {
		s.backend.host.seated--
	}
	b.host.seated++
	s.backend = b
	return b
}

// leastLoaded returns the backend, other than skip, that has the fewest requests in flight and a
// free slot. With steering, the routing table chooses among the backends with a free slot instead.
// concurrency.mu must be held.
func (p *pool) leastLoaded(full, skip *backend, limit int) (best *backend) {
	var unfit route.Set
	standing := p.best(nil)
	for j, b := range p.backends {
		if b.host.seated >= limit || b == skip || !p.serves(b, standing) {
			unfit |= 1 << j
		} else if best == nil || b.host.seated < best.host.seated {
			best = b
		}
	}
	if p.routes == nil || best == nil || standing == failsProbes {
		return best
	}
	if j := p.routes.Move(full.index, unfit); j >= 0 {
		return p.backends[j]
	}
	return nil
}
