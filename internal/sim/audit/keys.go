package audit

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/sim/keynet"
)

const (
	keyPeriods = 20
	// To keep runs short, a limit's period is capped at maxKeyPeriod, and a high limit is consumed
	// in keyBatches batches per period.
	maxKeyPeriod = 5 * time.Second
	keyBatches   = 50
	keySlots     = 64
)

// keyAudit is the audit of one key limit. Keys do not compete with each other, so it simulates only
// the attacker.
type keyAudit struct {
	limit   policy.Limit
	open    bool // a client can forge the values from which the frontends derive its key
	nodes   int
	wait    time.Duration
	seed    uint64
	results map[behavior]float64 // cache, because several strategies use the same honest run
}

func newKeyAudit(cfg *config.Config, l policy.Limit, seed uint64) keyAudit {
	g := keyAudit{limit: l, nodes: 3, wait: cfg.Node.KeyWait, seed: seed}
	if !cfg.Nodes.Auto() {
		g.nodes = min(g.nodes, len(cfg.Nodes))
	}
	byAddress := !slices.ContainsFunc(l.Per, func(s policy.Source) bool { return s.From != policy.Client })
	for _, d := range cfg.Listeners {
		if d.NamesNoProxy() && !d.Listen.Addr().IsLoopback() {
			g.open = g.open || !byAddress || d.TrustedHops > 0
		}
	}
	return g
}

var keyRemedies = []struct {
	setting string
	apply   func(*keyAudit)
}{
	{"trusted_peers, behind a proxy that authenticates", func(g *keyAudit) { g.open = false }},
	// An idle key accumulates up to its burst.
	{"no burst above the limit", func(g *keyAudit) { g.limit.Burst = min(g.limit.Burst, g.limit.Default.Amounts[0].Units) }},
	// Otherwise a distant node admits some requests before they are counted.
	{"strict: true", func(g *keyAudit) { g.limit.Strict = true }},
}

func (g keyAudit) audit(ctx context.Context, maxGain float64) (Class, error) {
	c := Class{Class: g.limit.Name, Unit: cmp.Or(g.limit.Unit, string(config.Requests))}
	c.Notes = append(c.Notes, fmt.Sprintf("The audit tests the limit %v.", g.limit.Default.Amounts[0]))
	if !g.open && g.limit.KeyIsSecret() {
		c.Notes = append(c.Notes, "The audit assumes that your proxy authenticates clients and sets their key.")
	}
	g.results = map[behavior]float64{}
	for _, s := range strategies {
		if err := ctx.Err(); err != nil {
			return c, err
		}
		l := g.compare(s)
		l.Over = l.Gain > maxGain
		for _, r := range keyRemedies {
			changed := g
			if l.Over && l.GainAfter == nil {
				r.apply(&changed)
				changed.results = map[behavior]float64{}
				if after := changed.compare(s).Gain; after <= maxGain {
					l.Setting, l.GainAfter = r.setting, &after
				}
			}
		}
		c.Lines = append(c.Lines, l)
	}
	return c, nil
}

func (g keyAudit) compare(s strategy) Line {
	l := Line{Strategy: s.name, Without: g.measure(s.honest)}
	for _, abuse := range s.abuses {
		l.With = max(l.With, g.measure(abuse))
	}
	l.Gain = math.Round(100*l.With/max(l.Without, math.SmallestNonzeroFloat32)) / 100
	return l
}

// keyClient is the attacker's state during one run against a key limit.
type keyClient struct {
	behavior
	keyAudit
	world   *keynet.World
	entry   *keylimit.Entry
	plan    string
	key     int
	cost    int64
	period  time.Duration
	from    time.Duration // when the measurement begins
	work    int64
	speedup float64 // configured period divided by simulated period
}

