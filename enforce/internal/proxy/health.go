package proxy

import (
	"errors"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// A failing backend is avoided ("out") for outMin, doubling with each further failure
	// up to outMax. Any good response resets that.
	outMin = time.Second
	outMax = 8 * time.Second

	// softMax soft failures in a row (502, 503, 504 or no response) put a backend out.
	softMax = 5
)

// health tracks a backend passively, from its responses. Times are on the lease clock.
type health struct {
	until   atomic.Int64 // out before it; 0 when in
	probing atomic.Bool  // a request was let through since, and has not come back
	inRow   atomic.Int64 // times it was put out without a good answer in between
	soft    atomic.Int64 // soft failures in a row
	outage  outageLog
}

// admits reports whether a request may go to the backend. After its time out, one request
// per outMin probes it until it answers.
func (h *health) admits(now int64) bool {
	until := h.until.Load()
	if until == 0 {
		return true
	}
	if until > now || !h.until.CompareAndSwap(until, now+int64(outMin)) {
		return false
	}
	h.probing.Store(true)
	return true
}

// good notes an answer.
func (h *health) good() {
	if h.soft.Load() != 0 {
		h.soft.Store(0)
	}
	if h.until.Load() == 0 {
		return
	}
	h.until.Store(0)
	h.probing.Store(false)
	h.inRow.Store(0)
}

// out puts the backend out. Of the requests that were under way when it went out,
// only the first counts.
func (h *health) out(now int64) {
	if h.until.Load() > now && !h.probing.Swap(false) {
		return
	}
	wait := outMin << min(h.inRow.Add(1)-1, 3)
	h.until.Store(now + int64(min(wait, outMax)))
}

func unavailable(status int) bool {
	return status == http.StatusBadGateway || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// answered notes a backend's status.
func (p *pool) answered(b *backend, status int) {
	if unavailable(status) {
		p.soft(b, "it keeps answering 502, 503 or 504")
		return
	}
	if status == http.StatusLoopDetected && p.routes != nil { // it would be the closest backend
		p.soft(b, "it leads back to this listener")
		return
	}
	b.health.good()
}

// unreachable notes a connection that could not be made.
func (p *pool) unreachable(b *backend, err error) {
	if !p.eject(b, err) {
		b.health.out(p.Now())
	}
	p.warn(b, "backend cannot be reached", causeOf(err), err)
}

// soft records a failure that the request may have caused. It puts the backend out after
// softMax in a row, or if it was being probed. At most half of the backends go out this
// way: if all answer 503, avoiding some gains nothing.
func (p *pool) soft(b *backend, why string) {
	if b.health.soft.Add(1) < softMax && b.health.until.Load() == 0 {
		return
	}
	out := 1
	for _, other := range p.backends {
		if other != b && !p.healthy(other) {
			out++
		}
	}
	if 2*out > len(p.backends) {
		return
	}
	b.health.soft.Store(0)
	b.health.out(p.Now())
	p.warn(b, "backend is avoided for a while", why, nil)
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

// eject leaves a backend that accepts no connections to the probes, and reports whether it did.
func (p *pool) eject(b *backend, err error) bool {
	if p.routes == nil || !failedIn(err, "dial") || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return false
	}
	p.routes.Eject(b.index, causeOf(err))
	return true
}

func (p *pool) ejected(b *backend) bool {
	return p.routes != nil && p.routes.Health(b.index).Down != ""
}
