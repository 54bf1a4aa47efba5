package demo

import (
	"fmt"
	"net/http"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/provider"
)

// oneWay is the delay between two regions.
const oneWay = 60 * time.Millisecond

// Simulate runs the workload in virtual time, with and without the greedy team.
func (s Workload) Simulate() (c Comparison, err error) {
	policy := WorkloadPolicy("127.0.0.1:0", "127.0.0.1:1") // no socket is opened
	if c.With, err = s.simulate(policy); err != nil {
		return c, err
	}
	s.GreedyRegions = 0
	c.Without, err = s.simulate(policy)
	return c, err
}

type simulation struct {
	*engine.World
	tariffs  []*cost.Tariff // by region
	provider *provider.Account
	result   GatewayResult
}

func (s Workload) simulate(policy string) (GatewayResult, error) {
	const cluster = "cluster: {name: tokens}\nnode: {name: n00}\nnodes: [{name: n00}, {name: n01}, {name: n02}]\ngossip: {seeds: [\"127.0.0.1:1\"]}\n"
	cfg, err := config.Parse("policy", []byte(cluster+policy))
	if err != nil {
		return GatewayResult{}, err
	}
	sim := &simulation{World: newWorld(s.Seed, cfg), result: s.newResult(), provider: provider.New(provider.Limits{Requests: RequestsPerMinute, Tokens: TokensPerMinute})}
	for range Regions {
		sim.tariffs = append(sim.tariffs, cost.NewTariff(cfg.Listeners[0].Charges[0].Rule()))
	}
	sim.Start()
	sim.Run(time.Duration(sim.Setup.LeaseWait()) + s.Warmup)
	for _, c := range s.callers() {
		sim.after(c.start, func() { sim.try(c, c.next()) })
	}
	sim.Run(s.SmallTeamsOnly)
	clear(sim.result.Teams)
	sim.Run(s.Length)
	sim.result.ProviderRefusals = int(sim.provider.Totals().Refused)
	return sim.result, sim.Err()
}

func newWorld(seed uint64, cfg *config.Config) *engine.World {
	setup := engine.DefaultSetup(seed, 1, engine.Matrix(Regions, func(int, int) int64 { return int64(oneWay) }))
	setup.Budgets = 2
	setup.Classes = 1
	setup.Limits = []int64{RequestsPerMinute / 60, TokensPerMinute / 60}
	setup.RequestInterval = time.Minute // the engine's own load is not used
	setup.Amend = func(d *epoch.Document) {
		for i, spec := range cfg.Specs() {
			b := &cfg.Budgets[i]
			d.Budgets[i] = epoch.Budget{
				Name: b.Name, Unit: string(b.Limit.Unit), Burst: b.BurstInEpoch(), Revocable: b.Revocable, Spec: spec, Tenants: b.EpochTenants(),
			}
		}
	}
	w := engine.New(setup)
	for _, h := range w.Hosts {
		h.Configure = func(c *core.Config) { c.File.Sizes = cfg.Sizes().Raised(c.File.Sizes) }
	}
	return w
}

func (s *simulation) after(d time.Duration, do func()) { s.At(s.Now+int64(d), engine.Custom, do) }

// try simulates the proxy's handling of one request: admission, the provider's response, and the
// cost correction.
func (s *simulation) try(c *caller, next call) {
	h, team := s.Hosts[c.region], xxhash.Sum64String(c.team)
	r := enforce.Request{Cost: 1, Tenant: team, Name: c.team, Client: 1}
	bill := cost.Bill{
		Tickets: []enforce.Ticket{{Limiter: h.Budget("calls").Limiter, Request: r}, {Limiter: h.Budget("tokens").Limiter, Request: r}},
		Tariffs: []*cost.Tariff{nil, s.tariffs[c.region]},
	}
	size := next.prompt * int64(len(provider.Word))
	if !bill.Admit(h.Reading(), size) {
		wait := time.Second
		for _, charge := range bill.Tickets {
			if charge.Verdict().Reason != enforce.Sibling {
				wait = max(wait, charge.StaggeredRetryAfter(h.Reading()))
			}
		}
		s.repeat(c, next, (wait + time.Second - 1).Truncate(time.Second))
		return
	}
	meter, ending := bill.Meters[1], cost.Ending{Sent: true, Whole: true, RequestBytes: size}
	// The mock provider charges the entire cost on arrival, which is the worst case for the
	// gateway.
	if !s.provider.Admit(time.Unix(0, s.Now), provider.Call{Prompt: next.tokens()}).OK {
		meter.Head(http.StatusTooManyRequests, nil)
		meter.End(h.Reading(), ending)
		s.repeat(c, next, time.Second)
		return
	}
	s.result.served(c.team, next)
	meter.Head(http.StatusOK, nil)
	s.after(next.duration(), func() {
		meter.Write(fmt.Appendf(nil, `{"usage":{"prompt_tokens":%d,"completion_tokens":%d}}`, next.prompt, next.completion))
		meter.End(h.Reading(), ending)
		if c.greedy() {
			s.try(c, c.next())
		}
	})
}

func (s *simulation) repeat(c *caller, next call, retryAfter time.Duration) {
	pause := c.pause(retryAfter)
	s.result.refused(c.team, pause)
	s.after(pause, func() { s.try(c, next) })
}
