//go:build linux

package run

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// activeFault is a fault while it is injected.
type activeFault struct {
	*session
	*scenario.Fault
	nodes []int // the affected nodes
}

// act injects a fault at its time, ends it and records when both happened. Failures become
// events.
func (r *session) act(ctx context.Context, f *scenario.Fault) {
	if r.until(ctx, f.At) != nil {
		return
	}
	d := &activeFault{session: r, Fault: f, nodes: r.indices(f.Nodes)}
	band := evidence.Band{Kind: string(f.Kind), Label: f.Name, Nodes: d.nodes, From: r.record.now()}
	for _, g := range f.Groups {
		band.Groups = append(band.Groups, r.indices(g))
	}
	if band.Nodes == nil {
		band.Nodes = r.indices(append(append([]string{}, f.From...), f.To...))
	}
	r.opt.Say("%5.1f s  %s", band.From.Seconds(), d)
	if err := d.do(ctx, &band); err != nil && ctx.Err() == nil {
		r.record.event(f.Name, -1, failedKind, "%v", err)
		r.opt.Say("%5.1f s  %s: %v", r.record.now().Seconds(), f.Name, err)
	}
	if band.To == 0 {
		band.To = r.record.now()
	}
	r.record.band(band)
}

// String describes the fault for the log.
func (d *activeFault) String() string {
	what := string(d.Kind)
	if d.Name != what {
		what += " (" + d.Name + ")"
	}
	if names := strings.Join(d.Nodes, " "); names != "" && len(d.Nodes) <= 6 {
		what += " " + names
	}
	if d.For > 0 {
		what += fmt.Sprintf(", for %s", d.For)
	}
	return what
}

// until sleeps until the given time since the start of the load.
func (r *session) until(ctx context.Context, at time.Duration) error {
	return rig.Sleep(ctx, time.Until(r.record.start.Add(at)))
}

// lasting waits for the fault's planned end and reports whether the run continues after it.
func (d *activeFault) lasting(ctx context.Context) (more bool) {
	return d.until(ctx, min(d.At+d.For, d.length())) == nil && d.At+d.For < d.length()
}

// do injects the fault. The band ends when the fault is undone, which may be before all its
// effects are visible.
func (d *activeFault) do(ctx context.Context, band *evidence.Band) error {
	if t := tamperOf(d.Fault, d.indices); t != nil {
		undo := d.fabric.with(d.net.Set, t)
		d.lasting(ctx)
		undo()
		return nil
	}
	switch d.Kind {
	case scenario.Kill, scenario.Stop:
		return d.down(ctx, band)
	case scenario.Restart:
		return d.restart(ctx, band)
	case scenario.Pause:
		return d.during(ctx, pause)
	case scenario.Slow:
		return d.during(ctx, d.slow)
	case scenario.Join:
		return d.join(ctx, band)
	case scenario.Leave:
		return d.leave(ctx, band)
	case scenario.Forget:
		return d.forget(ctx)
	case scenario.Apply:
		return d.apply(ctx)
	case scenario.Rotate:
		return d.rotate(ctx, band)
	case scenario.PoisonKind:
		return d.poison(ctx)
	case scenario.Stream:
		return d.stream(ctx)
	case scenario.LoseBackend:
		d.loseBackends(ctx)
		return nil
	case scenario.Doctor:
		return d.doctor(ctx)
	}
	return fmt.Errorf("no way to do %q", d.Kind)
}
