package limit

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/keyed"
)

// Class is the handle of one class of one budget.
type Class struct {
	front
	target  atomic.Pointer[target]
	now     func() int64
	waited  atomic.Bool  // some caller has waited on a Tenant handle of this class
	waiters atomic.Int64 // the callers in WaitN
	set     *Set
	budget  string
	name    string
}

type front = tokenwait.Front[Call, Decision]

// Budget returns the name of the budget.
func (c *Class) Budget() string { return c.budget }

// Name returns the name of the class.
func (c *Class) Name() string { return c.name }

// Err returns [ErrUnknown] while the configuration lacks the class, [ErrClosed] once the
// node is closed, and nil otherwise.
func (c *Class) Err() error { return c.target.Load().err }

// Fair reports whether the class's tenants share it by weight.
func (c *Class) Fair() bool {
	b := c.target.Load()
	return b.limiter.Fair(b.class)
}

// Quota returns the current state of the class's bucket on this node.
func (c *Class) Quota() enforce.Quota {
	b := c.target.Load()
	return b.limiter.Quota(c.now(), b.class)
}

// Allow reports whether one unit of work may be done now, and charges it if so.
func (c *Class) Allow() bool { return c.AllowN(1) }

// AllowN is Allow for work of cost n. It returns false while other callers wait for this
// class.
func (c *Class) AllowN(n int64) bool {
	if c.waiters.Load() != 0 {
		offer(c, n)
		return false
	}
	b := c.target.Load()
	if b.limiter.Prepaid(b.class, n) || b.limiter.Decide(c.now(), b.class, n).OK {
		return true
	}
	return c.moved(b) && c.AllowN(n) // a replaced limiter refuses everything, so ask its successor
}

// moved reports whether the limiter in b has been replaced. A replaced limiter refuses everything,
// so a request that it refused must be decided again.
func (c *Class) moved(b *target) bool { return c.target.Load() != b }

// Wait blocks until one unit of work may be done, and charges it.
func (c *Class) Wait(ctx context.Context) error { return c.WaitN(ctx, 1) }

// WaitN is Wait for work of cost n. Callers are served in order. While any wait, Allow and
// Reserve of this class refuse. The node obtains tokens and rate from its peers for them.
//
// WaitN fails early with [ErrDeadline] if even the whole budget cannot supply the tokens before the context's
// deadline, with [ErrCrowded] if the queue is full, and with [ErrCost], [ErrBlocked], [ErrUnknown] or
// [ErrClosed] if waiting cannot help.
//
// In a long queue, a caller is admitted just before its deadline. If the work itself needs time, pass a context
// with an earlier deadline than the work's.
func (c *Class) WaitN(ctx context.Context, n int64) error {
	return c.waitN(ctx, c, &c.waiters, n, timeLeft)
}

// Reserve takes n tokens that [Reservation.Cancel] can give back. Unlike
// golang.org/x/time/rate, it never reserves future tokens. If too few are available, it
// takes none, and Delay says when to try again.
func (c *Class) Reserve(n int64) *Reservation { return reserve(c, n, c.waiters.Load() != 0) }

// Call describes one piece of work for [Class.Decide].
type Call struct {
	// Cost in units; 0 means 1.
	Cost int64
	// Tenant is the tenant's name, or "" for none.
	Tenant string
	// Client is a hash of the sender and the request, by which repeats of a refused call
	// are recognised. 0 means unknown.
	Client uint64
	// Key identifies the caller within its tenant, or is "". In a fair class, the keys of a tenant
	// divide its fair share equally.
	Key string
	// Address is the client's address as hashed by [Class.Address], or 0. In a fair class, the
	// addresses of a key divide its fair share equally.
	Address uint64
	// Priority orders the calls of one tenant in a fair class.
	Priority enforce.Priority
}

// Address returns the hash of a client's address for a [Call]. An IPv6 address counts by its /64.
func (c *Class) Address(a netip.Addr) uint64 { return keyed.HashAddress(c.set.cfg.Tenant(""), a) }