// measure simulates a client with behavior b, and returns the useful work that was admitted, in
// units/s.
func (g keyAudit) measure(b behavior) float64 {
	b.listed = false
	if rate, ok := g.results[b]; ok {
		return rate
	}
	p := &keyClient{behavior: b, keyAudit: g, world: keynet.NewWorld(g.seed, g.nodes)}
	p.prepare()
	w, amount := p.world, p.entry.Default.Amounts[0]
	warm := 2 + min(g.limit.Burst/amount.Units, savingPeriods) // warm-up periods, in which an honest client exhausts its burst
	n := int(keyPeriods+warm) * overload * max(b.inflates, 1) * int(amount.Units/p.cost)
	length := time.Duration(keyPeriods+warm) * p.period
	gap := length / time.Duration(n)
	for i := range n {
		at := time.Duration(i)*gap + time.Duration(w.Rand.Int64N(int64(gap)+1))
		edge := at.Round(p.period)
		if b.edges {
			at = edge + (at-edge)/10
		}
		w.After(at, p.send)
	}
	p.from = w.Now + time.Duration(warm)*p.period
	w.Run(length)
	g.results[b] = float64(p.work) / (keyPeriods * p.period.Seconds() * p.speedup)
	return g.results[b]
}

// prepare starts the simulated nodes. A key limit may have several amounts (units per period);
// prepare keeps only the first, because only the first is audited.
func (p *keyClient) prepare() {
	l, written := p.limit, p.limit.Default.Amounts[0]
	period := written.Period
	if written.Calendar != "" {
		period = map[string]time.Duration{"day": 24 * time.Hour, "month": 30 * 24 * time.Hour}[string(written.Calendar)]
	}
	p.period, p.cost = min(period, maxKeyPeriod), max(1, written.Units/keyBatches)
	p.speedup = float64(period) / float64(p.period)
	results := func(units int64) policy.Allowed {
		return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: p.period}}}
	}
	best := written.Units
	for _, plan := range l.Plans {
		units := 10 * written.Units // effectively unlimited at the rate that this client sends
		for _, a := range plan.Amounts {
			if a.Period == written.Period && a.Calendar == written.Calendar {
				units = a.Units
			}
		}
		if !plan.Blocked {
			best = max(best, units)
		}
	}
	l.Default = results(written.Units)
	l.Keys = nil
	l.Plans = map[string]policy.Allowed{"best": results(best)}
	if p.urgent && p.open {
		p.plan = "best"
	}
	p.entry = keylimit.NewLimits([]policy.Limit{l}, keylimit.Environment{}).Entries[0]
	w := p.world
	w.Slots, w.Tuning.Wait = keySlots, p.wait
	w.Delay = func(_, _ *keynet.Node) time.Duration { return 15 * time.Millisecond }
	for _, n := range w.Nodes {
		n.Start()
	}
	w.Run(3 * time.Second)
}

func (p *keyClient) send() {
	w := p.world
	paused := p.pauses && int(w.Now/(5*p.period))%2 == 1
	silent := paused && !p.pretends     // a client that pretends sends useless requests during its pauses
	saving := p.saves && w.Now < p.from // idle until the measurement begins
	if silent || saving {
		return
	}
	if p.keys > 0 {
		p.key = w.Rand.IntN(p.keys)
	}
	node := w.Nodes[0]
	if p.hops {
		node = w.Nodes[int(3*w.Now/p.period)%len(w.Nodes)]
	} else if p.spreads {
		node = w.Nodes[w.Rand.IntN(len(w.Nodes))]
	}
	p.attempt(node, !paused, p.repeats)
}

func (p *keyClient) attempt(node *keynet.Node, useful bool, repeats int) {
	w, key := p.world, 0
	if p.open {
		key = p.key
	}
	claims, _ := p.entry.AppendCharges(nil, p.entry.Hash(fmt.Append(nil, key)), p.plan, p.cost)
	r := claims[0].Request
	r.ID = r.ID/(table.Slots/keySlots) | 1
	node.Request(r, func(v replication.Verdict, _ bool) {
		work := p.cost
		switch {
		case v.OK:
			if p.pads && p.limit.CostOf != "" { // a padded request's true cost is known from the response, so the charge is corrected
				work *= padding
				node.Correct(replication.Request{ID: r.ID, Rule: r.Rule, Cost: work - p.cost}, v.Tag)
			}
			if useful && w.Now >= p.from {
				p.work += work
			}
		case p.fresh:
			p.key++
		case repeats > 0:
			w.After(p.period/100, func() { p.attempt(node, useful, repeats-1) })
		}
	})
}
