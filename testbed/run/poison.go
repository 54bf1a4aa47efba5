//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/badinput"
	"github.com/subak-io/subak/testbed/scenario"
)

// poison sends each kind of invalid input and records whether it was refused.
func (d *activeFault) poison(ctx context.Context) error {
	var errs []error
	for _, p := range d.Poison {
		var err error
		switch p {
		case scenario.BrokenFile:
			err = d.sendFile(ctx, p, "broken.yaml", broken)
		case scenario.OldFile: // the initial configuration, without Revert
			_, err = d.cluster.Apply(ctx, d.adminNode, rig.Edit{Limit: int64(d.spec.Limit()), Reserve: reserves(d.spec.Budget.Classes)})
			err = d.verdict(d.adminNode, p, err)
		case scenario.Conflict:
			err = d.conflict(ctx)
		case scenario.Garbage:
			err = d.garbage(ctx)
		case scenario.ForeignFile:
			err = d.sendFile(ctx, p, "foreign.yaml", foreign)
		default:
			err = fmt.Errorf("no way to send %q", p)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p, err))
		}
	}
	return errors.Join(errs...)
}

// verdict records whether node i refused or accepted an invalid input. It returns any error that is
// not a refusal.
func (d *activeFault) verdict(i int, what scenario.Poison, err error) error {
	if refused, ok := errors.AsType[*api.Refused](err); ok {
		d.record.event(d.Name, i, "refused", "%s: %s", what, refused.Message)
		return nil
	}
	if err == nil {
		d.record.event(d.Name, i, "accepted", "%s", what)
	}
	return err
}

// garbageRounds is the number of rounds of invalid input. Each takes about 50 ms.
const garbageRounds = 30

// garbage sends invalid input from the origin's host, which is not a peer. The input counts as
// refused if no request was accepted and every node still responds.
func (d *activeFault) garbage(ctx context.Context) error {
	sent, err := badinput.Send(ctx, d.cluster, d.host(d.session.nodes), d.cluster.Roster(), garbageRounds, d.seed)
	if err != nil {
		return err
	}
	err = each(d.cluster.Roster(), func(_, i int) error {
		_, err := d.cluster.Client(i).Status(ctx)
		return err
	})
	switch {
	case err != nil:
		return err
	case sent.Accepted() > 0:
		d.record.event(d.Name, -1, "accepted", "%s: %d of %d requests to admin interfaces", scenario.Garbage, sent.Accepted(), sent.Requests)
	default:
		d.record.event(d.Name, -1, "refused", "%s: %d datagrams, %d streams, %d packets with the key, %d requests",
			scenario.Garbage, sent.Datagrams, sent.Streams, sent.Packets, sent.Requests)
	}
	return nil
}

// foreign is a valid file for a cluster with different nodes and a different budget.
const foreign = "cluster: {name: elsewhere}\nnodes:\n  - {name: oslo, weight: 10}\n  - {name: lima, weight: 20}\n" +
	"budgets:\n  - name: other\n    limit: 500/s\n    classes:\n      - {name: a, reserve: 50%}\n      - {name: b, reserve: 50%}\n"

// broken is a file with an error in every part.
const broken = "budgets:\n  - name: origin\n    limit: -5/s\n    classes:\n      - {name: only, reserve: 300%}\n  - name: origin\n    limit: oops\n"

func (d *activeFault) sendFile(ctx context.Context, what scenario.Poison, name, text string) error {
	_, err := d.cluster.Client(d.adminNode).Change(ctx, api.ChangeRequest{Name: name, File: text})
	return d.verdict(d.adminNode, what, err)
}

// conflict concurrently applies two different edits at two nodes. Neither changes the limit. Either
// one edit wins, or both are refused.
func (d *activeFault) conflict(ctx context.Context) error {
	roster := d.cluster.Roster()
	if len(roster) < 2 || len(d.spec.Budget.Classes) < 2 {
		return errors.New("two nodes and two classes are needed")
	}
	asked := []int{roster[0], roster[len(roster)-1]}
	made := make([]api.Change, 2)
	err := each(asked, func(k, i int) error {
		var err error
		made[k], err = d.cluster.Apply(ctx, i, rig.Edit{Reserve: d.tilted(int64(k + 1))})
		if _, refused := errors.AsType[*api.Refused](err); refused {
			return d.verdict(i, scenario.Conflict, err)
		}
		return err
	})
	if err != nil {
		return err
	}
	return each(asked, func(k, i int) error {
		if made[k].Epoch == "" {
			return nil // refused at once
		}
		now, err := d.cluster.AwaitChange(ctx, i, made[k].Epoch)
		switch now.State {
		case api.ChangeInForce:
			d.record.event(d.Name, i, "in-force", "%s: epoch %s won", scenario.Conflict, made[k].Epoch)
			return nil
		case api.ChangeSuperseded, api.ChangeAbandoned:
			d.record.event(d.Name, i, "refused", "%s: epoch %s lost: %s", scenario.Conflict, made[k].Epoch, now.Reason)
			return nil
		}
		return err
	})
}

// tilted returns the class reserves with the given number of percentage points moved from the first
// class to the last.
func (d *activeFault) tilted(percent int64) []int64 {
	reserve := reserves(d.spec.Budget.Classes)
	move := min(percent*10_000, reserve[0])
	reserve[0] -= move
	reserve[len(reserve)-1] += move
	return reserve
}
