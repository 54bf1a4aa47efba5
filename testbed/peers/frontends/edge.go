package frontends

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/bare"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	domain       = "www.example.com"
	floodStreams = 16 // requests in flight on each HTTP/2 connection of a flood
	// Visitors ask for half of a cap of 1,000/s, which is less than their reserve.
	pagesPerSecond, pageRequests = 25, 20
	patience                     = 5 * time.Second
	// onsetMax is how long a flood may run before the measurement, while a node has not paused it.
	onsetMax = 15 * time.Second
)

// floodTrial is a flood of one domain at a web edge, over TLS. Each batch starts its server anew,
// because a proxy that holds requests would otherwise still work on them during the next side's batch.
type floodTrial struct {
	traffic
	bench     *Bench
	perSecond int // the domain's cap
	visitors  int // each loads one page
	// The flood runs for at least settle before the measurement, which lasts for span.
	settle, span time.Duration
	// These describe the node's latest batch.
	onsetSeconds, nodeErrors float64
	// firstPages has the pages of the flood's first span in the latest batch, by the defence's name.
	firstPages map[string]measure.Reading
}

func (b *Bench) newFloodTrial(kind drive.Kind, conns, perSecond int, span time.Duration) *floodTrial {
	f := &floodTrial{bench: b, perSecond: perSecond, settle: 2 * time.Second, span: span, firstPages: map[string]measure.Reading{}}
	if b.Scale.Smoke {
		conns = 40 // the node queues a flood with up to 16 requests in flight, and refuses none
		f.perSecond = 100
		f.settle = 0
		f.span = 2 * b.Scale.Batch
	}
	f.target = drive.Target{Kind: kind, Conns: conns, Streams: floodStreams, Request: request("/"), Method: "/", Host: domain, Ramp: f.settle / 2}
	f.useTLS()
	return f
}

func (b *Bench) floodCases() []measure.Case {
	return []measure.Case{b.floodCPU(), b.floodPages("http1", "HTTP/1.1", drive.HTTP), b.floodPages("http2", "HTTP/2", drive.HTTP2)}
}

// floodCPU compares the cores that a flood keeps busy.
func (b *Bench) floodCPU() measure.Case {
	const id = "flood/cpu"
	f := b.newFloodTrial(drive.HTTP2, 200, 100, 2*time.Second)
	c := f.newCase(f.node(), f.nginxRefusing(), f.haproxyRefusing(), f.nginxQueueing())
	c.ID, c.What = id, fmt.Sprintf("a flood from %d HTTP/2 connections with %d streams each, at a domain with a cap of %d/s", f.target.Conns, floodStreams, f.perSecond)
	c.Show = []measure.Metric{measure.Rate, measure.Busy}
	c.Expectations = []measure.Expectation{
		atMost(id, "CPU under an HTTP/2 flood, with the edge settings, beside nginx with limit_req", measure.Busy, 0.5),
		{ID: id + "-haproxy", What: "beside HAProxy with a stick table", Metric: measure.Busy, Other: 2, Sense: measure.NoBound},
		{ID: id + "-queue", What: "beside nginx if it queues the flood", Metric: measure.Busy, Other: 3, Sense: measure.NoBound},
		f.percentage(id+"-used", "the part of the cap that the node still serves", 0, 90),
	}
	return f.withOnset(c)
}

// floodPages compares the time that visitors wait for their pages during a flood.
func (b *Bench) floodPages(suffix, protocol string, kind drive.Kind) measure.Case {
	id := "flood/pages-" + suffix
	f := b.newFloodTrial(kind, 2000, 1000, 5*time.Second)
	f.visitors = max(int(pagesPerSecond*f.span.Seconds()), 1)
	defences := []defence{f.node(), f.nginxQueueing(), f.haproxyTarpit()}
	c := f.newCase(defences...)
	first := len(c.Sides)
	for _, d := range defences {
		c.Sides = append(c.Sides, measure.Side{Name: d.name + ", first seconds", Batch: func(context.Context) (measure.Reading, error) {
			return f.firstPages[d.name], nil
		}})
	}
	c.ID, c.What = id, fmt.Sprintf("%d visitors load a page of %d requests each, during a flood from %d %s connections", f.visitors, pageRequests, f.target.Conns, protocol)
	c.Show = []measure.Metric{measure.Busy, measure.Mid, measure.Tail, measure.Value}
	c.Expectations = []measure.Expectation{
		atMost(id, "p99 page time under an "+protocol+" flood, beside nginx that queues it", measure.Tail, 1),
		{ID: id + "-haproxy", What: "the same beside HAProxy with a tarpit", Metric: measure.Tail, Other: 2, Goal: 1},
		f.percentage(id+"-whole", "pages that arrive whole under that flood", 0, 100),
		reportOnly(f.percentage(id+"-whole-nginx", "the same at nginx that queues it", 1, 0)),
		reportOnly(f.percentage(id+"-whole-haproxy", "the same at HAProxy", 2, 0)),
		{
			ID: id + "-first", What: fmt.Sprintf("p99 page time in the flood's first %v, beside nginx that queues it", f.span),
			Metric: measure.Tail, Side: first, Other: first + 1, Goal: 1,
		},
		f.percentage(id+"-first-whole", "pages that arrive whole in that time", first, 100),
		reportOnly(f.percentage(id+"-first-whole-nginx", "the same at nginx that queues it", first+1, 0)),
		reportOnly(f.percentage(id+"-first-whole-haproxy", "the same at HAProxy", first+2, 0)),
	}
	return f.withOnset(c)
}

