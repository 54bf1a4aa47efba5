package library

import (
	"context"
	"errors"
	"sync"

	"github.com/throttled/throttled/v2"
	"github.com/throttled/throttled/v2/store/memstore"
	uber "go.uber.org/ratelimit"
	"golang.org/x/time/rate"
)

// xtime returns a decision loop for a golang.org/x/time/rate limiter.
func xtime(perSecond, burst int) loop {
	l := rate.NewLimiter(rate.Limit(perSecond), burst)
	return func(n int) (admitted int) {
		for range n {
			if l.Allow() {
				admitted++
			}
		}
		return admitted
	}
}

// gcra returns a decision loop for a github.com/throttled/throttled limiter, with its in-memory
// store and one key.
func gcra(perSecond, burst int) loop {
	store, err1 := memstore.NewCtx(0)
	l, err2 := throttled.NewGCRARateLimiterCtx(store, throttled.RateQuota{MaxRate: throttled.PerSec(perSecond), MaxBurst: burst})
	if err := errors.Join(err1, err2); err != nil {
		panic(err) // unreachable: the arguments are constants
	}
	ctx := context.Background()
	return func(n int) (admitted int) {
		for range n {
			// An error means that too many compare-and-swap attempts failed. It counts as a
			// refusal.
			if limited, _, err := l.RateLimitCtx(ctx, "key", 1); err == nil && !limited {
				admitted++
			}
		}
		return admitted
	}
}

// pacer returns a decision loop for a go.uber.org/ratelimit limiter, at a rate that never makes it
// wait.
func pacer(perSecond int) loop {
	l := uber.New(perSecond)
	return func(n int) int {
		for range n {
			l.Take()
		}
		return n
	}
}

// limiters is the usual per-tenant limiter in Go programs: a map of golang.org/x/time/rate limiters
// under an RWMutex.
type limiters struct {
	perSecond, burst int

	mu  sync.RWMutex // guards the map
	all map[string]*rate.Limiter
}

// MapOfLimiters returns the allow function of an RWMutex-guarded map of x/time/rate limiters.
func MapOfLimiters(perSecond, burst int) (allow func(key string) bool) {
	return (&limiters{perSecond: perSecond, burst: burst, all: map[string]*rate.Limiter{}}).allow
}

func (m *limiters) allow(key string) bool {
	m.mu.RLock()
	l := m.all[key]
	m.mu.RUnlock()
	if l == nil {
		l = m.add(key)
	}
	return l.Allow()
}

func (m *limiters) add(key string) *rate.Limiter {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.all[key]
	if l == nil {
		l = rate.NewLimiter(rate.Limit(m.perSecond), m.burst)
		m.all[key] = l
	}
	return l
}
