package frontend

import (
	"context"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
)

// These constants control the warm-up after a start.
//
// A restarted node has no share of the limit until its peers have received its gossip. A load
// balancer without health checks sends it requests as soon as the port is open, and clients would
// get 429 far below the limit. A reverse proxy listener therefore briefly lets such requests wait
// for tokens. The listener cannot just delay accepting them, because a node borrows capacity only
// for demand that it has seen. nginx and HAProxy with quotas hold their requests too. At other frontends,
// a request waits as long as it would for tokens from peers.
const (
	warmMax  = 1500 * time.Millisecond
	warmPoll = 10 * time.Millisecond
)

// warmUp ends the period after a start in which requests may wait for tokens. If the node gets no
// share of a budget, the period ends after warmMax. If its first share arrives after a time t, the
// period lasts for another t.
func (m *Manager) warmUp(ctx context.Context) error {
	defer m.endWarmUp()
	earliestEnd := time.Now().Add(m.warmUpMin)
	if waited, ok := await(ctx, m.isWarm); ok {
		pause(ctx, waited) // buckets start empty, and need time to collect tokens for the queued requests
	}
	pause(ctx, time.Until(earliestEnd))
	return nil
}

// setCold applies to the current limiters. The caller holds the manager's lock.
func (m *Manager) setCold(cold bool) {
	m.deps.waitQueue.SetCold(cold)
	for _, b := range m.deps.Budgets() {
		b.Limiter.Savings().SetCold(cold)
		var units allocator.Rate
		if m.awaitsLoans { // as many as the limit admits in the second after the loans
			units = max(m.deps.Limit(b.Name)/allocator.Unit, 1)
		}
		b.Limiter.Buckets().AwaitLoans(int64(units))
	}
}

// awaitLoans lets requests wait for tokens during one term, after another node's proxy has turned to this one.
// That node has probably just died with capacity that this one has lent to it. The capacity returns when the loans
// expire, which the estimate of the supply cannot foresee.
func (m *Manager) awaitLoans() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.start == nil || m.awaitsLoans {
		return
	}
	m.awaitsLoans = true
	m.setCold(m.deps.waitQueue.Cold())
	term := m.cfg.Gossip.Term
	m.start(func(ctx context.Context) error {
		pause(ctx, term)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.awaitsLoans = false
		m.setCold(m.deps.waitQueue.Cold())
		return nil
	})
}

func (m *Manager) endWarmUp() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setCold(false)
}

// shortestWarmUp returns the time in which a node with listeners or Envoys fills its buckets, which start empty. A node
// whose listeners assign quotas fetches no tokens and may lack its base until its earlier quotas have expired.
func shortestWarmUp(cfg *config.Config) time.Duration {
	const fillTime = time.Second // of a bucket with the default burst
	switch {
	case listenersAssignQuotas(cfg):
		return DelegatedBefore(cfg) + fillTime
	case len(cfg.Listeners)+len(cfg.Envoy) > 0:
		return fillTime
	}
	return 0
}

// onceKeysCount wraps a server's run function so that it starts only when the node can enforce key
// limits, or after warmMax. Until then requests could not be charged, so their connections wait in
// the kernel's accept queue.
func (m *Manager) onceKeysCount(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		await(ctx, m.deps.countsKeys)
		return run(ctx)
	}
}

func (d *Deps) countsKeys() bool { return d.CountsKeys == nil || d.CountsKeys() }

func (m *Manager) isWarm() bool {
	if !m.deps.countsKeys() {
		return false
	}
	now, budgets := m.deps.Now(), m.deps.Budgets()
	for _, b := range budgets {
		if b.Limiter.Schedule().Share(now, make([]allocator.Rate, len(b.Classes))) > 0 {
			return true
		}
	}
	return len(budgets) == 0
}

// await polls isTrue for up to warmMax. It returns how long it waited, and whether isTrue returned
// true.
func await(ctx context.Context, isTrue func() bool) (waited time.Duration, ok bool) {
	for ; !isTrue(); waited += warmPoll {
		if waited >= warmMax || !pause(ctx, warmPoll) {
			return waited, false
		}
	}
	return waited, true
}

// pause sleeps for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