// withOnset also reports how long the node took to pause the flood, and its server errors.
func (f *floodTrial) withOnset(c measure.Case) measure.Case {
	add := func(suffix, what, unit string, value *float64) {
		c.Expectations = append(c.Expectations, measure.Expectation{
			ID: c.ID + "-" + suffix, What: what, Metric: measure.Value, Relation: measure.Alone, Side: len(c.Sides), Sense: measure.NoBound, Unit: unit,
		})
		c.Sides = append(c.Sides, measure.Side{Name: "subak run, " + suffix, Batch: func(context.Context) (measure.Reading, error) {
			return measure.Reading{Value: *value}, nil
		}})
	}
	add("onset", fmt.Sprintf("the time until the node has paused the flood, or %v if it has not", onsetMax), "s", &f.onsetSeconds)
	add("errors", "the flood's requests that got a server error from the node", "requests", &f.nodeErrors)
	return c
}

// percentage expects a minimum of one side's Value. A stalled machine can lower that, so a smoke
// run only reports it.
func (f *floodTrial) percentage(id, what string, side int, goal float64) measure.Expectation {
	c := measure.Expectation{ID: id, What: what, Metric: measure.Value, Relation: measure.Alone, Side: side, Sense: measure.AtLeast, Goal: goal, Unit: "%"}
	if f.bench.Scale.Smoke {
		return reportOnly(c)
	}
	return c
}

func (f *floodTrial) newCase(defences ...defence) measure.Case {
	c := measure.Case{RoundsDivisor: 3}
	for _, d := range defences {
		c.Sides = append(c.Sides, measure.Side{Name: d.name, Batch: func(ctx context.Context) (measure.Reading, error) { return f.batch(ctx, d) }})
	}
	return c
}

// batch starts a server, floods it, and measures it.
func (f *floodTrial) batch(ctx context.Context, d defence) (none measure.Reading, _ error) {
	r := &harness{bench: f.bench}
	stop, err := r.opener(f.target)(ctx)
	if err != nil {
		return none, err
	}
	defer stop()
	s, err := d.start(ctx, r)
	if err != nil {
		return none, err
	}
	defer s.process.Kill() // a graceful stop would wait for the flood's requests
	measured := func() (measure.Reading, error) { return f.responses(ctx, r, s, f.span) }
	if f.visitors > 0 {
		if measured, err = f.logIn(r, s); err != nil {
			return none, err
		}
	}
	t, began := f.target, time.Now()
	t.Addr = s.addr
	if err := r.gen.StartFlood(t); err != nil {
		return none, err
	}
	var visiting sync.WaitGroup
	var firstErr error
	if f.visitors > 0 {
		visiting.Go(func() { f.firstPages[d.name], firstErr = s.withCPU(measured) })
	}
	err = f.awaitSteadyState(ctx, r, s, d)
	visiting.Wait()
	if err := cmp.Or(err, firstErr); err != nil {
		return none, err
	}
	reading, err1 := s.withCPU(measured)
	counts, err2 := r.gen.FloodCounts()
	if d.pauses {
		f.nodeErrors = float64(counts.Failed)
	}
	return reading, cmp.Or(err2, err1, f.check(d, counts, time.Since(began)), f.checkPages(d, reading))
}

