package demo

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	nodes "github.com/subak-io/subak/internal/sim/cluster"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/tokens"
)

// TokensResult is the outcome of [RunTokens].
type TokensResult struct {
	Seed uint64 `json:"seed"`
	// Real is measured on processes. Simulated is the same scene for an hour of virtual time,
	// in which the tokens saved at the start hardly count.
	Real      tokens.Comparison `json:"real"`
	Simulated tokens.Comparison `json:"simulated"`
	Claims    []report.Claim    `json:"claims"`
	OK        bool              `json:"ok"`
}

const (
	tokensWarmup = 30 * time.Second
	tokensLength = 90 * time.Second
)

// RunTokens shows three gateways that share a provider's key. A second cluster gets the same
// calls without the greedy team's, for comparison. Options.Limit is ignored.
func RunTokens(ctx context.Context, opt Options) (r TokensResult, err error) {
	if err := opt.validate(); err != nil {
		return r, err
	}
	ui := report.NewScreen(opt.progress(), true)
	ui.Say("subak demo: %d regions share one key with %d requests and %s tokens a minute (seed %d)",
		tokens.Regions, tokens.RequestsPerMinute, comma(tokens.TokensPerMinute), opt.Seed)
	var with, without gateways
	for _, g := range []*gateways{&with, &without} {
		defer g.close()
		if err := g.start(opt, ui); err != nil {
			return r, err
		}
	}
	scene := tokens.Scene{Seed: opt.Seed, Warmup: tokensWarmup, Length: time.Duration(opt.Scale * float64(tokensLength)).Round(time.Second), GreedyRegions: 2}
	ui.Say("\n%s", tokens.Policy(with.nodes.Node(0).Proxy, with.server.Addr))
	ui.Say("Each region has a small team. Team %s calls without pause in two of them.", tokens.GreedyTeam)
	ui.Say("A second cluster gets the same calls without that team's. The buckets fill for %v first.", scene.Warmup)
	ui.Say("Dashboard: http://%s/", with.nodes.Node(0).Admin)
	if r.Real, err = compare(ctx, scene, &with, &without); err != nil {
		return r, err
	}
	ui.Say("simulating an hour of the same")
	scene.Length = time.Hour
	if r.Simulated, err = scene.Simulate(); err != nil {
		return r, fmt.Errorf("demo: %w", err)
	}
	if err := r.conclude(&opt); err != nil || !opt.Keep {
		return r, err
	}
	without.close()
	ui.Say("\nThe cluster stays up under load until Ctrl-C. Dashboard: http://%s/", with.nodes.Node(0).Admin)
	for scene.Warmup = 0; err == nil; scene.Seed++ {
		_, err = with.play(ctx, scene, noProgress)
	}
	if ctx.Err() != nil {
		err = nil
	}
	return r, err
}

func noProgress(time.Duration, *tokens.Result) {}

// compare plays the scene on both clusters at once.
func compare(ctx context.Context, scene tokens.Scene, with, without *gateways) (c tokens.Comparison, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var both sync.WaitGroup
	play := func(g *gateways, scene tokens.Scene, r *tokens.Result, progress func(time.Duration, *tokens.Result)) {
		both.Go(func() {
			var err error
			if *r, err = g.play(ctx, scene, progress); err != nil {
				cancel(err)
			}
		})
	}
	play(with, scene, &c.With, func(at time.Duration, r *tokens.Result) {
		with.ui.Say("%3.0f of %.0f s: %7s tokens, %7s of them for %s; the provider refused %d calls",
			at.Seconds(), r.Seconds, comma(int(r.Tokens())), comma(int(r.Teams[tokens.GreedyTeam].Tokens)), tokens.GreedyTeam, r.ProviderRefusals)
	})
	scene.GreedyRegions = 0
	play(without, scene, &c.Without, noProgress)
	both.Wait()
	return c, context.Cause(ctx)
}

func (r *TokensResult) conclude(opt *Options) error {
	r.Seed, r.Claims = opt.Seed, append(r.Real.Claims("real: "), r.Simulated.Claims("simulated: ")...)
	var verdict strings.Builder
	r.OK = report.Conclude(&verdict, "demo", r.Claims)
	return opt.print(r, fmt.Sprintf("\nReal nodes, %.0f s:\n%s\nVirtual time, an hour:\n%s\n%s\n", r.Real.With.Seconds, r.Real.Table(), r.Simulated.Table(),
		"Use above 100 % is the tokens that the buckets had saved at the start."), strings.TrimRight(verdict.String(), "\n"))
}

// gateways is a cluster in front of a provider, which runs in this process.
type gateways struct {
	*cluster
	provider tokens.Provider
	server   *http.Server
}

func (g *gateways) start(opt Options, ui *report.Screen) error {
	p := script(limitMost, 1) // for its nodes and timing; the policy replaces its budget
	p.nodes = p.nodes[:tokens.Regions]
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	g.server = &http.Server{Addr: listener.Addr().String(), Handler: &g.provider, ReadHeaderTimeout: time.Minute}
	go func() { _ = g.server.Serve(listener) }() // until close
	if g.cluster, err = newCluster(opt, ui, p); err != nil {
		return err
	}
	cfg := p.setup(g.server.Addr)
	cfg.Policy = func(n nodes.Node) string { return tokens.Policy(n.Proxy, g.server.Addr) }
	for i := range cfg.Nodes {
		cfg.Nodes[i].Weight = 1
	}
	return g.startNodes(cfg)
}

func (g *gateways) play(ctx context.Context, scene tokens.Scene, progress func(time.Duration, *tokens.Result)) (r tokens.Result, err error) {
	starting, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	if err = g.nodes.AwaitReady(starting, nil, func([]string) {}); err == nil {
		r, err = scene.Play(ctx, g.proxies(), &g.provider, progress)
	}
	if err = cmp.Or(g.nodes.Crashed(), err); err != nil {
		return r, fmt.Errorf("demo: %w", err)
	}
	return r, nil
}

// close may be called again, and after a failed start.
func (g *gateways) close() {
	if g.cluster != nil {
		g.cluster.close()
		g.cluster = nil
	}
	if g.server != nil {
		g.server.Close()
	}
}
