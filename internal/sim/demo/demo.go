package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// OriginCommand is the hidden command of [Options.Exe] that calls [ServeOrigin].
const OriginCommand = "demo-origin"

// ServeOrigin runs the origin's process until standard input closes.
func ServeOrigin(ctx context.Context) error {
	return origin.Serve(ctx, "127.0.0.1", os.Stdout, os.Stdin)
}

// Options configures the demo. Zero values select the defaults.
type Options struct {
	// Exe is the subak binary from which the nodes are started. It must implement [OriginCommand].
	// Required.
	Exe string
	// Out receives the result table and the verdict, or the JSON result. Unless JSON is set, it
	// also receives the progress, as a live display if it is a terminal. Required.
	Out io.Writer
	// Err receives the progress when JSON is set (default: discarded).
	Err io.Writer
	// Limit is the budget in requests/s. The demo offers twice the limit, and the run is void
	// (inconclusive) if the machine cannot keep up. By default the limit is scaled to the machine,
	// and a void run is repeated.
	Limit int64
	// Scale multiplies the length of each phase (0.25 to 60, default 1).
	Scale float64
	// Seed determines all arrivals (default: the current time). The demo reports it.
	Seed uint64
	// Keep leaves the gateways of [RunTokens] running from the time the verdict is printed until the
	// context ends.
	Keep bool
	// JSON prints the result as JSON in place of the table.
	JSON bool
	// NoTTY prints plain progress lines even on a terminal.
	NoTTY bool
}

func (o *Options) validate() error {
	o.Scale, o.Seed = cmp.Or(o.Scale, 1), cmp.Or(o.Seed, uint64(time.Now().UnixNano()))
	var errs []error
	if o.Exe == "" || o.Out == nil {
		errs = append(errs, errors.New("demo: Exe and Out are required"))
	}
	if !(o.Scale >= 0.25 && o.Scale <= 60) {
		errs = append(errs, fmt.Errorf("demo: scale %g is outside 0.25..60", o.Scale))
	}
	if o.Limit != 0 && (o.Limit < 100 || o.Limit > 100_000) {
		errs = append(errs, fmt.Errorf("demo: limit %d/s is outside 100..100000", o.Limit))
	}
	return errors.Join(errs...)
}

func (o *Options) progress() io.Writer {
	if o.JSON {
		return cmp.Or(o.Err, io.Discard)
	}
	return o.Out
}

func (o *Options) print(result any, table, verdict string) error {
	if o.JSON {
		return report.JSON(o.Out, result)
	}
	_, err := fmt.Fprintf(o.Out, "%s\n%s\n", table, verdict)
	return err
}

// Keep starts the cluster, and keeps it under load until ctx ends, which is then no error. It fails if a
// process does not start or crashes.
func Keep(ctx context.Context, opt Options) error {
	if err := opt.validate(); err != nil {
		return err
	}
	ui := report.NewScreen(opt.progress(), opt.NoTTY)
	defer ui.End()
	c, err := runSized(ctx, opt, ui, script, func(*cluster) ([]string, error) { return nil, nil })
	if err != nil {
		return err
	}
	defer c.close()
	return c.keep(ctx)
}

// keep repeats the script until ctx ends.
func (c *cluster) keep(ctx context.Context) error {
	c.ui.Say("\nThe cluster stays up under load until Ctrl-C. Dashboards:")
	for _, n := range c.nodes.Nodes {
		c.ui.Say("  %s  http://%s/", n.Name, n.AdminAddress)
	}
	c.ui.Say("Files: %s", c.rig.Dir)
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { cancel(rig.Every(ctx, time.Second, c.crashed)) })
	err := c.loadForEver(ctx)
	cancel(err)
	wg.Wait()
	if cause := context.Cause(ctx); err == nil && !errors.Is(cause, context.Canceled) && !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return err
}

func (c *cluster) loadForEver(ctx context.Context) error {
	p := c.plan
	for seed := c.opt.Seed + 1; ctx.Err() == nil; seed++ {
		g, err := load.New(load.Config{Seed: seed, Phases: p.loadPhases(), Streams: p.streams(c.proxies(), seed)})
		if err != nil {
			return err
		}
		_ = g.Run(ctx) // fails only if the context ends
	}
	return nil
}