// awaitSteadyState lets a flood settle that has just begun.
func (f *floodTrial) awaitSteadyState(ctx context.Context, r *harness, s server, d defence) error {
	var failed error
	err := s.process.Await(ctx, "the flood's first responses", func() bool {
		var c drive.FloodCounts
		c, failed = r.gen.FloodCounts()
		refusalsPending := !d.holds && c.Refused <= 0 // a defence that holds excess requests refuses none
		return failed != nil || c.Served > 0 && !refusalsPending
	})
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	if d.pauses && !f.bench.Scale.Smoke {
		return f.awaitPause(ctx, r, s)
	}
	return rig.Sleep(ctx, f.settle)
}

// awaitPause waits until the flood's connections have used up their bursts of refusals, so that the
// node is measured in its steady state, as the other proxies are. The node is then neither
// saturated, nor limited only by the generator.
func (f *floodTrial) awaitPause(ctx context.Context, r *harness, s server) error {
	const busyMax, perConnectionMax = 0.8, 10 // cores, and responses per second
	began := time.Now()
	if err := rig.Sleep(ctx, f.target.Ramp); err != nil {
		return err
	}
	for {
		if f.onsetSeconds = time.Since(began).Seconds(); f.onsetSeconds >= onsetMax.Seconds() {
			return nil
		}
		second, err := s.withCPU(func() (measure.Reading, error) { return f.responses(ctx, r, s, time.Second) })
		if err != nil || measure.Busy.Of(second) < busyMax && measure.Rate.Of(second) < float64(perConnectionMax*f.target.Conns) {
			return err
		}
	}
}

// responses counts the flood's responses during span. The reading's Value is the percentage of
// the cap that was served.
func (f *floodTrial) responses(ctx context.Context, r *harness, s server, span time.Duration) (measure.Reading, error) {
	began := time.Now()
	before, err1 := r.gen.FloodCounts()
	err2 := rig.Sleep(ctx, span)
	var after drive.FloodCounts
	var err3 error
	err4 := s.process.Await(ctx, "a response", func() bool { // a smoke run's span can pass without one
		after, err3 = r.gen.FloodCounts()
		return err3 != nil || after != before
	})
	served, took := after.Served-before.Served, time.Since(began)
	return measure.Reading{
		Ops: served + after.Refused - before.Refused, Elapsed: took, Value: 100 * float64(served) / took.Seconds() / float64(f.perSecond),
	}, cmp.Or(err1, err2, err3, err4)
}

// logIn prepares the visitors, and returns the function that loads their pages. They have their own
// process, so that they do not wait behind the flood's goroutines.
func (f *floodTrial) logIn(r *harness, s server) (func() (measure.Reading, error), error) {
	visitors, err := r.generator()
	if err != nil {
		return nil, err
	}
	visit := func() (measure.Reading, error) { return visitors.Visit(f.span) }
	return visit, visitors.LogIn(drive.Site{
		Addr: s.addr, Host: domain, Certificate: f.target.Certificate, LoginPath: bare.LoginPath,
		Visitors: f.visitors, Resources: pageRequests - 1, Patience: patience,
	})
}

// checkPages fails a batch with broken pages at a proxy with its best settings, which would flatter Subak.
func (f *floodTrial) checkPages(d defence, pages measure.Reading) error {
	if f.visitors == 0 || !d.holds || f.bench.Scale.Smoke {
		return nil
	}
	if whole := min(pages.Value, f.firstPages[d.name].Value); whole < 90 {
		return fmt.Errorf("only %.0f %% of the pages were whole, so these settings are no fair baseline", whole)
	}
	return nil
}

// check fails a batch whose flood was not limited in the way that the case claims.
func (f *floodTrial) check(d defence, c drive.FloodCounts, took time.Duration) error {
	const burstSeconds = 2
	switch {
	case float64(c.Served) > float64(f.perSecond)*(took.Seconds()+burstSeconds):
		return fmt.Errorf("%d requests of the flood were served in %v, beyond the cap of %d/s", c.Served, took, f.perSecond)
	case c.Failed > c.Refused && (!d.pauses || f.visitors == 0): // otherwise the node's pages show the harm
		return fmt.Errorf("%d requests of the flood got server errors, and only %d were refused", c.Failed, c.Refused)
	case c.Reconnects > int64(f.target.Conns):
		return fmt.Errorf("the flood's %d connections were closed %d times, so it consisted of handshakes", f.target.Conns, c.Reconnects)
	case d.holds && c.Refused > 0 && took < tarpitTime:
		return fmt.Errorf("%d requests of the flood were refused instead of held", c.Refused)
	}
	return nil
}
