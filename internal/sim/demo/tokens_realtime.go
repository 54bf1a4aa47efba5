package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/rig"
)

var errWorkloadDone = errors.New("the workload has ended")

// Deployment is a set of running gateways configured with [WorkloadPolicy], and the provider
// account behind them.
type Deployment struct {
	Gateways  []string // host:port, by region
	Account   *provider.Account
	Transport http.RoundTripper
}

// RunRealTime runs the workload against real gateways. It ignores s.SmallTeamsOnly.
func (s Workload) RunRealTime(ctx context.Context, on Deployment) (GatewayResult, error) {
	if err := rig.Sleep(ctx, s.Warmup); err != nil {
		return GatewayResult{}, err
	}
	ctx, end := context.WithTimeoutCause(ctx, s.Length, errWorkloadDone)
	defer end()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s.SmallTeamsOnly = 0
	p := realTimeRun{Deployment: on, result: s.newResult()}
	var callers sync.WaitGroup
	for _, c := range s.callers() {
		callers.Go(func() {
			if err := p.run(ctx, c); err != nil {
				fail(fmt.Errorf("team %s: %w", c.team, err))
			}
		})
	}
	<-ctx.Done()
	callers.Wait()
	if err := context.Cause(ctx); !errors.Is(err, errWorkloadDone) {
		return GatewayResult{}, err
	}
	p.result.ProviderRefusals = int(on.Account.Totals().Refused)
	return p.result, nil
}

type realTimeRun struct {
	Deployment

	mu     sync.Mutex
	result GatewayResult // guarded by mu
}

func (p *realTimeRun) run(ctx context.Context, c *caller) (err error) {
	for next, pause := c.next(), c.start; rig.Sleep(ctx, pause) == nil; {
		if pause, err = p.try(ctx, c, next); err != nil || pause == 0 && !c.greedy() {
			return err
		}
		if pause == 0 {
			next = c.next()
		}
	}
	return nil
}

// try makes one attempt at a call. It returns 0 if the call was served, or else the pause before
// the next attempt.
func (p *realTimeRun) try(ctx context.Context, c *caller, next call) (pause time.Duration, err error) {
	req, err := next.request(ctx, p.Gateways[c.region])
	if err != nil {
		return 0, err
	}
	req.Header.Set("X-Team", c.team)
	res, err := p.Transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	p.mu.Lock()
	switch res.StatusCode {
	case http.StatusOK:
		p.result.served(c.team, next)
	case http.StatusTooManyRequests:
		seconds, _ := strconv.Atoi(res.Header.Get("Retry-After"))
		pause = c.pause(time.Duration(max(seconds, 1)) * time.Second)
		p.result.refused(c.team, pause)
	default:
		err = fmt.Errorf("the gateway responded with %s", res.Status)
	}
	p.mu.Unlock()
	_, cut := io.Copy(io.Discard, res.Body)
	return pause, errors.Join(err, cut)
}
