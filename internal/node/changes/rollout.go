package changes

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/protocol"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// RolloutDeps holds the dependencies of a Rollout on the node.
type RolloutDeps struct {
	Log        *slog.Logger
	Changes    *Manager
	File       *Reloader
	Tick, Term time.Duration
	// Inviting reports whether other nodes may still be joining a lineage that this node has just founded for them.
	Inviting func(now int64) bool
	// Resumed reports whether the process has started with stored state.
	Resumed func() bool
}

// Rollout makes the changes that follow from starting a node. Every node completes the cluster's notes (see
// recorder.go), and deploys its limits: the operators' file as deploy.go describes, or those of a program. What a program adds is applied by the first
// replica that has it. What it changes or removes is applied once all of its replicas have the same code. So no
// replica needs to know which of two builds is newer, and a rollback is just another rollout. Removals may wait
// longer (see removals.go).
//
// Its methods must be called on the main loop. They do nothing on a nil Rollout.
type Rollout struct {
	deps RolloutDeps
	plan rolloutPlan
	// serving means that the replica has started, and its additions have been in force. From then on, it stays ready.
	serving  bool
	removals removalTimer
	deploy   fileDeploy
	warned   bool // of replicas that keep different limits

	core         *core.Core // to which the fields below belong
	started, due int64
	lastMissing  int64 // when the cluster last lacked an addition; 0 once the additions are in force
	err          error // why the last change was rejected
}

// rolloutPlan compares a node's own limits with the cluster's configuration.
type rolloutPlan struct {
	present, code *epoch.Document
	own           announcement
	next          *epoch.Document // present, with this node's notes and the code's additions
	expected      *epoch.Document // next, with the pins; nil unless missing
	missing       bool            // present lacks some of the additions
	early         bool            // next must be applied before the rollout ends
	finished      bool
	onlyRemovals  bool // the cluster has everything else that the code asks for
}

// NewRollout returns the Rollout of a node that has no core yet.
func NewRollout(deps RolloutDeps) *Rollout {
	r := &Rollout{deps: deps}
	deps.File.heldForReload = r.heldForReload
	return r
}

func (r *Rollout) planFor(t loop.Turn) *rolloutPlan {
	present, code, notes := t.Core.Unpinned(), r.deps.File.Accepted(t), &r.deps.Changes.recorder
	if r.plan.present == present && r.plan.code == code {
		return &r.plan
	}
	// An override that a rival epoch lacks returns with the merge, and must not seem new then.
	notes.observe(t.Core.Merged(), r.deps.File.Document())
	source := notes.source
	r.plan = rolloutPlan{
		present: present, code: code, own: announcement{source: source.Digest()}, finished: true,
	}
	if source.IsProgram() {
		p, inCode := &r.plan, code.Declarations()
		declared, known := present.Notes.Sources[source]
		p.next, p.missing = notes.recorded(present, code).WithAdditions(source, code)
		if p.missing {
			p.expected = withPinsIfTheyFit(p.next, t.Core.Wanted())
		}
		p.early = p.missing || known && !declared.Equal(p.next.Notes.Sources[source])
		p.own.code, p.finished = inCode.Digest(), known && declared.Equal(inCode)
	}
	return &r.plan
}

// Expected returns the configuration with the code's additions while the cluster lacks them, and otherwise nil.
func (r *Rollout) Expected(t loop.Turn) *epoch.Document {
	if r == nil || t.Provisional {
		return nil
	}
	return r.planFor(t).expected
}

// withPinsIfTheyFit returns next with the pins of present. Otherwise the cluster will refuse next, and present stays.
func withPinsIfTheyFit(next, present *epoch.Document) *epoch.Document {
	if pinned, err := next.WithPins(present.PinSet()); err == nil {
		return pinned
	}
	return present
}

// UnderWay reports whether the cluster has yet to record this node's code as deployed.
func (r *Rollout) UnderWay(t loop.Turn) bool {
	return r != nil && !t.Provisional && !r.planFor(t).finished
}

