package share

import (
	"math"
	"sync"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Plane serializes changes to a limiter's schedule. Both the control loop and the watchdog, which
// steps in if the loop stalls, set that schedule.
type Plane struct {
	mu sync.Mutex
	// The limiter's schedule may be set only while mu is held.
	limiter *enforce.Limiter
	// static is the fallback share, which depends on no peer. It is safe to use from staticFrom,
	// when every loan that this node granted has expired (rule "fallback-waits").
	static      []allocator.Rate
	staticTotal allocator.Rate
	staticFrom  int64
	leaseEnd    int64                // schedules end at this time; see cut
	byWatchdog  bool                 // the static share is in force
	retired     bool                 // nothing is admitted any more
	signal      *sharedbucket.Signal // nil unless the budget sleeps, or its readings are deferred
}

// set installs the control loop's schedule.
func (p *Plane) set(now int64, steps []bucket.Step, leeway enforce.Leeway) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limiter.SetLeeway(leeway)
	p.limiter.Schedule().Set(now, steps)
	p.byWatchdog = false
}

// renew replaces the limiter by a successor with another configuration.
func (p *Plane) renew(now int64, cfg enforce.LimiterConfig, from []int, steps []bucket.Step) *enforce.Limiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limiter = p.limiter.Succeed(now, cfg, from, steps)
	p.byWatchdog = false
	return p.limiter
}

// retire ends the budget: its limiter never admits again.
func (p *Plane) retire(now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limiter.Schedule().Set(now, nil)
	p.retired = true
}

func (p *Plane) fallBack(total allocator.Rate, classes []allocator.Rate, from, leaseEnd int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.staticTotal = total
	p.staticFrom = from
	p.leaseEnd = leaseEnd
	p.static = append(p.static[:0], classes...)
}

// overridden reports whether the watchdog's schedule is in force.
func (p *Plane) overridden() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byWatchdog
}

// watch makes the limiter and the watchdog raise signal when they change something that the control
// loop must see. It returns false if the control loop cannot rely on that.
func (p *Plane) watch(signal *sharedbucket.Signal) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signal = signal
	return p.limiter.Savings().Watch(signal) && !p.byWatchdog
}

func (p *Plane) unwatch() { p.watch(nil) }

// TakeOver lets the watchdog install the static fallback share, if that is safe and the function
// stalled returns true. stalled is called with the lock held.
//
// When the control loop resumes, it installs its own schedule before it builds another row. A row
// that it built before the stall is harmless, because the loans in that row have expired.
func (p *Plane) TakeOver(now int64, stalled func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.retired || p.byWatchdog || now < p.staticFrom || !stalled() {
		return
	}
	p.limiter.SetLeeway(enforce.Leeway{})
	// Clear any pause that the origin requested, since the stalled control loop could not end it.
	p.limiter.Origin().Enforce(p.limiter.Origin().Lowered(), 0)
	p.limiter.Schedule().Set(now, cut([]bucket.Step{{Until: math.MaxInt64, Total: p.staticTotal, Classes: p.static}}, p.leaseEnd))
	p.byWatchdog = true
	p.signal.Raise()
}

// cut truncates a schedule at the time until, unless that is 0. A limiter admits nothing after its
// last step.
func cut(plan []bucket.Step, until int64) []bucket.Step {
	for i := range plan {
		if until != 0 && plan[i].Until >= until {
			plan[i].Until = until
			return plan[:i+1]
		}
	}
	return plan
}
