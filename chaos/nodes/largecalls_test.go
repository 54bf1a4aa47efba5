package nodes

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/enforce/limit"
)

func (c apiCluster) class(machine int) *limit.Class {
	class, err := c.processes[machine].node.Class("calls", "default")
	c.check(err)
	return class
}

func waitWithin(ctx context.Context, class *limit.Class, cost int64, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return class.WaitN(ctx, cost)
}

func TestSmallCallsPassALargeOneUntilItsBucketIsBack(t *testing.T) {
	t.Parallel()
	withAPICluster(t, listedRoster, func(c apiCluster) {
		file := c.file("budgets: [{name: calls, limit: 100/s}]\n")
		c.startReady(file)
		time.Sleep(10 * time.Second)
		c.Kill(history.One(2))
		time.Sleep(10 * time.Second)
		class, ctx := c.class(0), c.t.Context()
		large := make(chan error, 1)
		go func() { large <- waitWithin(ctx, class, 70, time.Minute) }()

		var calls sync.WaitGroup
		var waitsFailed, refused atomic.Int64
		for range 100 {
			time.Sleep(50 * time.Millisecond)
			calls.Go(func() {
				if waitWithin(ctx, class, 1, time.Second) != nil {
					waitsFailed.Add(1)
				}
			})
			time.Sleep(50 * time.Millisecond)
			if !middleware["httplimit"](ctx, class) {
				refused.Add(1)
			}
		}
		calls.Wait()
		if waitsFailed.Load() > 0 || refused.Load() > 0 || len(large) > 0 {
			c.t.Errorf("%d of 100 small waits failed, %d of 100 requests were refused, and %d large calls ended", waitsFailed.Load(), refused.Load(), len(large))
		}

		// A queue of small calls that never ends must not starve the large one.
		busy, stop := context.WithCancel(ctx)
		for range 10 {
			calls.Go(func() {
				for busy.Err() == nil {
					_ = class.Wait(busy)
				}
			})
		}
		c.Start(2, file)
		if err := <-large; err != nil {
			c.t.Errorf("after the node's return, the large call got: %v", err)
		}
		stop()
		calls.Wait()
	})
}

func TestLargeCallsResumeSoonAfterAnOriginRecovers(t *testing.T) {
	const outage = 20 * time.Second
	for name, tc := range map[string]struct {
		cost   int64
		within time.Duration // the time in which adapt.min earns one call, and a second
	}{
		"within a node's part": {25, 6 * time.Second},
		"above it":             {50, 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withAPICluster(t, listedRoster, func(c apiCluster) {
				c.startReady(c.file("budgets: [{name: calls, limit: 100/s, adapt: {}}]\n"))
				time.Sleep(10 * time.Second)
				class, began := c.class(0), time.Now()
				recovered := began.Add(outage)
				ctx, cancel := context.WithDeadline(c.t.Context(), recovered.Add(time.Minute))
				defer cancel()
				var sent []time.Duration // since the recovery
				for {
					err := class.WaitN(ctx, tc.cost)
					if errors.Is(err, context.DeadlineExceeded) {
						break
					} else if err != nil {
						c.t.Fatalf("after %v: %v", time.Since(began), err)
					}
					attempt, status := class.Begin(limit.Call{Cost: tc.cost}), 200
					sent = append(sent, time.Since(recovered).Round(100*time.Millisecond))
					if time.Now().Before(recovered) {
						status = 503
					}
					time.Sleep(20 * time.Millisecond)
					attempt.End(limit.Answer{Status: status})
				}
				c.t.Log(sent)
				var longest time.Duration
				for i := range sent[1:] {
					longest = max(longest, sent[i+1]-sent[i])
				}
				if longest > tc.within || longest < 2*time.Second || sent[len(sent)-1] < time.Minute-tc.within {
					c.t.Errorf("the longest pause was %v, want a lowered rate and at most %v", longest, tc.within)
				}
			})
		})
	}
}
