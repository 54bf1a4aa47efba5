//go:build linux

package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// activeFault is a fault while it is injected.
type activeFault struct {
	*session
	*scenario.Fault
	nodes     []int // the affected nodes
	adminNode int   // the node that receives admin requests
}

// injectFault injects a fault at its scheduled time, ends it, and records when both happened.
// Errors are recorded as events.
func (r *session) injectFault(ctx context.Context, f *scenario.Fault) {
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

// waitForEnd waits for the fault's planned end, and reports whether the run continues after it.
func (d *activeFault) waitForEnd(ctx context.Context) (more bool) {
	return d.until(ctx, min(d.At+d.For, d.length())) == nil && d.At+d.For < d.length()
}

// do injects the fault and later undoes it. The recorded period (band) ends at the time of the
// undo, although the cluster may recover only later.
func (d *activeFault) do(ctx context.Context, band *evidence.Band) error {
	if c := cutOf(d.Fault, d.indices); c != nil {
		undo := d.fabric.with(d.net.Set, c)
		d.waitForEnd(ctx)
		undo()
		return nil
	}
	operates := []scenario.FaultKind{scenario.Join, scenario.Leave, scenario.Forget, scenario.Apply, scenario.PoisonKind}
	if d.adminNode = d.pickAdminNode(); d.adminNode < 0 && slices.Contains(operates, d.Kind) {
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
		return d.change(ctx, rig.Edit{Forget: d.nodes})
	case scenario.Apply:
		// A scenario may restore an earlier configuration, which nodes refuse without Revert.
		return d.change(ctx, rig.Edit{Limit: int64(d.Edit.Limit.Rate) / 1_000_000, Reserve: reserves(d.Edit.Classes), Revert: true})
	case scenario.Rotate:
		return d.rotate(ctx, band)
	case scenario.PoisonKind:
		return d.poison(ctx)
	case scenario.Stream:
		return d.stream(ctx)
	case scenario.LoseBackend:
		d.impair(ctx, (*origin.Queue).SetDead)
		return nil
	case scenario.LoseWorkers:
		d.impair(ctx, (*origin.Queue).SetWeak)
		return nil
	case scenario.Doctor:
		return d.doctor(ctx)
	}
	return fmt.Errorf("no way to do %q", d.Kind)
}

const (
	doctorWait = 20 * time.Second       // the timeout for one run of subak doctor
	doctorGap  = 200 * time.Millisecond // between the starts at two nodes
)

// doctor runs subak doctor on each node's host. The hosts share one machine, so the commands start
// in turn and without the testbed's raised priority. Otherwise they delay the load, which the nodes
// see as a drop in demand.
func (d *activeFault) doctor(ctx context.Context) error {
	return each(d.nodes, func(k, i int) error {
		if err := rig.Sleep(ctx, time.Duration(k)*doctorGap); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, doctorWait)
		defer cancel()
		var said bytes.Buffer
		cmd := exec.CommandContext(ctx, "nice", "-n", strconv.Itoa(-rig.Priority), d.opt.Binaries.Subak, "doctor", "--config", d.cluster.Nodes[i].File)
		cmd.Stdout, cmd.Stderr = &said, &said
		if err := d.host(i).Start(cmd); err != nil {
			return err
		}
		verdict := "ok"
		if err := cmd.Wait(); err != nil {
			verdict = err.Error() + ": " + strings.Join(strings.Fields(said.String()), " ")
		}
		d.record.event(d.Name, i, "doctor", "%s", verdict)
		return nil
	})
}

// stream opens an endless response at each node, which delays the node's drain.
func (d *activeFault) stream(ctx context.Context) error {
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- each(d.nodes, func(_, i int) error {
			at := d.record.now()
			status, n, err := load.Endless(inner, d.host(i).DialContext, "http://"+d.at(i, proxyPort)+"/"+d.Class+origin.EndlessSuffix)
			if inner.Err() != nil {
				return nil // the response was canceled on purpose, because the fault ended
			}
			d.record.event(d.Name, i, "exit", "broke after %s, status %d, %d bytes: %v", (d.record.now() - at).Round(time.Millisecond), status, n, err)
			if status != 200 {
				return fmt.Errorf("the stream at %s was refused: status %d, %w", d.name(i), status, errors.Join(err))
			}
			return nil
		})
	}()
	d.waitForEnd(ctx)
	cancel()
	return <-ended
}