// Decision is the result of a [Call].
type Decision struct {
	enforce.Verdict
	// These fields let methods rebuild the request's enforce.Ticket on demand. A ticket is too large
	// to return by value on the fast path, and few callers need one.
	limiter *enforce.Limiter
	request enforce.Request
	now     int64
	keySlot
}

type keySlot = binding.KeySlot

// fill copies a call into an empty request, except for the class. That is faster than returning a
// request by value.
func (c *Class) fill(r *enforce.Request, call *Call) {
	if call.Tenant != "" {
		r.Tenant = c.set.cfg.Tenant(call.Tenant)
	}
	r.Cost = call.Cost
	r.Client = call.Client
	r.Name = call.Tenant
	if r.Cost == 0 {
		r.Cost = 1
	}
	if call.Key != "" {
		r.Flow = enforce.FlowOf(c.set.cfg.Tenant(call.Key), call.Priority).From(call.Address)
	} else if call.Address|uint64(call.Priority) != 0 {
		r.Flow = enforce.FlowOf(0, call.Priority).From(call.Address)
	}
}

// Decide admits or refuses one call, with a reason and a time to retry. [Class.Allow] is
// faster.
func (c *Class) Decide(call Call) (d Decision) {
	r := &d.request
	c.fill(r, &call)
	for {
		b := c.target.Load()
		r.Class = b.class
		b.limiter.Tenants(b.class).Fetch(r.Tenant)
		d.limiter, d.now = b.limiter, c.now()
		v := b.limiter.DecideRequest(d.now, r, nil)
		if v.OK || !c.moved(b) {
			d.Verdict = v
			return d
		}
	}
}

// Probe reports whether a call would be refused. Use it when another limit has already refused the
// call, to find the longest wait to report to the client. Probe charges nothing and does not count
// as demand. Because the node's share grows only with demand, a share that is 0 or too small for
// the cost is not reported as a refusal.
func (c *Class) Probe(call Call) (d Decision) {
	b := c.target.Load()
	c.fill(&d.request, &call)
	d.request.Class = b.class
	d.limiter = b.limiter
	d.now = c.now()
	t := enforce.Ticket{Limiter: d.limiter, Request: d.request}
	t.Probe(d.now, nil)
	d.Verdict = t.Verdict()
	d.From = -1
	return d
}

// RetryAfter returns how long after the decision the call could pass if nobody else took the
// tokens. It returns enforce.NoToken if the node's current share can never admit the call. In a
// fair class, the refused calls of a tenant get successive times.
func (d Decision) RetryAfter() time.Duration {
	if key := binding.KeyRefusalIn(d.keySlot); key != nil {
		return key.Limit.Reset
	}
	return (&enforce.Ticket{Limiter: d.limiter, Request: d.request}).StaggeredRetryAfter(d.now)
}

// Cause returns which limit refused the call, or would have in shadow mode.
func (d Decision) Cause() enforce.Cause {
	if key := binding.KeyRefusalIn(d.keySlot); key != nil {
		return key.Limit.Cause
	}
	return d.Verdict.Cause
}

// KeyLimit returns the name of the key limit that refused a request in middleware, or "".
func (d Decision) KeyLimit() string {
	if key := binding.KeyRefusalIn(d.keySlot); key != nil {
		return key.Name
	}
	return ""
}

// Binding returns the limit to report to the caller: the limit that refused the call and the retry
// time, or else the limit that the caller will reach first and its remaining quota.
func (d Decision) Binding() enforce.Binding {
	if key := binding.KeyRefusalIn(d.keySlot); key != nil {
		return key.Limit
	}
	t := enforce.Ticket{Limiter: d.limiter, Request: d.request}
	t.Restore(d.Verdict.Cause, int(d.From))
	return t.Binding(d.now)
}

// Quota returns the state of the class's bucket on this node just after the decision, without
// regard to the call's tenant. It is zero if a key limit refused the call.
func (d Decision) Quota() enforce.Quota {
	if d.limiter == nil {
		return enforce.Quota{}
	}
	return d.limiter.Quota(d.now, d.request.Class)
}

func (c *Class) at() (*target, enforce.Request) {
	b := c.target.Load()
	return b, enforce.Request{Class: b.class}
}

func (c *Class) readClock() int64 { return c.now() }
