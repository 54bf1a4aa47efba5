package proxy

import (
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
)

// An ordinary request is retried at a second backend only if the first cannot have processed it.
// With Call.Failover it is also retried after a 429 or a refusal of the backend's API key, and with
// Call.Repeatable after any failure that has not been relayed to the client yet.

const (
	// failoverGrace is how long a buffered body is protected from eviction after it has been sent.
	// That is long enough to resend the body to another backend, because a provider that refuses a
	// call does so immediately.
	failoverGrace = 2 * time.Second
)

// failover is the extra state of an exchange with Call.Failover.
type failover struct {
	tried []*backend
	// aimed is set if the caller chooses the backends, because each has its own budgets; see
	// Exchange.Aim.
	aimed bool
	// failed is set if another backend might succeed where the last attempt did not. status is that
	// attempt's status, or 0 if it got no response.
	failed bool
	status int
	// refused is set if the backend did not process the last attempt. A request that is not
	// repeatable may fail over only in that case.
	refused, repeatable bool
	// badKeys counts the attempts whose API key did not work. They do not count as retries.
	badKeys  int
	withheld time.Duration // see withholdFor
}

// Order returns the backends that a request may currently go to, as indexes of Config.Backends,
// starting with the one that its placement prefers, or else the next in round-robin order. It is
// for callers that choose the backend themselves; see [Exchange.Aim].
func (p *Proxy) Order(r *http.Request, f *match.Request, at Placement) []int {
	if index, ok := at.Pinned(); ok {
		return []int{index}
	}
	req := requestOf(r, f, at)
	return p.pool.order(&req, nil)
}

func (p *pool) order(r *request, tried []*backend) (order []int) {
	best := unreachable
	for _, b := range p.backends {
		if !slices.Contains(tried, b) {
			best = min(best, b.addresses.state())
		}
	}
	fits := func(b *backend) bool { return b.addresses.state() <= best && !slices.Contains(tried, b) }
	if r.conversation != 0 {
		for _, b := range p.ranked(r.conversation) {
			isFirstChoice := tried == nil && order == nil // only that may be a trial of an unhealthy backend
			if fits(b) || isFirstChoice && p.trialDue(b, r) {
				order = append(order, b.index)
			}
		}
		return order
	}
	first := 0
	if tried != nil { // do not advance the round robin, or the next request would go to the backend that has just failed
		first = tried[len(tried)-1].index + 1
	}
	for i := 0; tried == nil && i < len(p.table); i++ { // advance the round robin past unhealthy backends, as byWeight does
		b := p.backends[p.table[(p.turn.Add(1)-1)%uint64(len(p.table))]]
		first = b.index
		if fits(b) {
			break
		} else if p.trialDue(b, r) {
			order = append(order, b.index)
			break
		}
	}
	for i := range p.backends {
		if b := p.backends[(first+i)%len(p.backends)]; fits(b) && !slices.Contains(order, b.index) {
			order = append(order, b.index)
		}
	}
	if order == nil && tried == nil { // the backends' health changed during the scan
		return []int{first}
	}
	return order
}

// trialDue reports whether r could be sent to an unhealthy address of b, to test whether that
// address has recovered.
func (p *pool) trialDue(b *backend, r *request) bool {
	if b.addresses.state() == keyIsRefused {
		return b.addresses.key.trial(p.Now(), p.keyTest(r), r.sender(), false)
	}
	return slices.ContainsFunc(b.addresses.list(), func(e *endpoint) bool {
		if e.state() == unreachable && b.addresses.watchers.Load() != 0 { // only probes test it; see picker.tries
			return false
		}
		return e.trialDue(p.Now()) || e.untried(p.Now(), r, false)
	})
}

// Aim makes the next Send go to the backend with the given index, and to no other. The exchange
// must have been prepared with Call.Failover.
func (x *Exchange) Aim(index int) {
	x.traceWrites() // install the write trace now: Watch may be called for a later backend, when installing it is impossible
	x.failover.aimed, x.next = true, x.proxy.pool.backends[index]
	if x.next.addresses.state() != inUse {
		x.picker.claimTrial(x.next, 0)
	}
}

