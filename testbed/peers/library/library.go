// Package library benchmarks in-process decisions: Subak's Go library against the limiters that Go
// programs commonly use.
//
// Limits are either so high that every decision admits, or so low that every decision refuses; a
// batch with another outcome fails. A batch is a tight loop of a fixed number of decisions,
// calibrated to take [Scale.Batch]. Subak always charges a class and its budget and records the
// demand. The other limiters charge one bucket and record nothing.
//
// Expectations are relative to golang.org/x/time/rate. github.com/throttled/throttled (a keyed GCRA
// over an in-memory store) and go.uber.org/ratelimit (which paces callers and never refuses) are
// only reported.
package library

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// Scale sets the length and number of measurement batches.
type Scale struct {
	// Batch is the approximate duration of one batch of decisions by one limiter.
	Batch time.Duration
	// Batches is the number of batches per limiter in a round.
	Batches int
}

const (
	high  = 1_000_000_000 // units per second; no loop reaches this rate
	low   = 1             // units per second; almost every request is refused
	burst = time.Second
)

// subject is a Subak budget with two classes. Decisions use the first.
type subject struct {
	limiter *enforce.Limiter
	class   *limit.Class
	now     func() int64
}

// singleLimiter returns the same limiter for every budget and class name.
type singleLimiter struct{ l *enforce.Limiter }

func (o singleLimiter) Limiter(string, string) (*enforce.Limiter, int, bool) { return o.l, 0, true }

// newSubject returns a subject with a fixed rate, in units per second.
func newSubject(now func() int64, perSecond int64, cfg enforce.LimiterConfig) *subject {
	cfg.Classes, cfg.Burst = 2, cmp.Or(cfg.Burst, burst)
	start := now()
	if cfg.Fair != nil { // a class with fair sharing is slower until its bucket is full; the other limiters also start full
		start -= int64(cfg.Burst)
	}
	l := enforce.NewLimiter(cfg, start)
	r := allocator.Rate(perSecond) * allocator.Unit
	l.Schedule().Set(start, []bucket.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r - r/4, r / 4}}})
	c, err := limit.NewSet(limit.Config{Limits: singleLimiter{l}, Now: now}).Class("budget", "class")
	if err != nil {
		panic(err) // unreachable: singleLimiter resolves every name
	}
	return &subject{limiter: l, class: c, now: now}
}

// loop makes n decisions and returns how many admitted.
type loop func(n int) int

func (s *subject) allow(n int) (admitted int) {
	for range n {
		if s.class.Allow() {
			admitted++
		}
	}
	return admitted
}

func (s *subject) decide(n int) (admitted int) {
	for range n {
		if s.limiter.Prepaid(0, 1) || s.limiter.Decide(s.now(), 0, 1).OK {
			admitted++
		}
	}
	return admitted
}

// request is like decide, but calls DecideRequest as the frontends do, which supports a tenant.
func (s *subject) request(n int) (admitted int) {
	for range n {
		if s.limiter.DecideRequest(s.now(), &enforce.Request{Cost: 1}, nil).OK {
			admitted++
		}
	}
	return admitted
}

// outcome is the result that every decision of a loop must have.
type outcome uint8

const (
	admits outcome = iota
	refuses
)

// check fails a batch with the wrong outcome. A few exceptions are normal: a refusing
// bucket gains a token now and then, and a new bucket is empty.
func (o outcome) check(n, admitted int) error {
	wrong := n - admitted
	if o == refuses {
		wrong = admitted
	}
	if wrong > 64+n/1000 {
		return fmt.Errorf("%d of %d decisions had the wrong outcome", wrong, n)
	}
	return nil
}

// side returns a benchmark contender that runs a decision loop on one goroutine.
func (s Scale) side(name string, want outcome, l loop) measure.Side {
	return s.timed(name, want, func(n int) (int, time.Duration) {
		start := time.Now()
		admitted := l(n)
		return admitted, time.Since(start)
	})
}

// parallelSide returns a benchmark contender that runs a decision loop on all cores at once.
func (s Scale) parallelSide(name string, want outcome, l loop) measure.Side {
	return s.timed(name, want, func(n int) (int, time.Duration) { return together(l, n) })
}

// timed returns a benchmark contender that times batches of decisions and checks their outcome. Its
// first batch calibrates the batch size.
func (s Scale) timed(name string, want outcome, run func(n int) (int, time.Duration)) measure.Side {
	n := 0
	return measure.Side{Name: name, Batch: func(context.Context) (measure.Reading, error) {
		if n == 0 {
			n = calibrate(s.Batch, run)
		}
		admitted, took := run(n)
		return measure.Reading{Ops: int64(n), Elapsed: took}, want.check(n, admitted)
	}}
}

// calibrate finds how many decisions take about span, after one run to initialize.
func calibrate(span time.Duration, run func(n int) (int, time.Duration)) int {
	run(1)
	n := 1000
	for {
		_, took := run(n)
		if took >= span/4 || n >= 1<<28 {
			return max(int(float64(n)*float64(span)/float64(max(took, 1))), 1)
		}
		n *= 2
	}
}

// together runs a loop on one goroutine per core, with n decisions in total. It returns the number
// of admissions, and the time since all goroutines were ready to start.
func together(l loop, n int) (admitted int, took time.Duration) {
	procs := runtime.GOMAXPROCS(0)
	each := max(n/procs, 1)
	var ready, total atomic.Int64
	var wg sync.WaitGroup
	gate := make(chan struct{})
	for range procs {
		wg.Go(func() {
			ready.Add(1)
			<-gate
			total.Add(int64(l(each)))
		})
	}
	for ready.Load() < int64(procs) {
		runtime.Gosched()
	}
	start := time.Now()
	close(gate)
	wg.Wait()
	return int(total.Load()), time.Since(start)
}

// allocs returns a benchmark contender that reports how many allocations a decision makes.
func allocs(name string, l loop) measure.Side {
	return measure.Side{Name: name, Batch: func(context.Context) (measure.Reading, error) {
		return measure.Reading{Value: testing.AllocsPerRun(2000, func() { l(1) })}, nil
	}}
}
