// Package changes is the operator's way to change nodes and budgets: it reads a request, hands
// it to the core, watches a canary's trial, and says how far a change has come. Package
// internal/core/change decides what may change.
//
// Methods that take a [loop.Turn] run on the loop, and own the desk's state. The others wait
// for the loop, and are safe for concurrent use.
package changes

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Deps is what a desk needs of its node.
type Deps struct {
	Config *config.Config // as at the start
	Log    *slog.Logger
	Calls  loop.Calls
	// MissingTargets warns of this node's rules that a document would leave without a target.
	MissingTargets func(*epoch.Document) []string
	// HasRateLimit reports whether one of this node's doors now brings limits of its own.
	HasRateLimit func() bool
	// Peers is called on the loop, once the node runs.
	Peers func() []gossip.Member
}

// Manager takes changes, and says how far they have come.
type Manager struct {
	deps      Deps
	trial     trial
	logged    loggedEpoch
	firstSeen map[ledger.EpochID]int64 // when epochs were first seen
}

// New returns a desk with no change under way.
func New(deps Deps) *Manager { return &Manager{deps: deps, firstSeen: map[ledger.EpochID]int64{}} }

// UnderWay reports whether a change was refused because of another one. With an automatic
// roster that is common, and only for the moment.
func UnderWay(err error) bool {
	_, is := errors.AsType[*change.UnderWayError](err)
	return is
}

// Change implements web.Backend: it makes the epoch of a file, or its plan.
func (d *Manager) Change(r api.ChangeRequest) (api.Change, error) {
	span, err := trialDuration(&r)
	if err != nil {
		return api.Change{}, err
	}
	ch := core.Change{Canary: r.Canary, Revert: r.Revert, DryRun: r.DryRun, Replace: r.Replace, Forget: map[string]uint64{}}
	for _, name := range r.Forget {
		ch.Forget[name] = 0
	}
	if r.Expect != "" {
		id, err := parseEpoch(r.Expect)
		if err != nil {
			return api.Change{}, err
		}
		ch.Expect = &id
	}
	start := time.Now()
	for range changeTries {
		out, err := d.change(&r, ch, span)
		for UnderWay(err) && d.deps.Calls.Is(loop.Turn.Automatic) && time.Since(start) < rosterChangeTimeout {
			time.Sleep(loop.PollEvery)
			out, err = d.change(&r, ch, span)
		}
		if !errors.Is(err, errEpochChanged) {
			return out, err
		}
	}
	return api.Change{}, changeError(fmt.Errorf("%w: other changes kept arriving while this file was read", change.ErrConflict))
}

// changeTries limits how often a file is parsed again because the configuration that
// supplies its defaults has changed.
const changeTries = 5

// rosterChangeTimeout is how long an operator's change waits for a change of the roster.
const rosterChangeTimeout = 3 * time.Second

// errEpochChanged means that another epoch was adopted while a file was parsed.
var errEpochChanged = errors.New("what is in force has changed meanwhile")

// change reads the file of a request against the document in force, and hands it
// to the core if that is still in force then.
func (d *Manager) change(r *api.ChangeRequest, ch core.Change, span time.Duration) (api.Change, error) {
	present, err := loop.Query(d.deps.Calls, func(t loop.Turn) (*epoch.Document, error) {
		if t.Provisional {
			return nil, change.ErrNotReady
		}
		return t.Core.Document(), nil
	})
	if err != nil {
		return api.Change{}, changeError(err)
	}
	var warnings []string
	if r.File != "" {
		cfg, err := config.Values(r.Values).ParseChange(r.Name, []byte(r.File), config.RosterOf(present))
		if err != nil {
			return api.Change{}, fmt.Errorf("%w:\n%w", web.ErrInvalid, err)
		}
		ch.Document, warnings = cfg.Over(present), cfg.Warnings()
		if limitsNothing(ch.Document) && !limitsNothing(present) && !cfg.HasRateLimit() && !d.deps.HasRateLimit() {
			return api.Change{}, fmt.Errorf("%w: the change leaves no limit at all; fix: keep a budget or a key limit", web.ErrInvalid)
		}
	}
	out, err := loop.Query(d.deps.Calls, func(t loop.Turn) (api.Change, error) {
		if t.Core.Document() != present {
			return api.Change{}, errEpochChanged
		}
		return d.Apply(t, ch, span)
	})
	switch {
	case errors.Is(err, errEpochChanged):
		return out, err
	case err != nil:
		return api.Change{}, changeError(err)
	}
	out.Warnings = append(d.deps.MissingTargets(ch.Document), warnings...)
	return out, nil
}