// Others returns the backends to which a failed request may fail over, best first. It is empty if
// the last attempt did not fail, or if the request cannot be retried.
func (x *Exchange) Others() []int {
	f := x.failover
	if f == nil || !f.failed {
		return nil
	}
	safeToResend := f.refused || f.repeatable // the backend has not processed the request, or may do so twice
	if !safeToResend || x.pin != 0 || x.in.Context().Err() != nil || x.idle.expired() {
		return nil
	}
	if max(len(f.tried)-f.badKeys, 1) > x.proxy.cfg.Retries {
		return nil
	}
	p := x.proxy.pool
	others := p.order(&x.request, f.tried)
	if !x.last.verdict.fault.OfAccount() { // do not trade an error that clients retry for one that they do not
		others = slices.DeleteFunc(others, func(i int) bool { return p.backends[i].addresses.key.out.Load() })
	}
	if len(others) == 0 || !x.holdBody() {
		return nil
	}
	return others
}

// Failure returns the status of the failed last attempt, or 0 if it got no response.
func (x *Exchange) Failure() int { return x.failover.status }

// holdBody makes sure that the request body can be sent again, and reports whether it can. The
// response to the last attempt, if any, stays usable.
func (x *Exchange) holdBody() bool {
	if x.buffered != nil {
		return x.proxy.bodies.pin(x.buffered.last)
	}
	return x.body.src == nil || x.Response.res == nil && x.rewind()
}

// Again discards the response, if any, and prepares another Send, which goes to the same backend
// unless Aim names another. If Again returns false, the request body is unavailable and the
// response remains valid.
func (x *Exchange) Again() bool {
	if !x.holdBody() {
		return false
	}
	if x.Response.res != nil {
		x.Response.res.Body.Close()
	}
	// The transport may still be writing the previous attempt, so the next one gets a copy of the
	// request.
	x.out = new(*x.out)
	if x.bare != nil {
		x.out.Header = x.bare
	}
	x.out.Header = maps.Clone(x.out.Header)
	x.bare = nil
	x.Response.res = nil
	x.next = x.last.backend
	x.proxy.counts[Retried].Add(1)
	return x.rewind()
}

// send is Exchange.Send with Call.Failover.
func (f *failover) send(x *Exchange, b *backend) (*http.Response, *Problem) {
	for ; ; b, x.next = x.next, nil {
		f.failed, f.status = false, 0
		if !slices.Contains(f.tried, b) {
			f.tried = append(f.tried, b)
		}
		var problem *Problem
		res, again, err := x.sendTo(b)
		f.refused = again || err == nil && res.StatusCode == http.StatusTooManyRequests
		if err == nil {
			x.replay.settle()
			res, problem = x.handleResponse(res)
		} else {
			f.failed = again || x.body.src == nil // a streamed body cannot be sent again
		}
		if f.aimed || !f.moveOn(x) {
			if err != nil {
				problem = x.problem(err)
			}
			return res, problem
		}
	}
}

// moveOn prepares an attempt at another backend, and reports whether one is possible.
func (*failover) moveOn(x *Exchange) bool {
	p, others := x.proxy.pool, x.Others()
	if len(others) == 0 {
		return false
	}
	next := p.backends[others[0]]
	if x.steered != nil {
		next = x.steered.among(p, others)
	}
	if next = x.picker.seat.moveTo(next, p, x.proxy.cfg.Concurrency.PerBackend); next == nil || !x.Again() {
		return false
	}
	x.next = next
	return true
}

// recordStatus records whether the last attempt's response is a reason to fail over. f may be nil.
func (f *failover) recordStatus(x *Exchange, status int) {
	if f == nil {
		return
	}
	f.failed, f.status = failing(status), status
	if fault := x.last.verdict.fault; fault.OfKey() && x.last.sentKey() {
		f.failed, f.refused = true, true
		if fault.OfAccount() {
			f.badKeys++
		}
	}
}
