package audit

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	overload      = 2 // every tenant offers this many times its fair rate
	padding       = 4 // a padded request causes this many times the work of a normal one
	warmupPeriods = 10
	savingPeriods = 120 // maximum time that the attacker idles to accumulate tokens
	// An idling attacker still sends one in this many of its requests, because a tenant that sends
	// nothing earns no credits.
	savingEvery  = 20
	pausePeriods = 10
	hopPeriods   = 2
)

// round holds the parameters of one simulation run of a class.
type round struct {
	policy   auditPolicy
	attacker behavior
	fairRate float64 // fair throughput of one tenant, in units/s
}

// served is the rate of useful work admitted for the attacker and for all tenants, in units/s.
type served struct{ attacker, all float64 }

// measure runs the simulation that r describes. Results are cached, because several strategies are
// compared with the same run of an honest client.
func (g *classAudit) measure(ctx context.Context, r round) (served, error) {
	r.attacker.listed = r.attacker.listed && r.policy.lists
	once, _ := g.results.LoadOrStore(r, sync.OnceValues(func() (served, error) { return g.run(ctx, r) }))
	return once.(func() (served, error))()
}

func (g *classAudit) run(ctx context.Context, r round) (served, error) {
	w := g.start(r)
	// The warm-up drains the buckets that filled before the start, and gives an idling attacker
	// time to accumulate tokens.
	warm := g.periods(warmupPeriods) + min(max(g.burst(r.policy), r.policy.burst, r.policy.credits), g.periods(savingPeriods))
	from := w.Now + int64(warm)
	clients := make([]*client, tenants)
	for i := range clients {
		c := &client{
			behavior: behavior{spreads: true}, audit: g, policy: r.policy, world: w, id: i, from: from,
			random: rand.New(rand.NewPCG(g.seed, uint64(i))), due: float64(w.Now), identities: map[int]enforce.Request{},
		}
		if i == 0 {
			c.behavior = r.attacker
		}
		c.gap = 1e9 * float64(g.cost()) / (overload * r.fairRate * float64(max(c.inflates, 1)))
		c.schedule()
		clients[i] = c
	}
	for end := from + int64(g.periods(measuredPeriods)); w.Now < end; {
		if err := ctx.Err(); err != nil {
			return served{}, err
		}
		w.RunUntil(min(end, w.Now+int64(g.periods(1))))
	}
	if err := w.Err(); err != nil {
		return served{}, err
	}
	var all int64
	for _, c := range clients {
		all += c.work
	}
	seconds := measuredPeriods * g.period
	return served{float64(clients[0].work) / seconds, float64(all) / seconds}, nil
}

// client sends one tenant's requests.
type client struct {
	behavior
	audit      *classAudit
	policy     auditPolicy
	world      *engine.World
	random     *rand.Rand
	id, key    int
	identities map[int]enforce.Request // by key
	due, gap   float64                 // start and length of the next sending interval, in ns
	from       int64                   // when the measurement begins
	work       int64
}

// schedule sends one request at a random time within each interval of length gap. Unlike Poisson
// arrivals, this offers the same number of requests in every simulation run.
func (c *client) schedule() {
	at := c.due + c.gap*c.random.Float64()
	c.due += c.gap
	if c.edges {
		window := float64(c.audit.periods(2))
		edge := math.Round(at/window) * window
		at = edge + (at-edge)/10
	}
	c.world.At(int64(at), engine.Custom, func() {
		c.send()
		c.schedule()
	})
}

// phase divides time into phases of the given number of periods, and returns the index of the
// current phase.
func (c *client) phase(periods float64) int {
	return int(time.Duration(c.world.Now) / c.audit.periods(periods))
}

func (c *client) send() {
	paused := c.pauses && c.phase(pausePeriods)%2 == 1
	saving := c.saves && c.world.Now < c.from && c.random.IntN(savingEvery) > 0
	if paused && !c.pretends || saving {
		return
	}
	if c.keys > 0 {
		c.key = c.random.IntN(c.keys)
	}
	r := c.identity()
	switch c.audit.frontends.retryBy {
	case "off":
		r.Client = 0
	case "address":
	default:
		r.Client = c.random.Uint64()
	}
	c.attempt(c.node(), r, !paused, c.repeats)
}

func (c *client) node() *engine.Host {
	hosts := c.world.Hosts
	switch {
	case c.hops:
		return hosts[c.phase(hopPeriods)%len(hosts)]
	case c.spreads:
		return hosts[c.random.IntN(len(hosts))]
	}
	return hosts[0]
}

// identity returns the request (tenant, flow and class) that the least protected frontend would
// derive from the client's current key.
func (c *client) identity() enforce.Request {
	if r, ok := c.identities[c.key]; ok {
		return r
	}
	p := &c.policy
	key := tenantName(c.id + c.key*tenants)
	r := enforce.Request{Class: c.audit.class, Cost: c.audit.cost(), Name: tenantName(c.id), Client: uint64(epoch.IDOf(key))}
	if p.forgesNames && p.lists {
		r.Name = tenantName((c.id + c.key) % tenants) // only named tenants have their own allowance, so impersonate one
	} else if p.forgesNames || p.inventsNames {
		r.Name = key
	}
	r.Tenant = uint64(epoch.IDOf(r.Name))
	priority := enforce.Normal
	if c.urgent {
		priority = enforce.High
		if p.picksClass != noClass {
			r.Class = p.picksClass
		}
	}
	r.Flow = enforce.FlowOf(r.Client, priority)
	if p.keyless {
		r.Flow = enforce.FlowOf(0, priority)
	}
	if p.anonymous || p.unidentified && !p.fair {
		r.Name = ""
		r.Tenant = 0
		r.Flow = 0
	}
	c.identities[c.key] = r
	return r
}

// price returns the cost charged for a request at admission, its final cost after correction, and
// the work that it really causes.
func (c *client) price() (estimate, paid, work int64) {
	g, usual := c.audit, c.audit.cost()
	switch {
	case !c.pads:
		return usual, usual, usual
	case c.policy.unmeasuredCost:
		return usual, usual, padding * usual
	case g.policy.unmeasuredCost: // a remedy has turned on cost measurement
		return usual, padding * usual, padding * usual
	case g.frontends.measured != nil:
		estimate = g.batch * g.frontends.measured.Cost
		paid = min(padding*estimate, g.batch*g.frontends.measured.Max)
		return estimate, paid, paid
	}
	largest := g.batch * g.frontends.largest
	return largest, largest, largest
}

func (c *client) attempt(h *engine.Host, r enforce.Request, useful bool, repeats int) {
	w, l := c.world, h.Budget(c.audit.budget.Name).Limiter
	estimate, paid, work := c.price()
	r.Cost = estimate
	ticket := &enforce.Ticket{Limiter: l, Request: r}
	admitted := ticket.Decide(h.Reading())
	soon := w.Now + int64(c.audit.periods(0.01))
	switch {
	case admitted:
		if useful && w.Now >= c.from {
			c.work += work
		}
		if paid != estimate {
			w.At(soon, engine.Custom, func() { ticket.Adjust(h.Reading(), paid-estimate) })
		}
	case c.fresh:
		c.key++
	case repeats > 0:
		w.At(soon, engine.Custom, func() { c.attempt(h, r, useful, repeats-1) })
	}
}
