package proxy

import (
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/orca"
	"github.com/subak-io/subak/enforce/route"
)

// Steering makes a proxy choose backends by a routing table instead of by their weights.
type Steering struct {
	// Table lists the backends in the order of Config.Backends. The caller must update the table
	// with SetPlan, and must probe the backends that the proxy marks as down.
	Table *route.Table
	// Sticky identifies the requests that should go to the same backend.
	Sticky Sticky
	// Metric selects which value in the backends' load reports represents their utilization.
	Metric orca.Metric
}

// Sticky selects the part of a request that serves as its affinity key. At most one field may be
// set.
type Sticky struct {
	Header, Cookie string
	Client         bool
}

// steered is the extra state of an exchange at a listener with steering.
type steered struct {
	*Steering
	key            string
	byConversation bool // key comes from the prompt, and so does not identify a caller
	// connected is the time at which the attempt got its connection; latency is measured from then.
	// Including the handshakes would make a rarely used backend, which has no idle connections,
	// seem several times slower than it is.
	connected atomic.Int64
}

// steer prepares the exchange for steering.
func (o *outbound) steer(cfg *Steering, f *match.Request) {
	s, now := &steered{Steering: cfg, key: cfg.Sticky.key(o.in, f)}, o.proxy.pool.Now
	if s.key == "" && o.conversation != 0 {
		s.key, s.byConversation = strconv.FormatUint(o.conversation, 36), true
	}
	s.connected.Store(now())
	s.Metric.Request(o.out.Header)
	o.steered = s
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

// stickyKey is empty unless the request is sticky.
func (o *outbound) stickyKey() string {
	if o.steered == nil {
		return ""
	}
	return o.steered.key
}

// bySteering picks a backend from the routing table, excluding the backends that are avoided for
// their errors.
func (k *picker) bySteering(failed *backend) *backend {
	p, s := k.proxy.pool, k.steered
	best := p.best(nil)
	if best == failsProbes { // all backends fail their probes; keep sending, because a misconfigured probe is the likelier cause
		return k.despiteProbes(failed)
	}
	var out route.Set
	for j, b := range p.backends {
		if state := b.addresses.state(); state <= best || state >= failsProbes {
			continue
		}
		// Probes cannot show that a backend has stopped returning errors, so send it a client
		// request as a trial. A request whose key pins it to another backend is used as the trial
		// only if the trial is long overdue.
		overdue := int64(0)
		if s.key != "" && s.Table.Home(s.key, 0) != j {
			overdue = int64(backoffMax)
		}
		if failed == nil && !p.ejected(b) && k.claimTrial(b, overdue) {
			return b
		}
		out |= 1 << j
	}
	if j := s.Table.Pick(p.Now(), s.key, out); j >= 0 {
		return p.backends[j]
	}
	return failed
}

// among returns the routing table's choice among the given backends, or the first of them if it
// chooses none.
func (s *steered) among(p *pool, some []int) *backend {
	var out route.Set
	for j := range p.backends {
		if !slices.Contains(some, j) {
			out |= 1 << j
		}
	}
	if j := s.Table.Pick(p.Now(), s.key, out); slices.Contains(some, j) {
		return p.backends[j]
	}
	return p.backends[some[0]]
}

// despiteProbes picks a backend when all of them fail their health probes. It ignores the probes,
// and spreads requests by capacity over the backends that accept connections.
func (k *picker) despiteProbes(failed *backend) *backend {
	p, s := k.proxy.pool, k.steered
	var out route.Set
	for j, b := range p.backends {
		if b == failed || b.addresses.state() == unreachable {
			out |= 1 << j
		}
	}
	key := s.key
	if key == "" {
		key = strconv.FormatUint(p.turn.Add(1), 36)
	}
	if j := s.Table.Home(key, out); j >= 0 {
		return p.backends[j]
	}
	return failed
}

// measure records a response's status, latency and load report in the routing table.
func (a *attempt) measure(status int, h http.Header) {
	if s := a.steered; s != nil {
		s.Table.Answered(a.backend.index, status, time.Duration(max(0, a.proxy.pool.Now()-s.connected.Load())))
		a.takeLoadReport(h)
	}
}

// takeLoadReport moves the backend's load report from h to the routing table, so the client does
// not see it.
func (a *attempt) takeLoadReport(h http.Header) {
	if s := a.steered; s != nil {
		s.Table.Reported(a.backend.index, s.Metric.Take(h))
	}
}
