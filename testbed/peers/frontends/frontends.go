// Package frontends compares the doors of a real node with the bare servers of package floor.
//
// # Model
//
// Every server is a process of its own with the same half of the cores; the load
// generator (package drive) and the proxies' backend have the other half. On two
// cores that is one core for the server: Go then runs one goroutine at a time, on
// both sides alike. The generator is so much cheaper than the servers that they
// are what limits the rate; the table says how busy they were.
//
// Load is a closed loop over a fixed number of connections that stay open: for
// HTTP [httpConns] of them with one request in flight, for gRPC [rpcConns] with
// [rpcStreams] each. A node runs alone with limits that nothing reaches, and with
// the door's settings as they are by default. Any answer but the expected one
// fails the batch.
//
// # Units
//
// Requests per second and latencies as the generator sees them; CPU is that of
// the whole server process, its gossip and metrics included.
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

// Bench is what is common to all doors.
type Bench struct {
	Self  string // path of this program, which is also generator and floors
	Node  string // path of subak
	Repo  string // the source of Subak, for the files in testbed/proxies
	Place place.Place
	Scale Scale
}

// Scale is how much is measured.
type Scale struct {
	Batch   time.Duration // of one server
	Batches int           // of each in a round
	Keys    int64         // how many distinct keys are sent
	// Smoke lets a proxy pass requests without a quota, so that a stall fails nothing.
	Smoke bool
}

// contender is one side of a door's case.
type contender struct {
	name  string
	start func(context.Context, *harness) (server, error)
}

// ofFloor is a rival that this program serves.
func ofFloor(name, kind string, more ...string) contender {
	return contender{name, func(ctx context.Context, r *harness) (server, error) { return r.floor(ctx, kind, more...) }}
}

// nodeGCFlag makes a floor collect garbage as rarely as a busy node. Claims use Go's default;
// the extra figure shows how much of a node's speed comes from this setting.
const nodeGCFlag = "--gogc=400"

// ofNode is a node with a door; see [stage.node].
func ofNode(tenants, text string) contender {
	return contender{"subak run", func(ctx context.Context, r *harness) (server, error) { return r.node(ctx, tenants, text) }}
}

// frontendCase is a case of rivals that get the same requests.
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
	own, err := place.CPUTime(s.process.PID())
	if err != nil || s.beside == nil {
		return own, err
	}
	more, err := s.beside.cpu()
	return own + more, err
}

// atLeast is a claim on the requests per second of side beside other's.
func atLeast(id, what string, side, other int, bound float64) measure.Expectation {
	return measure.Expectation{ID: id, What: what, Metric: measure.Rate, Side: side, Other: other, Sense: measure.AtLeast, Bound: bound}
}

// atMost is a claim on another metric of the first side beside the second's.
func atMost(id, what string, m measure.Metric, bound float64) measure.Expectation {
	return measure.Expectation{ID: id, What: what, Metric: m, Other: 1, Bound: bound}
}

// reportOnly is a figure without a bound.
func reportOnly(c measure.Expectation) measure.Expectation {
	c.Sense = measure.NoBound
	return c
}
