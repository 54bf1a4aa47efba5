package limit

import (
	"context"
	"sync/atomic"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/keyed"
)

// Tenant is the handle of one tenant of a class. Work is charged to the tenant, the class
// and the budget, or to none. If the class does not limit tenants, it acts like [Class].
//
// Keep the handle while the tenant is active: it is small, and faster than naming
// the tenant in each [Call]. An idle tenant may still be evicted, and comes back as new.
type Tenant struct {
	class *Class
	key   uint64
	place keyed.Place
	*tenantColdFields
}

// tenantColdFields holds the fields that most decisions do not read. It is separate so that more handles
// fit in the CPU cache.
type tenantColdFields struct {
	name    string
	waiters atomic.Int64 // the callers in WaitN
}

// For returns a new handle for a tenant of this class. The name "" is an ordinary tenant.
func (c *Class) For(name string) *Tenant {
	return &Tenant{class: c, key: c.set.cfg.Tenant(name), tenantColdFields: &tenantColdFields{name: name}}
}

// Class returns the class that the tenant belongs to.
func (t *Tenant) Class() *Class { return t.class }

// Allow is [Class.Allow] for the tenant.
func (t *Tenant) Allow() bool { return t.AllowN(1) }

// AllowN is [Class.AllowN] for the tenant. It returns false while callers wait for this
// handle or for the whole class.
func (t *Tenant) AllowN(n int64) bool {
	if t.hasWaiters() {
		offer(t, n)
		return false
	}
	t.place.Fetch()
	now := t.class.now()
	b := t.class.target.Load()
	return b.limiter.Tenants(b.class).TryAt(now, n, t.key, &t.place) || t.decide(b, now, n)
}

func (t *Tenant) decide(b *target, now, n int64) bool {
	v := b.limiter.DecideRequest(now, &enforce.Request{Class: b.class, Cost: n, Tenant: t.key, Name: t.name}, &t.place)
	return v.OK || t.class.moved(b) && t.AllowN(n)
}

func (t *Tenant) hasWaiters() bool {
	return t.class.waited.Load() && t.waiters.Load() != 0 || t.class.waiters.Load() != 0
}

// Wait is [Class.Wait] for the tenant.
func (t *Tenant) Wait(ctx context.Context) error { return t.WaitN(ctx, 1) }

// WaitN is [Class.WaitN] for the tenant. Its callers are served in order of arrival, and tenants take turns.
func (t *Tenant) WaitN(ctx context.Context, n int64) error { return t.waitN(ctx, n, timeLeft) }

func (t *Tenant) waitN(ctx context.Context, n int64, allowed patience) error {
	if !t.class.waited.Load() {
		t.class.waited.Store(true)
	}
	return t.class.waitN(ctx, t, &t.waiters, n, allowed)
}

// Reserve is [Class.Reserve] for the tenant.
func (t *Tenant) Reserve(n int64) *Reservation { return reserve(t, n, t.hasWaiters()) }

func (t *Tenant) at() (*target, enforce.Request) {
	b := t.class.target.Load()
	return b, enforce.Request{Class: b.class, Tenant: t.key, Name: t.name}
}

func (t *Tenant) readClock() int64 { return t.class.now() }
