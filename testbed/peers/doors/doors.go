// Package doors compares the doors of a real node with the bare servers of package floor.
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
package doors

import (
	"context"
	"fmt"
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
	Repo  string // the source of Subak, for the files in testbed/doors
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

// rival is one side of a door's case.
type rival struct {
	name  string
	start func(context.Context, *stage) (server, error)
}

// ofFloor is a rival that this program serves.
func ofFloor(name, kind string, more ...string) rival {
	return rival{name, func(ctx context.Context, r *stage) (server, error) { return r.floor(ctx, kind, more...) }}
}

// roomy makes a floor collect garbage as rarely as a busy node. Claims use Go's default;
// the extra figure shows how much of a node's speed comes from this setting.
const roomy = "--gogc=400"

// ofNode is a node with a door.
func ofNode(text string) rival {
	return rival{"subak run", func(ctx context.Context, r *stage) (server, error) { return r.node(ctx, text) }}
}

// door is a case of rivals that get the same requests.
func (b *Bench) door(id, what string, t drive.Target, claims []measure.Claim, rivals ...rival) measure.Case {
	c := measure.Case{
		ID: id, What: what, Batches: b.Scale.Batches, Claims: claims,
		Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy, measure.Mid, measure.Tail},
	}
	m := &match{rivals: rivals}
	c.Open = m.opener(b, t)
	for i, v := range rivals {
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: func(context.Context) (measure.Reading, error) {
			return m.batch(m.servers[i], m.targets[i])
		}})
	}
	return c
}

// match is the rivals of a case while it is measured.
type match struct {
	*stage
	rivals  []rival
	servers []server
	targets []int // of the generator, by rival
}

// opener returns the Open of the case. It starts the rivals, and prepares each for t.
func (m *match) opener(b *Bench, t drive.Target) func(context.Context) (func(), error) {
	return func(ctx context.Context) (closed func(), err error) {
		if m.stage, err = b.open(); err != nil {
			return nil, err
		}
		m.servers, m.targets = make([]server, len(m.rivals)), make([]int, len(m.rivals))
		for i, v := range m.rivals {
			if m.servers[i], err = v.start(ctx, m.stage); err == nil {
				m.targets[i], err = m.meet(t, m.servers[i])
			}
			if err != nil {
				m.close()
				return nil, fmt.Errorf("%s: %w", v.name, err)
			}
		}
		return m.close, nil
	}
}

// meet connects the generator to a server and warms both.
func (r *stage) meet(t drive.Target, s server) (int, error) {
	t.Addr = s.addr
	i, err := r.gen.Dial(t)
	if err != nil {
		return 0, err
	}
	_, err = r.gen.Drive(drive.Order{Index: i, Span: 2 * r.bench.Scale.Batch})
	return i, err
}

// batch drives one server for a while.
func (r *stage) batch(s server, index int) (measure.Reading, error) {
	before, err := s.cpu()
	if err != nil {
		return measure.Reading{}, err
	}
	b, err := r.gen.Drive(drive.Order{Index: index, Span: r.bench.Scale.Batch})
	if err != nil {
		return measure.Reading{}, err
	}
	after, err := s.cpu()
	return measure.Reading{Ops: b.Ops, Elapsed: b.Elapsed, CPU: after - before, Mid: b.Mid, Tail: b.Tail}, err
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
func atLeast(id, what string, side, other int, bound float64) measure.Claim {
	return measure.Claim{ID: id, What: what, Metric: measure.Rate, Side: side, Other: other, Sense: measure.AtLeast, Bound: bound}
}

// atMost is a claim on another metric of the first side beside the second's.
func atMost(id, what string, m measure.Metric, bound float64) measure.Claim {
	return measure.Claim{ID: id, What: what, Metric: m, Other: 1, Bound: bound}
}

// noted is a figure without a bound.
func noted(c measure.Claim) measure.Claim {
	c.Sense = measure.NoBound
	return c
}
