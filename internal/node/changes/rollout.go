package changes

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
)

// RolloutDeps holds the dependencies of a Rollout on the node.
type RolloutDeps struct {
	Log        *slog.Logger
	Changes    *Manager
	Code       func(loop.Turn) *epoch.Document // the program's configuration, from its start or its last accepted reload
	Tick, Term time.Duration
}

// Rollout applies the limits of a program that embeds the node. What the program's code adds is applied by the
// first replica that has it. What it changes or removes is applied once all members have the same code. So no
// replica needs to know which of two releases is newer, and a rollback is just another rollout.
//
// Its methods must be called on the main loop. They do nothing on a nil Rollout.
type Rollout struct {
	deps RolloutDeps
	plan rolloutPlan

	core         *core.Core // to which the fields below belong
	poll         *codePoll
	started, due int64
	lastMissing  int64 // when the cluster last lacked an addition; 0 once the additions are in force
	lastChange   int64 // when an epoch was last new or pending
	epochID      ledger.EpochID
	err          error // why the last change was rejected
}

// NewRollout returns the Rollout of a node that has no core yet.
func NewRollout(deps RolloutDeps) *Rollout { return &Rollout{deps: deps} }

func (r *Rollout) planFor(t loop.Turn) *rolloutPlan {
	present, code := t.Core.Wanted(), r.deps.Code(t)
	if r.plan.present != present || r.plan.code != code {
		r.plan.update(t.Core.Record(t.Core.Epoch().ID), present, code)
	}
	return &r.plan
}

// Expected returns the configuration with the code's additions while the cluster lacks them, and otherwise nil.
func (r *Rollout) Expected(t loop.Turn) *epoch.Document {
	if !r.UnderWay(t) || !r.plan.missing {
		return nil
	}
	return r.plan.next
}

// UnderWay reports whether the cluster has yet to record this node's code as deployed.
func (r *Rollout) UnderWay(t loop.Turn) bool {
	return r != nil && !t.Provisional && !r.planFor(t).finished
}

// Unready returns why the additions of a starting replica are not in force, or "".
func (r *Rollout) Unready(t loop.Turn) string {
	const reason = "the cluster does not have this program's new limits yet"
	switch {
	case r == nil, r.plan.serving, r.Expected(t) == nil && r.lastMissing == 0:
		return ""
	case r.err != nil:
		return fmt.Sprintf("%s: %v", reason, r.err)
	}
	return reason
}

// Turn makes the change that is due, if any.
func (r *Rollout) Turn(t loop.Turn) {
	if r == nil || t.Provisional {
		return
	}
	if r.core != t.Core {
		r.begin(t)
	}
	p := r.planFor(t)
	r.poll.own = p.sum
	switch {
	case p.missing:
		r.lastMissing = t.Now
	case t.Core.Active() == t.Core.Epoch().ID, t.Now-r.lastMissing > int64(r.deps.Term): // an unreachable node keeps a change pending
		r.lastMissing = 0
	}
	if r.lastMissing == 0 && t.Now-r.started > int64(r.deps.Term) {
		p.serving = true
	}
	if id := t.Core.Epoch().ID; id != r.epochID || id != t.Core.Active() {
		r.epochID, r.lastChange = id, t.Now
	}
	if p.guessed && t.Now-r.lastChange <= int64(r.deps.Term) {
		return // a replica that has seen the record restores it meanwhile
	}
	if p.finished || t.Now < r.due || !r.knowsCluster(t) {
		return
	}
	r.due = t.Now + int64(r.deps.Tick)
	switch {
	case r.poll.unanimous(t):
		r.report(r.finish(t, p))
	case p.early:
		r.report(r.submit(t, p.next))
	}
}

func (r *Rollout) begin(t loop.Turn) {
	r.core, r.started = t.Core, t.Now
	r.poll = newCodePoll(t.Core)
	if p := r.planFor(t); !maps.Equal(p.next.Notes.Deployed, p.inCode) {
		r.deps.Log.Info("rollout: this program changes or removes limits; that applies once all members run with the same limits")
	}
}

// knowsCluster reports whether the node has had the chance to receive the changes made while it was stopped.
func (r *Rollout) knowsCluster(t loop.Turn) bool {
	silent := func(m ledger.Member) bool { return !t.Core.Ledger().Live(t.Now, m.ID) }
	return t.Now-r.started > int64(r.deps.Term) || !slices.ContainsFunc(t.Core.Epoch().Roster, silent)
}

func (r *Rollout) finish(t loop.Turn, p *rolloutPlan) error {
	asked, err := config.KeepOverrides(p.code, p.present)
	if err != nil {
		return err
	}
	return r.submit(t, p.next.AfterRollout(asked, p.inCode))
}

func (r *Rollout) submit(t loop.Turn, doc *epoch.Document) error {
	ch := core.Change{Document: doc, Deployed: doc.Notes.Deployed, Revert: true, Expect: new(t.Core.Epoch().ID)}
	c, err := r.deps.Changes.Apply(t, ch, 0)
	if err == nil {
		r.deps.Log.Info("rollout: the program's limits are applied", "epoch", c.Epoch)
	}
	return err
}

// report stores the result of an attempt, and logs a new error unless it is usual during a start.
func (r *Rollout) report(err error) {
	usual := UnderWay(err) || errors.Is(err, change.ErrNotReady) || errors.Is(err, change.ErrNotMember) || errors.Is(err, change.ErrConflict)
	if err != nil && !usual && fmt.Sprint(r.err) != err.Error() {
		r.deps.Log.Error("rollout: the program's limits cannot be applied", "err", err)
	}
	r.err = err
}
