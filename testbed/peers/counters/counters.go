// Package counters measures the cost of the metrics counters on the decision path. It builds the
// probe command twice, with package enforce unmodified and with its counters removed, and runs both
// builds side by side; see [strip].
package counters

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// Scale sets the length and number of measurement batches.
type Scale struct {
	Batch   time.Duration // duration of one batch of one probe build
	Batches int           // batches per probe build in a round
}

// maxOverhead is the maximum time that counters may add to a decision, in ns.
const maxOverhead = 8

// Cases returns one case for a single goroutine and one for all cores. repo is the path of Subak's
// source tree.
func (s Scale) Cases(repo string) []measure.Case {
	cores := runtime.GOMAXPROCS(0)
	one := s.of(repo, "counters/one", "one decision, one goroutine, with and without its counters",
		"what counting adds to a decision on one goroutine", 1)
	s.Batch *= 5 // longer, because all cores are rarely undisturbed at once
	return []measure.Case{one, s.of(repo, "counters/cores", "one decision on every core at once, time on its core, with and without its counters",
		"what counting adds on its core while all cores count: a line that they shared would cost more", cores)}
}

func (s Scale) of(repo, id, what, expectation string, goroutines int) measure.Case {
	probes := make([]*probe, 2)
	c := measure.Case{ID: id, What: what, Show: []measure.Metric{measure.Nanos}, Batches: s.Batches}
	c.Expectations = []measure.Expectation{{ID: id, What: expectation, Metric: measure.Nanos, Relation: measure.Difference, Other: 1, Goal: maxOverhead, Unit: "ns"}}
	c.Open = func(ctx context.Context) (func(), error) {
		r, err := rig.New("bench-peers-")
		if err != nil {
			return nil, err
		}
		closed := func() { r.Close(time.Second) }
		for i := range probes {
			if probes[i], err = start(ctx, r, repo, i == 0); err != nil {
				closed()
				return nil, err
			}
		}
		return closed, nil
	}
	for i, name := range []string{"as it is", "without counters"} {
		c.Sides = append(c.Sides, measure.Side{Name: name, Batch: func(context.Context) (measure.Reading, error) {
			return probes[i].batch(s.Batch, goroutines)
		}})
	}
	return c
}

type probe struct {
	in  io.WriteCloser
	out *bufio.Scanner
	n   int // decisions per batch; 0 until calibrated
}

// start builds and starts a probe.
func start(ctx context.Context, r *rig.Rig, repo string, counting bool) (*probe, error) {
	path := filepath.Join(r.Dir, "probe-"+strconv.FormatBool(counting))
	var args []string
	if !counting {
		overlay, err := writeOverlay(repo, r.Dir)
		if err != nil {
			return nil, err
		}
		args = append(args, "-overlay", overlay)
	}
	if err := rig.Build(ctx, filepath.Join(repo, "testbed/peers"), "./probe", path, args...); err != nil {
		return nil, err
	}
	in, out, err := r.Pipe(rig.Launch{Name: "the probe", Path: path})
	if err != nil {
		return nil, err
	}
	return &probe{in: in, out: bufio.NewScanner(out)}, nil
}

// batch makes decisions for about the duration span. It reports the number of decisions of a single
// goroutine, so that the derived figure is the time per decision on one core.
func (p *probe) batch(span time.Duration, goroutines int) (measure.Reading, error) {
	for n := 1000; p.n == 0; n *= 2 {
		took, err := p.decide(n*goroutines, goroutines)
		if err != nil {
			return measure.Reading{}, err
		}
		if took > span/4 {
			p.n = max(int(float64(n)*float64(span)/float64(took)), 1)
		}
	}
	took, err := p.decide(p.n*goroutines, goroutines)
	return measure.Reading{Ops: int64(p.n), Elapsed: took}, err
}

func (p *probe) decide(n, goroutines int) (time.Duration, error) {
	if _, err := fmt.Fprintln(p.in, n, goroutines); err != nil {
		return 0, fmt.Errorf("probe: %w", err)
	}
	if !p.out.Scan() {
		return 0, fmt.Errorf("probe: it has ended: %w", errors.Join(p.out.Err(), io.ErrUnexpectedEOF))
	}
	ns, err := strconv.ParseInt(p.out.Text(), 10, 64)
	return time.Duration(ns), err
}
