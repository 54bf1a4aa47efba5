//go:build sidebyside

package sidebyside

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/subak-io/subak/internal/sim/rig"
)

// timing is the measurement of one call under load.
type timing struct {
	node        int
	ended, took time.Duration
	failed      bool
}

// load sends the valid calls from several clients for the duration length. Each client pauses after
// every call.
func load(t *testing.T, s *side, calls []*rls.RateLimitRequest, clients int, pause, length time.Duration) []timing {
	var next atomic.Int64
	var running sync.WaitGroup
	start, results := time.Now(), make([][]timing, clients)
	for k := range clients {
		running.Go(func() {
			for ; time.Since(start) < length; time.Sleep(pause) {
				i := int(next.Add(1))
				if call, began := calls[i%len(calls)], time.Now(); call.GetDomain() != "" && len(call.GetDescriptors()) > 0 {
					_, err := s.ask(t.Context(), i, call)
					results[k] = append(results[k], timing{i % len(s.clients), time.Since(start), time.Since(began), err != nil})
				}
			}
		})
	}
	running.Wait()
	return slices.Concat(results...)
}

// watchPauses logs, at the end of a test, the longest time for which this process did not run. A
// busy machine pauses the nodes in the same way.
func watchPauses(t *testing.T) {
	const gap = time.Millisecond
	var longest time.Duration
	var watching sync.WaitGroup
	watching.Go(func() {
		for before := time.Now(); rig.Sleep(t.Context(), gap) == nil; before = time.Now() {
			longest = max(longest, time.Since(before)-gap)
		}
	})
	t.Cleanup(func() {
		watching.Wait()
		t.Logf("the longest pause of the test itself: %v", longest.Round(gap))
	})
}

// gatewayTimeout is Envoy's default timeout for rate limit calls.
const gatewayTimeout = 20 * time.Millisecond

type summary struct {
	took         []time.Duration // sorted
	failed, slow int
}

func summarize(timings []timing, counts func(timing) bool) (s summary) {
	for _, x := range timings {
		if !counts(x) {
			continue
		}
		s.took = append(s.took, x.took)
		if x.failed {
			s.failed++
		}
		if x.took > gatewayTimeout {
			s.slow++
		}
	}
	slices.Sort(s.took)
	return s
}

func (s summary) String() string {
	n := len(s.took)
	if n == 0 {
		return "no calls"
	}
	at := func(i int) time.Duration { return s.took[i].Round(10 * time.Microsecond) }
	return fmt.Sprintf("%d calls, %d failed, %d over %v; p50 %v, p99 %v, slowest %v", n, s.failed, s.slow, gatewayTimeout, at(n/2), at(n*99/100), at(n-1))
}

func (s *side) usage(t *testing.T) (cpu time.Duration, resident int64) {
	for _, p := range s.processes {
		u, err := p.Usage()
		check(t, err)
		cpu, resident = cpu+time.Duration(u.CPU), resident+u.RSS
	}
	return cpu, resident
}

// race measures the throughput and resource usage of each service in turn.
func race(t *testing.T, calls []*rls.RateLimitRequest, sides ...*side) {
	for _, clients := range []int{4, 32} {
		for _, s := range sides {
			before, _ := s.usage(t)
			sum := summarize(load(t, s, calls, clients, 0, *phase), func(timing) bool { return true })
			after, resident := s.usage(t)
			t.Logf("%s, %d clients: %.0f calls/s; %v; %v of CPU a call, %d MB", s.name, clients,
				float64(len(sum.took))/phase.Seconds(), sum, ((after - before) / time.Duration(len(sum.took))).Round(time.Microsecond), resident>>20)
			if sum.failed > 0 {
				t.Errorf("calls to %s failed", s.name)
			}
		}
	}
}

// kill kills the last node under a load that does not saturate the machine. Calls to that node are
// not checked, because a gateway would send them elsewhere.
func kill(t *testing.T, calls []*rls.RateLimitRequest, s *side) {
	watchPauses(t)
	victim, start, killed := len(s.clients)-1, time.Now(), make(chan time.Duration, 1)
	time.AfterFunc(*phase, func() {
		killed <- time.Since(start)
		s.processes[victim].Kill()
	})
	timings := load(t, s, calls, 16, 10*time.Millisecond, 2**phase)
	at := <-killed
	between := func(from, to time.Duration) summary {
		return summarize(timings, func(x timing) bool { return x.node != victim && x.ended >= from && x.ended < to })
	}
	before, after := between(0, at), between(at, time.Hour)
	t.Logf("at the two survivors\nbefore SIGKILL: %v\nafter it: %v\nits first second: %v", before, after, between(at, at+time.Second))
	switch {
	case before.failed+after.failed > 0:
		t.Error("calls failed")
	case before.slow > 0:
		t.Log("THE TIMES ARE NOT CHECKED: this machine had slow calls before the kill")
	case after.slow > 0:
		t.Error("calls were slow only after the kill")
	}
}
