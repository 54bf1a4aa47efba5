//go:build kube

package kube

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/testbed/fleet"
)

// traffic offers each node, ready or not, more than the entire limit.
type traffic struct {
	release
	limit float64
	stop  func()

	mu       sync.Mutex
	admitted []bound.Exchange // in the order of their responses
	refused  int
}

func flood(limit float64, releases ...release) *traffic {
	var clients sync.WaitGroup
	f := &traffic{release: releases[0], limit: limit}
	end := fleet.Pace(f.T, limit/0.8, 1, func(int) {
		for _, r := range releases {
			for _, p := range r.nodes() {
				clients.Go(func() { f.send(p) })
			}
		}
	})
	f.stop = func() { end(); clients.Wait() }
	f.Cleanup(f.stop)
	return f
}

func (f *traffic) send(p *pod) {
	sent := time.Now()
	code, _ := p.get(fmt.Sprint("http://127.0.0.1:8080/", sent.UnixNano()), "")
	f.mu.Lock()
	defer f.mu.Unlock()
	switch code {
	case http.StatusOK:
		f.admitted = append(f.admitted, bound.Exchange{Sent: sent, Received: time.Now()})
	case http.StatusTooManyRequests:
		f.refused++
	}
}

// use returns the fraction of the limit that was admitted in a time interval.
func (f *traffic) use(from time.Time, span time.Duration) float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(f.admitted, t, func(r bound.Exchange, t time.Time) int { return r.Received.Compare(t) })
		return i
	}
	return float64(before(from.Add(span))-before(from)) / f.limit / span.Seconds()
}

// awaitFullUse checks that clients can use 95 % of the limit at most 30 s after the time since. It
// requires two consecutive intervals at that rate, because a burst of stored tokens can account for
// one.
func (f *traffic) awaitFullUse(since time.Time) {
	f.Helper()
	const span, most = 4 * time.Second, 30 * time.Second
	from := since
	f.await("the limit is in use", func() bool {
		for ; time.Since(from) > 2*span; from = from.Add(100 * time.Millisecond) {
			if f.use(from, span) >= 0.95 && f.use(from.Add(span), span) >= 0.95 {
				return true
			}
		}
		return false
	})
	f.Logf("%.0f %% of the limit was in use from %v on", 100*f.use(from.Add(span), span), from.Sub(since))
	if from.Sub(since) > most {
		f.Errorf("that is later than %v", most)
	}
}

// verify ends the flood and checks the limit over every window.
func (f *traffic) verify() {
	f.Helper()
	f.await("the flood has outlasted the burst", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return float64(len(f.admitted)) > 3*f.limit && f.refused > 0
	})
	f.stop()
	const burst, nodes = 1, 5 // each node's bucket holds at least one request
	if excess, window := bound.Excess(f.admitted, f.limit); excess > f.limit*burst+nodes {
		f.Fatalf("%.1f requests above the limit of %v/s were admitted in %v", excess, f.limit, window)
	}
	f.Logf("the limit held: %d admitted, %d refused", len(f.admitted), f.refused)
}
