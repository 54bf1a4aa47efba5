package demo

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// Durations of the warm-up and of the measured part of the workload with a greedy team.
// Options.Scale applies only to the measured part, because the token buckets need the entire
// warm-up to fill.
const workloadWarmup, workloadLength = 30 * time.Second, 90 * time.Second

// compare runs a workload on two new clusters concurrently: one with the greedy team, and one
// without it.
func compare(ctx context.Context, opt Options, workload Workload) (c Comparison, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	alone := workload
	alone.GreedyRegions = 0
	var both sync.WaitGroup
	for result, workload := range map[*GatewayResult]Workload{&c.With: workload, &c.Without: alone} {
		var g gateways
		defer g.close()
		if err := g.startForWorkload(opt); err != nil {
			fail(err)
			break
		}
		both.Go(func() {
			var err error
			if *result, err = g.runWorkload(ctx, workload); err != nil {
				fail(err)
			}
		})
	}
	both.Wait()
	return c, context.Cause(ctx)
}

// startForWorkload starts a gateway cluster and a mock provider. It prints nothing, because an
// earlier part of the demo (the [Tour]) has already shown a cluster starting.
func (g *gateways) startForWorkload(opt Options) error {
	if err := g.prepare(opt, report.NewScreen(io.Discard, true)); err != nil {
		return err
	}
	account := provider.New(provider.Limits{Requests: RequestsPerMinute, Tokens: TokensPerMinute})
	account.PerToken = PerToken
	address, err := g.deploy(0, account)
	if err != nil {
		return err
	}
	return g.startWith(address, func(n rig.ClusterNode) string { return WorkloadPolicy(n.Proxy, address) })
}

func (g *gateways) runWorkload(ctx context.Context, workload Workload) (r GatewayResult, err error) {
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	if err = g.awaitReady(ctx); err == nil {
		r, err = workload.RunRealTime(ctx, Deployment{Gateways: g.proxies(), Account: g.accounts[0], Transport: transport})
	}
	return r, cmp.Or(g.nodes.Crashed(), err)
}