// Apply makes a change. span is how long its canary, if any, must stay healthy.
func (d *Manager) Apply(t loop.Turn, ch core.Change, span time.Duration) (api.Change, error) {
	if t.Provisional { // the core stands for the file alone
		return api.Change{}, change.ErrNotReady
	}
	if err := errors.Join(d.checkAuto(ch.Document), d.checkVersions(ch.Document, t.Core.Document())); err != nil {
		return api.Change{}, err
	}
	plan, err := t.Core.Apply(t.Now, loop.WallMillis(), ch)
	if errors.Is(err, change.ErrNothingToChange) {
		return api.Change{
			Epoch: plan.Parent.String(), State: api.ChangeNone, Reason: "the file says what is in force",
			Plan: []string{}, Nodes: []api.ChangeNode{},
		}, nil
	}
	if errors.Is(err, change.ErrNotReady) && t.Fenced() {
		err = errFenced
	}
	if err != nil {
		return api.Change{}, err
	}
	out := api.Change{Epoch: plan.Parent.String(), State: api.ChangePlanned, Nodes: []api.ChangeNode{}}
	if !ch.DryRun {
		if ch.Canary != "" {
			d.trial = trial{epoch: plan.Epoch, canary: ch.Canary, span: span, unhealthy: t.Now}
		}
		out = d.describe(t, plan.Epoch)
	}
	out.Parent, out.Plan = plan.Parent.String(), describePlan(&plan)
	return out, nil
}

// checkAuto refuses what a partial file can get past its own checks.
func (d *Manager) checkAuto(doc *epoch.Document) error {
	if doc == nil || doc.Auto == nil {
		return nil
	}
	if minimum := config.RemoveAfterMin(d.deps.Config.Gossip.Term); doc.Auto.RemoveAfter != 0 && doc.Auto.RemoveAfter < minimum {
		return fmt.Errorf("membership.remove_after: %v is less than 3 terms; fix: write at least %v", doc.Auto.RemoveAfter, minimum)
	}
	if w := d.deps.Config.Membership.WithoutMajority; doc.Auto.RemoveAfter == 0 && w.Recovers() {
		return fmt.Errorf("membership.remove_after: with 0s, without_majority: %s could never act; fix: write 10s", w)
	}
	if d.deps.Config.Cluster.Single {
		return errors.New("nodes: auto does not go with cluster.single; fix: restart this node without it, on the same data directory")
	}
	doc = doc.Clone()
	if doc.Canonical(); slices.ContainsFunc(doc.Budgets, func(b epoch.Budget) bool { return b.Spec.Floors != nil || b.Spec.Caps != nil }) {
		return errors.New("cells name nodes, which come and go with nodes: auto; fix: remove the cells")
	}
	return nil
}

// errFenced is a case of [change.ErrNotReady], with the true cause.
var errFenced = fmt.Errorf("most members do not hear this node and may have removed it, so %w", change.ErrNotReady)

// changeError adds the fix to a refusal.
func changeError(err error) error {
	fix := ""
	switch {
	case errors.Is(err, loop.ErrBusy):
		return err
	case errors.Is(err, change.ErrOlder):
		fix = "use the newest file; to go back on purpose: subak apply -f FILE --revert"
	case errors.Is(err, change.ErrForeign):
		fix = "use this cluster's file"
	case errors.Is(err, change.ErrConflict):
		fix = "review the newest change (subak change), then try again"
	case errors.Is(err, change.ErrNotMember):
		fix = "ask another node with --admin"
	case errors.Is(err, errFenced):
		fix = "ask a node that is ready with --admin; if there is none, subak status says what to do"
	case errors.Is(err, change.ErrNotReady):
		fix = "see subak health for what this node waits for, or ask another one with --admin"
	case errors.Is(err, change.ErrAlive):
		fix = "stop that node permanently, wait for gossip.term, and try again; to remove a running node, delete it from nodes in the file and run subak apply"
	case errors.Is(err, ledger.ErrTooManyForced):
		fix = "start them again; subak status says what to do if they are gone"
	case errors.Is(err, change.ErrUnknownNode):
		fix = "see subak members for the names"
	case errors.Is(err, change.ErrNoCanary):
		fix = "see subak change for what is under way"
	case errors.Is(err, change.ErrNotSaved):
		fix = "free disk space for cluster.data_dir, then check with subak change whether the change was applied"
	default:
		if UnderWay(err) {
			fix = "wait for it, or replace it with --replace; subak status says whether subak forget can remove a node that is gone"
			break
		}
		return fmt.Errorf("%w: %w", web.ErrInvalid, err)
	}
	return fmt.Errorf("%w: %w; fix: %s", web.ErrConflict, err, fix)
}

// describePlan is a plan in sentences.
func describePlan(p *core.Plan) []string {
	out := []string{}
	for _, d := range p.Differences {
		out = append(out, d.String())
	}
	if len(p.MustAck) > 0 {
		out = append(out, "must acknowledge: "+strings.Join(p.MustAck, ", "))
	}
	if len(p.Forgotten) > 0 {
		out = append(out, "declared dead: "+strings.Join(p.Forgotten, ", ")+"; their part of the limit returns one term after the other nodes adopt this change")
	}
	if p.Replaces != (ledger.EpochID{}) {
		out = append(out, "takes the place of "+p.Replaces.String()+", which is under way")
	}
	return out
}

// parseEpoch reads VERSION-HASH.
func parseEpoch(text string) (ledger.EpochID, error) {
	version, hash, _ := strings.Cut(text, "-")
	v, err1 := strconv.ParseUint(version, 10, 64)
	h, err2 := strconv.ParseUint(hash, 16, 64)
	if err1 != nil || err2 != nil {
		return ledger.EpochID{}, fmt.Errorf("%w: epoch %q is not VERSION-HASH as subak status prints it", web.ErrInvalid, text)
	}
	return ledger.EpochID{Version: v, Hash: h}, nil
}
