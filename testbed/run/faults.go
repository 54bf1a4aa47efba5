//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/cluster"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// activeFault is a fault while it is injected.
type activeFault struct {
	*session
	*scenario.Fault
	nodes []int // the affected nodes
	ask   int   // the node that gets an operator's requests
}

// act injects a fault at its time, ends it and records when both happened. Failures become
// events.
func (r *session) act(ctx context.Context, f *scenario.Fault) {
	if r.until(ctx, f.At) != nil {
		return
	}
	d := &activeFault{session: r, Fault: f, nodes: r.indices(f.Nodes)}
	band := evidence.Band{Kind: string(f.Kind), Label: f.Name, Nodes: r.indices(slices.Concat(f.Nodes, f.From, f.To)), From: r.record.now()}
	for _, g := range f.Groups {
		band.Groups = append(band.Groups, r.indices(g))
	}
	r.opt.Say("%5.1f s  %s", band.From.Seconds(), d)
	if err := d.do(ctx, &band); err != nil && ctx.Err() == nil {
		r.record.event(f.Name, -1, failedKind, "%v", err)
		r.opt.Say("%5.1f s  %s: %v", r.record.now().Seconds(), f.Name, err)
	}
	if band.To == 0 {
		band.To = r.record.now()
	}
	note(r.record, &r.record.bands, band)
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
	operates := []scenario.FaultKind{scenario.Join, scenario.Leave, scenario.Forget, scenario.Apply, scenario.PoisonKind}
	if d.ask = d.asked(); d.ask < 0 && slices.Contains(operates, d.Kind) {
		return errors.New("no node is up that could be asked")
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
		return d.change(ctx, cluster.Edit{Forget: d.nodes})
	case scenario.Apply:
		// A scenario may restore an earlier configuration, which nodes refuse without Revert.
		return d.change(ctx, cluster.Edit{Limit: int64(d.Edit.Limit.Rate) / 1_000_000, Reserve: reserves(d.Edit.Classes), Revert: true})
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
