package frontends

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// In a flood, the low class sends ten times the budget's limit, and the high class half of it.
const (
	lowLoad, highLoad = 10, 0.5
	floodConns        = 256
)

// flood searches for the highest request rate at which the proxy still serves the high class.
func (b *Bench) flood() measure.Case {
	const id = "proxies/flood"
	steps := 7 // narrows the range below to 4 %
	if b.Scale.Smoke {
		steps = 1
	}
	return measure.Experiment(id, "reverse proxy: a flood of ten times the limit in the low class", func(ctx context.Context) ([]float64, error) {
		low := 200.0
		high := 20_000.0
		best := 0.0
		for range steps {
			limit := math.Round(math.Sqrt(low * high))
			switch served, err := b.servesHighClass(ctx, limit); {
			case err != nil:
				return []float64{0}, err
			case served:
				low, best = limit, limit*(lowLoad+highLoad)
			default:
				high = limit
			}
		}
		return []float64{best}, nil
	}, []string{"requests per second"},
		measure.Expectation{ID: id, What: "the highest total rate at which 99 % of the high class is served", Sense: measure.NoBound, Unit: "/s"})
}

// servesHighClass floods a new node that has the given limit. It reports whether the node served
// 99 % of the high class's rate. The node must also keep up with the flood, because the generator
// slows down for a server that falls behind, and real clients would not.
func (b *Bench) servesHighClass(ctx context.Context, limit float64) (bool, error) {
	r := &harness{bench: b}
	target := drive.Target{Kind: drive.HTTP, Conns: floodConns, Request: request("/"), Refusals: true}
	stop, err := r.opener(target, behind("subak run", func(ctx context.Context, r *harness, backend string) (server, error) {
		return r.nodeWithLimit(ctx, int(limit), "", proxyListener(backend))
	}))(ctx)
	if err != nil {
		return false, err
	}
	defer stop()
	target.Addr = r.servers[0].addr
	target.Conns = proxyConns
	target.Request = request(proxyPath)
	highTarget, err := r.gen.Dial(target)
	if err != nil {
		return false, err
	}
	var low, high measure.Reading
	warmUp := b.Scale.Batch * time.Duration(b.Scale.Batches)
	for _, span := range []time.Duration{warmUp, 3 * warmUp} {
		var flooding sync.WaitGroup
		var floodErr error
		flooding.Go(func() {
			low, floodErr = r.gen.Drive(drive.Order{Index: r.servers[0].target, Span: span, Rate: int64(limit * lowLoad)})
		})
		high, err = r.gen.Drive(drive.Order{Index: highTarget, Span: span, Rate: int64(limit * highLoad)})
		flooding.Wait()
		if err != nil || floodErr != nil {
			return false, cmp.Or(err, floodErr)
		}
	}
	high.Ops -= int64(high.Value) // the refusals
	return measure.Rate.Of(high) >= 0.99*limit*highLoad && measure.Rate.Of(low) >= 0.99*limit*lowLoad, nil
}
