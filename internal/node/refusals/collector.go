// Package refusals collects the input of the cluster's overview, which package overview judges.
//
// Each node samples its own counters (counters.go, recorder.go), and makes a small report of them when
// it is asked (report.go, keys.go, latest.go). The node that an operator asks collects the reports on demand
// and caches them (collector.go), so nothing is sent while nobody looks. The table of what each limit has
// matched is collected likewise (matches.go, match_pages.go). presence.go records which peers ran, for
// the chart.
//
// A Collector is safe for concurrent use.
package refusals

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/keyadmin"
)

const (
	method      = "overview"
	callTimeout = 1500 * time.Millisecond
	// doubtfulWait is how long a collection waits for peers that are unlikely to respond.
	doubtfulWait = 200 * time.Millisecond
	// cacheTTL bounds the traffic between nodes regardless of the number of viewers.
	cacheTTL = time.Second
)

// Deps are the dependencies of a Collector. The functions may be called from any goroutine.
type Deps struct {
	Name  string
	RPC   *peer.RPC
	Peers func() []string // the other nodes that are live, in the roster or not

	Frontends *frontend.Manager
	Keys      *keyadmin.Manager
	// Embedded is true if the node runs inside a program.
	Embedded bool
	// Now reads the limiters' clock.
	Now     func() int64
	InForce func() (gate.Budgets, *epoch.Document)
	Health  func() overview.Health
	// Status needs no figures for individual nodes.
	Status  func() api.Status
	History func() []api.PastChange
}

// decidesOutside reports whether requests are also decided outside the frontends.
func (d *Deps) decidesOutside() bool { return d.Embedded || d.Frontends.AssignsQuotas() }

// Collector records a node's traffic, and collects that of all nodes.
type Collector struct {
	deps     Deps
	recorder *recorder
	query    peer.Query[question, overview.Report]
	silent   sync.Map // see askAll
	matches  matchReader
	pages    matchPages
	present  presences

	lastRefusal atomic.Pointer[refusalStep]

	mu      sync.Mutex // held during a collection; guards the fields below
	cache   map[question]collection
	charted overview.Subject // the last chart that no operator chose
}

// question selects the details of a report. Nodes exchange its JSON.
type question struct {
	overview.Subject
	// ManyKeys asks for more keys of that limit than an overview needs.
	ManyKeys bool `json:"many_keys,omitempty"`
}

type collection struct {
	overview.Input
	at time.Time
}

// New registers the RPC handlers.
func New(deps Deps) *Collector {
	c := &Collector{deps: deps, cache: map[question]collection{}}
	c.recorder = newRecorder(time.Now(), c.deps.read)
	c.matches = matchReader{keyLimits: deps.Keys.Entries, ruleSets: deps.Frontends.RuleSets, began: time.Now()}
	c.pages.cache = map[overview.Position]matchPage{}
	c.pages.query = peer.NewQuery(deps.RPC, deps.Name, matchesMethod, callTimeout, func(after overview.Position) (overview.MatchReport, error) {
		return c.matches.report(time.Now(), after), nil
	})
	c.query = peer.NewQuery(deps.RPC, deps.Name, method, callTimeout, func(focus question) (overview.Report, error) {
		r := c.report(focus)
		r.Health = deps.Health().Shortened()
		return r, nil
	})
	return c
}

// Run samples the counters until ctx ends.
func (c *Collector) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clock.UntilBeat(overview.Step)):
			c.step(time.Now())
			c.matches.advance(time.Now())
			c.present.note(time.Now(), c.deps.Peers())
		}
	}
}

// Overview returns the overview of the cluster.
func (c *Collector) Overview(ctx context.Context, q api.OverviewQuery) api.Overview {
	status, history := c.deps.Status(), c.deps.History()
	c.mu.Lock()
	defer c.mu.Unlock()
	focus, chosen := c.charted, status.Budget(q.Budget)
	if chosen != nil {
		focus = overview.Subject{Kind: api.OfBudget, Name: chosen.Name}
	}
	in := c.inputLocked(ctx, &status, question{Subject: focus})
	if q.Chart && chosen == nil {
		// Only the reports tell which limit refuses most. While that stays the same, one round suffices.
		c.charted = overview.Focus(in, c.charted)
		if c.charted != focus {
			focus, in = c.charted, c.inputLocked(ctx, &status, question{Subject: c.charted})
		}
	}
	in.History = history
	o := overview.Judge(in)
	if q.Chart {
		in.Presences = c.present.list(time.Now())
		o.Chart = overview.ChartOf(in, focus)
	}
	return o
}

// Elsewhere returns a sentence if nodes other than the given one refuse a class, and otherwise "".
func (c *Collector) Elsewhere(ctx context.Context, budget, class, node string) string {
	status := c.deps.Status()
	c.mu.Lock()
	defer c.mu.Unlock()
	return overview.Elsewhere(c.inputLocked(ctx, &status, question{Subject: overview.Subject{Kind: api.OfBudget, Name: budget}}), budget, class, node)
}

// OfKey describes the recent refusals of a key. All keys of a limit share one collection.
func (c *Collector) OfKey(ctx context.Context, limit, fingerprint string) []string {
	status := c.deps.Status()
	c.mu.Lock()
	defer c.mu.Unlock()
	return overview.OfKey(c.inputLocked(ctx, &status, question{overview.Subject{Kind: api.OfKeyLimit, Name: limit}, true}), fingerprint)
}

// inputLocked returns an input without the history.
func (c *Collector) inputLocked(ctx context.Context, status *api.Status, focus question) overview.Input {
	maps.DeleteFunc(c.cache, func(_ question, cached collection) bool { return time.Since(cached.at) >= cacheTTL })
	cached, ok := c.cache[focus]
	if !ok {
		// The result is shared, so one caller's cancellation must not truncate it.
		cached = collection{c.collect(context.WithoutCancel(ctx), status, focus), time.Now()}
		c.cache[focus] = cached
	}
	// What this node knows itself is never older than its status, which is shown beside the overview.
	in := overview.Input{Status: status, Reports: slices.Clone(cached.Reports), Missing: cached.Missing}
	in.Reports[0].Health = overview.HealthOf(status)
	return in
}

func (c *Collector) collect(ctx context.Context, status *api.Status, focus question) overview.Input {
	own := c.report(focus)
	own.Node = c.deps.Name
	peers := c.deps.Peers()
	reports := askAll(peers, status, &c.silent, func(node string) (overview.Report, error) { return c.ask(ctx, node, focus) })
	in := overview.Input{Reports: []overview.Report{own}}
	for _, name := range nodesOf(peers, status) {
		if r, ok := reports[name]; ok {
			in.Reports = append(in.Reports, r)
		} else if name != own.Node {
			in.Missing = append(in.Missing, name)
		}
	}
	return in
}

func (c *Collector) ask(ctx context.Context, node string, focus question) (overview.Report, error) {
	r, err := c.query.Ask(ctx, node, focus)
	r.Node = node
	return r, err
}
