// Package frontends benchmarks the frontends of a real node (HTTP listeners and Envoy's rate limit
// service) against the bare servers of package bare.
//
// # Model
//
// Every server is a separate process, pinned to the same half of the cores. The load generator
// (package drive) and the proxies' backend have the other half. On two cores, each server thus has
// one core and runs one goroutine at a time. The generator is so much cheaper than the servers that
// the servers limit the rate; the results table shows how busy they were.
//
// Load is a closed loop over a fixed number of persistent connections: [httpConns] HTTP connections
// with one request in flight each, or [rpcConns] gRPC connections with [rpcStreams] each. A node
// runs alone, with default frontend settings, and with limits that the load never reaches unless
// the case measures refusals. Any unexpected response fails the batch.
//
// The cases flood/* instead start each server with the settings of a web edge, anew for each
// batch; see [floodTrial].
//
// # Units
//
// Requests per second and latencies are measured by the generator. CPU is that of the entire server
// process, including its gossip and metrics.
package frontends

import (
	"cmp"
	"context"
	"time"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
	"github.com/subak-io/subak/testbed/peers/place"
)

const (
	httpConns  = 32
	rpcConns   = 4
	rpcStreams = 8
)

// Bench holds the settings that all frontend benchmarks share.
type Bench struct {
	Self  string // path of this program, which also runs the generator and baseline servers
	Node  string // path of subak
	Repo  string // the source of Subak, for the files in testbed/proxies
	Place place.Place
	Scale Scale
}

// Scale sets the size of the benchmarks.
type Scale struct {
	Batch   time.Duration // duration of one batch against one server
	Batches int           // batches per server in a round
	Keys    int64         // how many distinct keys are sent
	// Smoke configures nginx and HAProxy to pass requests while they have no quota from the node,
	// so that a stalled machine does not fail a smoke run.
	Smoke bool
}

// fallback returns the value of --fallback for a proxy's snippet.
func (s Scale) fallback() string {
	if s.Smoke {
		return "pass"
	}
	return "refuse"
}

// contender is one of the servers that a case compares.
type contender struct {
	name  string
	start func(context.Context, *harness) (server, error)
}

// ofBaseline returns a contender that is a baseline server run by this program.
func ofBaseline(name, kind string, more ...string) contender {
	return contender{name, func(ctx context.Context, r *harness) (server, error) { return r.baseline(ctx, kind, more...) }}
}

// nodeGCFlag makes a baseline server collect garbage as rarely as a busy Subak node. Pass/fail
// comparisons use baselines with Go's default GOGC. A baseline with this flag is only reported, to
// show how much of a node's speed comes from GC tuning.
const nodeGCFlag = "--gogc=400"

// ofNode returns a contender that is a Subak node with one frontend; see [harness.node].
func ofNode(tenants, text string) contender {
	return contender{"subak run", func(ctx context.Context, r *harness) (server, error) { return r.node(ctx, tenants, text) }}
}

// frontendCase returns a case in which all contenders get the same requests.
func (b *Bench) frontendCase(id, what string, t drive.Target, expectations []measure.Expectation, contenders ...contender) measure.Case {
	c := measure.Case{
		ID: id, What: what, Batches: b.Scale.Batches, Expectations: expectations,
		Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy, measure.Mid, measure.Tail},
	}
	r := &harness{bench: b}
	c.Open = r.opener(t, contenders...)
	for i, v := range contenders {
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: func(context.Context) (measure.Reading, error) {
			s := r.servers[i]
			return s.withCPU(func() (measure.Reading, error) { return r.gen.Drive(drive.Order{Index: s.target, Span: b.Scale.Batch}) })
		}})
	}
	return c
}

// withCPU runs a batch, and adds the CPU time that the server used for it.
func (s server) withCPU(batch func() (measure.Reading, error)) (measure.Reading, error) {
	before, err1 := s.cpu()
	r, err2 := batch()
	after, err3 := s.cpu()
	r.CPU = after - before
	return r, cmp.Or(err1, err2, err3)
}

func (s server) cpu() (time.Duration, error) {
	var own time.Duration
	for _, pid := range append([]int{s.process.PID()}, s.children...) {
		used, err := place.CPUTime(pid)
		if err != nil {
			return 0, err
		}
		own += used
	}
	if s.beside == nil {
		return own, nil
	}
	more, err := s.beside.cpu()
	return own + more, err
}

// atLeast expects that the throughput of the contender at index side is at least goal times that
// of the contender at index other.
func atLeast(id, what string, side, other int, goal float64) measure.Expectation {
	return measure.Expectation{ID: id, What: what, Metric: measure.Rate, Side: side, Other: other, Sense: measure.AtLeast, Goal: goal}
}

// atMost expects that metric m of the first contender is at most goal times that of the second.
func atMost(id, what string, m measure.Metric, goal float64) measure.Expectation {
	return measure.Expectation{ID: id, What: what, Metric: m, Other: 1, Goal: goal}
}

// reportOnly removes an expectation's goal and bound, so that its value is only reported.
func reportOnly(c measure.Expectation) measure.Expectation {
	c.Sense = measure.NoBound
	return c
}
