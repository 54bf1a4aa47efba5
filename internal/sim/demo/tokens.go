package demo

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// TokensResult is the outcome of [RunTokens].
type TokensResult struct {
	Seed uint64 `json:"seed"`
	// Bill is the usage report at the end of the [Tour].
	Bill api.Usage `json:"bill"`
	// Real is the workload with a greedy team, measured on real processes. Simulated is an hour of
	// the same workload in virtual time, which is long enough to make the initial contents of the
	// token buckets negligible.
	Real      Comparison     `json:"real"`
	Simulated Comparison     `json:"simulated"`
	Claims    []report.Claim `json:"claims"`
	OK        bool           `json:"ok"`
}

const (
	// billWait is the timeout for the nodes to exchange their usage records.
	billWait = time.Minute
	// keepAlivePause is the pause between bursts of calls while [Options.Keep] keeps the cluster
	// running. It is long enough for the load to stay below the cluster's limits.
	keepAlivePause = 20 * time.Second
)

// RunTokens shows three gateways that share a provider's account. Options.Limit is ignored.
func RunTokens(ctx context.Context, opt Options) (r TokensResult, err error) {
	if err := opt.validate(); err != nil {
		return r, err
	}
	ui := report.NewScreen(opt.progress(), true)
	ui.Say("subak demo: %d regions share two deployments of %s tokens a minute (seed %d)", Regions, comma(TokensPerMinute), opt.Seed)
	var g gateways
	defer g.close()
	if err := g.start(ctx, opt, ui); err != nil {
		return r, fmt.Errorf("demo: %w", err)
	}
	tour := Tour{Gateways: g.proxies(), Deployments: g.accounts, Bill: g.bill, Say: ui.Say, Rand: rand.New(rand.NewPCG(opt.Seed, 0))}
	r.Bill, r.Claims, err = tour.Run(ctx)
	if err = cmp.Or(g.nodes.Crashed(), err); err != nil {
		return r, fmt.Errorf("demo: %w", err)
	}
	workload := Workload{Seed: opt.Seed, Warmup: workloadWarmup, Length: time.Duration(opt.Scale * float64(workloadLength)).Round(time.Second), GreedyRegions: 2}
	ui.Say("7. In a new cluster, team %s has no dollar limit and calls without pause. A second cluster runs without that team.", GreedyTeam)
	ui.Say("   The buckets fill for %.0f s, and the calls take %.0f s.", workload.Warmup.Seconds(), workload.Length.Seconds())
	if r.Real, err = compare(ctx, opt, workload); err != nil {
		return r, fmt.Errorf("demo: %w", err)
	}
	ui.Say("8. The same for an hour, in virtual time.")
	workload.Length = time.Hour
	if r.Simulated, err = workload.Simulate(); err != nil {
		return r, fmt.Errorf("demo: %w", err)
	}
	if err := r.conclude(&opt); err != nil || !opt.Keep {
		return r, err
	}
	ui.Say("\nThe cluster stays up under load until Ctrl-C. Dashboard: http://%s/", g.nodes.Node(0).Admin)
	for g.nodes.Crashed() == nil && rig.Sleep(ctx, keepAlivePause) == nil {
		tour.Burst(ctx)
	}
	if ctx.Err() != nil {
		return r, nil
	}
	return r, g.nodes.Crashed()
}

func (r *TokensResult) conclude(opt *Options) error {
	r.Seed, r.Claims = opt.Seed, slices.Concat(r.Real.Claims("real: "), r.Simulated.Claims("simulated: "), r.Claims)
	var verdict strings.Builder
	r.OK = report.Conclude(&verdict, "demo", r.Claims)
	bill := report.Table{{"team", "model", "calls", "input", "output", "dollars"}}
	for _, l := range r.Bill.Lines {
		kinds := map[string]int{}
		for _, k := range l.Kinds {
			kinds[k.Kind] = int(k.Tokens)
		}
		bill.Add(l.Team, l.Model, comma(int(l.Calls)), comma(kinds["input"]), comma(kinds["output"]), l.USD)
	}
	tables := fmt.Sprintf("\nThe month's bill, as subak usage has it:\n%s\nReal nodes, %.0f s:\n%s\nVirtual time, an hour:\n%s\n%s\n",
		bill.Text("  ", 0), r.Real.With.Seconds, r.Real.Table(), r.Simulated.Table(), "Use above 100 % is the tokens that the buckets had saved at the start.")
	return opt.print(r, tables, strings.TrimRight(verdict.String(), "\n"))
}

// gateways is a cluster of gateway nodes in front of one or two mock provider deployments, which
// run in this process.
type gateways struct {
	*cluster
	accounts [2]*provider.Account
	servers  []*http.Server
}

func (g *gateways) prepare(opt Options, ui *report.Screen) (err error) {
	p := script(maxLimit, 1) // only the nodes and timing are used; the gateway policy replaces the budget
	p.nodes = p.nodes[:Regions]
	g.cluster, err = newCluster(opt, ui, p)
	return err
}

func (g *gateways) startWith(origin string, policy func(rig.ClusterNode) string) error {
	cfg := g.plan.setup(origin)
	cfg.Policy = policy
	for i := range cfg.Nodes {
		cfg.Nodes[i].Weight = 1
	}
	return g.startNodes(cfg)
}

func (g *gateways) start(ctx context.Context, opt Options, ui *report.Screen) (err error) {
	if err := g.prepare(opt, ui); err != nil {
		return err
	}
	key := rig.NewKey()
	var addresses [2]string
	for i := range addresses {
		account := provider.New(provider.Limits{Tokens: TokensPerMinute})
		account.Key, account.PerToken = key, 200*time.Microsecond
		if addresses[i], err = g.deploy(i, account); err != nil {
			return err
		}
	}
	teamKeys, err := g.rig.Write("teams.txt", TeamKeys())
	if err != nil {
		return err
	}
	providerKey, err := g.rig.Write("provider.key", key)
	if err != nil {
		return err
	}
	if err := g.startWith(addresses[0], func(n rig.ClusterNode) string { return Gateway(n.Proxy, teamKeys, providerKey, addresses) }); err != nil {
		return err
	}
	ui.Say("\n%s", Gateway(g.nodes.Node(0).Proxy, "teams.txt", "provider.key", addresses))
	return g.awaitReady(ctx)
}

func (g *gateways) deploy(i int, account *provider.Account) (address string, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	g.accounts[i] = account
	server := &http.Server{Handler: g.accounts[i], ReadHeaderTimeout: time.Minute}
	g.servers = append(g.servers, server)
	go func() { _ = server.Serve(listener) }() // until close
	return listener.Addr().String(), nil
}

// bill polls the usage report until it includes the records of every node.
func (g *gateways) bill(ctx context.Context) (u api.Usage, err error) {
	ctx, cancel := context.WithTimeout(ctx, billWait)
	defer cancel()
	if rig.Await(ctx, time.Second, func() bool {
		u, err = g.nodes.Client(0).Usage(ctx, "")
		return err == nil && u.Complete
	}) != nil {
		err = cmp.Or(err, fmt.Errorf("the bill stays incomplete: %s", strings.Join(u.Gaps, "; ")))
	}
	return u, err
}

// close stops the cluster and the mock providers. It is safe to call after a failed start.
func (g *gateways) close() {
	if g.cluster != nil {
		g.cluster.close()
	}
	for _, server := range g.servers {
		server.Close()
	}
}
