//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/internal/cpulimit"
	"github.com/subak-io/subak/testbed/scenario"
)

// startEvery is how often a starting node is polled.
const startEvery = 20 * time.Millisecond

// each calls f for all nodes concurrently and joins the errors.
func each(nodes []int, f func(k, i int) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for k, i := range nodes {
		wg.Go(func() { errs[k] = f(k, i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// end stops a node's process. It pauses the node's clients first, so that their requests do not
// count as failed.
func (d *activeFault) end(i int, sig scenario.Signal) {
	d.away(i, true)
	if sig == scenario.SIGKILL {
		d.record.event(d.Name, i, "kill", "")
		d.cluster.Kill(i)
		return
	}
	d.record.event(d.Name, i, "stop", "")
	at := d.record.now()
	killed := d.cluster.Stop(i)
	how := "by itself"
	if killed {
		how = "killed after its grace"
	}
	d.record.event(d.Name, i, "exit", "after %s, %s", (d.record.now() - at).Round(time.Millisecond), how)
}

// begin starts a node and returns once it is ready. The node's clients resume as soon as its
// listener accepts connections.
func (d *activeFault) begin(ctx context.Context, i int) error {
	if err := d.cluster.Start(i); err != nil {
		return err
	}
	d.record.event(d.Name, i, "start", "")
	return d.awaitUp(ctx, i)
}

// awaitUp waits until a node's listener accepts connections, resumes the node's clients, and waits
// until the node is ready.
func (d *activeFault) awaitUp(ctx context.Context, i int) error {
	err := rig.Await(ctx, startEvery, func() bool {
		conn, err := d.host(i).DialContext(ctx, "tcp", d.at(i, proxyPort))
		return err == nil && conn.Close() == nil
	})
	if err != nil {
		return err
	}
	d.away(i, false)
	d.record.event(d.Name, i, "open", "")
	if err := rig.Await(ctx, startEvery, d.cluster.Nodes[i].Ready); err != nil {
		return err
	}
	d.record.event(d.Name, i, "ready", "")
	return nil
}

// down kills or stops the nodes and restarts them when the fault ends.
func (d *activeFault) down(ctx context.Context, band *evidence.Band) error {
	sig := scenario.SIGKILL
	if d.Kind == scenario.Stop {
		sig = scenario.SIGTERM
	}
	ended := make(chan error, 1)
	go func() { ended <- each(d.nodes, func(_, i int) error { d.end(i, sig); return nil }) }()
	more := d.waitForEnd(ctx)
	err := <-ended
	band.To = d.record.now()
	if !more {
		return err
	}
	return each(d.nodes, func(_, i int) error { return d.begin(ctx, i) })
}

// restart restarts the nodes at intervals of Every, or all at once if Every is 0.
func (d *activeFault) restart(ctx context.Context, band *evidence.Band) error {
	var mu sync.Mutex // guards band
	return each(d.nodes, func(k, i int) error {
		if err := rig.Sleep(ctx, time.Duration(k)*d.Every); err != nil {
			return err
		}
		d.end(i, d.Signal)
		if err := rig.Sleep(ctx, d.Rest); err != nil {
			return err
		}
		mu.Lock()
		band.To = max(band.To, d.record.now())
		mu.Unlock()
		return d.begin(ctx, i)
	})
}

// during applies a fault to the process of each node, and undoes it when the fault ends.
func (d *activeFault) during(ctx context.Context, do func(i int, p *rig.Process) (undo func() error, err error)) error {
	return each(d.nodes, func(_, i int) error {
		if !d.cluster.Nodes[i].Alive() {
			return fmt.Errorf("%s does not run", d.name(i))
		}
		undo, err := do(i, d.cluster.Nodes[i].Process())
		if err != nil {
			return err
		}
		d.waitForEnd(ctx)
		return undo()
	})
}

func pause(_ int, p *rig.Process) (undo func() error, err error) { return p.Resume, p.Pause() }

func (d *activeFault) slow(i int, p *rig.Process) (undo func() error, err error) {
	percent := int(ppm(d.CPU) / 10_000)
	how, lift, err := cpulimit.Apply(p, percent)
	d.record.event(d.Name, i, "slow", "%d %% of a core, %v", percent, how)
	return lift, err
}

// pickAdminNode returns the node that receives admin requests: Via, or else the first running
// member that the fault does not target, or else -1.
func (d *activeFault) pickAdminNode() int {
	if d.Via != "" {
		return d.top.Index(d.Via)
	}
	for _, i := range d.without() {
		if d.cluster.Nodes[i].Alive() {
			return i
		}
	}
	return -1
}

// change applies a configuration edit and waits until it is in force at every node. For a new
// limit, it records when the edit was applied and when it took effect.
func (d *activeFault) change(ctx context.Context, e rig.Edit) error {
	// Nodes refuse a change while another is in progress, and on a slow machine an earlier change
	// may not have finished.
	d.changing.Lock()
	defer d.changing.Unlock()
	from := d.record.now()
	d.record.event(d.Name, d.adminNode, "apply", "")
	made, err := d.cluster.Apply(ctx, d.adminNode, e)
	if err != nil {
		return err
	}
	in := time.Duration(1<<62 - 1) // never
	_, err = d.cluster.AwaitChange(ctx, d.adminNode, made.Epoch)
	if err == nil {
		in = d.record.now()
		d.record.event(d.Name, d.adminNode, "in-force", "epoch %s after %s", made.Epoch, (in - from).Round(time.Millisecond))
	}
	if e.Limit > 0 {
		note(d.record, &d.record.limits, evidence.Limit{At: from, In: in, Limit: e.Limit})
	}
	return err
}

// join starts absent nodes and adds them all to the membership roster in one change.
func (d *activeFault) join(ctx context.Context, band *evidence.Band) error {
	err := each(d.nodes, func(_, i int) error {
		if err := d.cluster.Start(i); err != nil {
			return err
		}
		d.record.event(d.Name, i, "start", "")
		return d.cluster.AwaitSeenAlive(ctx, i, d.adminNode)
	})
	if err != nil {
		return err
	}
	up := make(chan error, 1)
	go func() { up <- each(d.nodes, func(_, i int) error { return d.awaitUp(ctx, i) }) }()
	err = d.change(ctx, rig.Edit{Roster: append(d.cluster.Roster(), d.nodes...)})
	band.To = d.record.now()
	return errors.Join(err, <-up)
}

// leave removes nodes from the membership roster and then stops them.
func (d *activeFault) leave(ctx context.Context, band *evidence.Band) error {
	if err := d.change(ctx, rig.Edit{Roster: d.without()}); err != nil {
		return err
	}
	err := each(d.nodes, func(_, i int) error { d.end(i, scenario.SIGTERM); return nil })
	band.To = d.record.now()
	return err
}

// without returns the membership roster without the fault's nodes.
func (d *activeFault) without() []int {
	return slices.DeleteFunc(d.cluster.Roster(), func(i int) bool { return slices.Contains(d.nodes, i) })
}

// rotate replaces the gossip key with rolling restarts.
func (d *activeFault) rotate(ctx context.Context, band *evidence.Band) error {
	if len(d.nodes) == 0 {
		d.nodes = d.cluster.Roster()
	}
	band.Nodes = d.nodes
	old, fresh := d.cluster.Keys(), rig.NewKey()
	steps := [][]string{append(append([]string{}, old...), fresh), append([]string{fresh}, old...), {fresh}}
	for k, keys := range steps {
		if k > 0 {
			if err := rig.Sleep(ctx, d.Every); err != nil {
				return err
			}
		}
		d.cluster.SetKeys(keys)
		for _, i := range d.nodes {
			d.end(i, scenario.SIGTERM)
			if err := d.begin(ctx, i); err != nil {
				return fmt.Errorf("step %d of 3: %w", k+1, err)
			}
		}
		band.To = d.record.now()
	}
	return nil
}