// Unready returns why the additions of a starting replica are not in force, or "".
func (r *Rollout) Unready(t loop.Turn) string {
	const reason = "the cluster does not have this program's new limits yet"
	switch {
	case r == nil, r.serving, r.Expected(t) == nil && r.lastMissing == 0:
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
	p := r.planFor(t)
	if r.core != t.Core {
		r.begin(t)
	}
	switch {
	case p.missing:
		r.lastMissing = t.Now
	case t.Core.Active() == t.Core.Epoch().ID, t.Now-r.lastMissing > int64(r.deps.Term): // an unreachable node keeps a change pending
		r.lastMissing = 0
	}
	if r.lastMissing == 0 && t.Now-r.started > int64(r.deps.Term) {
		r.serving = true
	}
	peers := r.observeReplicas(t, p)
	notes := &r.deps.Changes.recorder
	if t.Now < r.due {
		return
	}
	if !r.knowsCluster(t) {
		return
	}
	r.due = t.Now + int64(r.deps.Tick)
	switch {
	case p.early:
		r.report(r.submit(t, p.next))
	case notes.isDue(t):
		r.report(r.submit(t, notes.recorded(p.present, p.code)))
	case !p.finished && replicasAgree(t, p.own):
		r.report(r.finish(t, p, r.removals.mayRemove(t.Now, peers)))
	case r.deploysFile(t):
		r.deployFile(t)
	}
}

// observeReplicas follows the program's other replicas, and warns once if they keep different limits.
func (r *Rollout) observeReplicas(t loop.Turn, p *rolloutPlan) (peers replicas) {
	if !p.finished {
		peers = otherReplicas(t, p.own)
	}
	r.removals.observe(t.Now, p.own.code, p.finished, peers)
	switch {
	case !r.removals.isStuck(t.Now):
		r.warned = false
	case !r.warned && len(peers.differing) > 0:
		r.warned = true
		r.deps.Log.Warn("rollout: replicas of this program keep different limits, so their changes do not apply; if they are different services, give each its own Options.Program",
			"source", r.deps.Changes.recorder.source, "members", strings.Join(api.Abbreviate(peers.differing, 5), ", "))
	}
	return peers
}

// DifferingReplicas returns the reachable members that keep this node's rollout from ending.
func (r *Rollout) DifferingReplicas(t loop.Turn) []string {
	if !r.UnderWay(t) {
		return nil
	}
	return otherReplicas(t, r.plan.own).differing
}

// Announce makes each row of a new core say what this node runs.
func (r *Rollout) Announce(c *core.Core) {
	if r == nil {
		return
	}
	c.Attach(ledger.TagSource, func(now int64, dst []byte) []byte {
		own := r.plan.own
		// The row's epoch may come from a reload that has replaced the code. And a rollout must not end before this node
		// has recorded that its code is older than an override.
		if r.plan.present != c.Unpinned() || len(r.deps.Changes.recorder.waiting) > 0 {
			own.code = 0
		}
		if source := r.deps.Changes.recorder.source; !source.IsProgram() {
			dst = announcement{source.Digest(), r.deps.File.file.digest}.append(dst)
		} else if r.core == c {
			dst = own.append(dst)
		}
		if r.removals.isNew(now) {
			return append(dst, protocol.ReadsPins)
		}
		return append(dst, protocol.ReadsPins|notNew)
	})
}

func (r *Rollout) begin(t loop.Turn) {
	r.core, r.started = t.Core, t.Now
	r.deps.File.warnIfShared(t)
	source := r.deps.Changes.recorder.source
	if p := &r.plan; p.next != nil && !p.next.Notes.Sources[source].Equal(p.code.Declarations()) {
		r.deps.Log.Info("rollout: this program changes or removes limits; that applies once all of its replicas have the same limits", "source", source)
	}
}

// knowsCluster reports whether the node has had the chance to receive the changes made while it was stopped.
func (r *Rollout) knowsCluster(t loop.Turn) bool {
	silent := func(m ledger.Member) bool { return !t.Core.Ledger().Live(t.Now, m.ID) }
	return t.Now-r.started > int64(r.deps.Term) || !slices.ContainsFunc(t.Core.Epoch().Roster, silent)
}

// finish applies what the code changes and, if it may, what the code removes.
func (r *Rollout) finish(t loop.Turn, p *rolloutPlan, mayRemove bool) error {
	if p.onlyRemovals && !mayRemove {
		return nil
	}
	request, err := config.RequestOf(r.deps.Changes.recorder.source, p.code, p.next)
	if err != nil {
		return err
	}
	if mayRemove {
		return r.submit(t, p.next.WithChanges(request))
	}
	err = r.submit(t, p.next.WithChangesOfReplica(request))
	p.onlyRemovals = err == nil
	return err
}

func (r *Rollout) submit(t loop.Turn, doc *epoch.Document) error {
	ch := core.Change{Document: doc, Revert: true, Expect: new(t.Core.Epoch().ID)}
	source, code := r.deps.Changes.recorder.source, r.plan.code
	// Code counts as outdated at a later reload only if all of it has been deployed.
	if source.IsProgram() && doc.Notes.Sources[source].Equal(code.Declarations()) {
		ch.File = fileHash(source, code)
	}
	ch.Author = r.deps.Changes.authorOf("rollout of "+string(source), rollbackOf(source))
	c, err := r.deps.Changes.Apply(t, ch, 0)
	if err == nil && !doc.SameSettings(r.plan.present) {
		r.deps.Log.Info("rollout: the program's limits are applied", "epoch", c.Epoch, "source", source)
	}
	return err
}

// report stores the result of an attempt, and logs a new error unless it is usual during a start.
func (r *Rollout) report(err error) {
	usual := UnderWay(err) || errors.Is(err, change.ErrNotReady) || errors.Is(err, change.ErrNotMember) || errors.Is(err, change.ErrConflict)
	if err != nil && !usual && fmt.Sprint(r.err) != err.Error() {
		r.deps.Log.Error("rollout: this node's limits cannot be applied", "err", err)
	}
	r.err = err
}
