// Package changes applies configuration changes to a running cluster, from the admin API or from a
// reload of the node's file.
//
// Package internal/core/change decides whether a change is allowed. This package parses the input,
// submits it to the core, and reports the result:
//
//	changes.go      Manager, which serves `subak apply`
//	apply_file.go   what such a file asks for
//	limit.go        changing one limit, for `subak limit`
//	pins.go         reporting pins, and keeping them when the configuration is replaced
//	disrupt.go      warning of traffic that a change stops
//	progress.go     how far a change has spread
//	adoptions.go    the old and new values of each change
//	outlook.go      warning of what an unreachable node delays
//	trial.go        trying a change at one canary node first
//	reload.go       Reloader, which reloads the file on SIGHUP or when it changes
//	loaded_file.go  how that file differs from the cluster's configuration
//	rollout.go      Rollout, which deploys the limits that the members start with
//	deploy.go       its part for the operators' file
//	removals.go     when a program may remove a limit
//	members.go      which programs the members run, and files.go which files they have
//	recorder.go     completing the cluster's notes on sources and overrides
//	history.go      who made each change, and how to undo it
//
// Methods that take a [loop.Turn] run on the node's main loop, which owns the state. The other
// methods of Manager wait for the loop, and are safe for concurrent use.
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
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Deps holds the dependencies of a Manager on the node.
type Deps struct {
	Config *config.Config // the configuration at startup
	Source epoch.Source   // of the limits in Config
	Log    *slog.Logger
	Calls  loop.Calls
	// CheckFrontends returns warnings about what this node's frontends would lack after a change, and
	// whether the change would newly disrupt their requests.
	CheckFrontends func(present, next *epoch.Document) (warnings []string, disrupts bool)
	// HasFrontendLimits reports whether any of this node's frontends has its own limits: those
	// of envoyproxy/ratelimit, or those that callers of the limit API state.
	HasFrontendLimits func() bool
	// CheckKeysFiles compares a change, and the key limits that result from it, with this node's files
	// of keys.
	CheckKeysFiles func(*config.Config, []policy.Limit) (warnings []string, err error)
	// ClockSkew returns the largest offset of another node's wall clock, including those of unreachable nodes.
	ClockSkew func() time.Duration
}

// Manager submits configuration changes to the core, and reports their progress.
type Manager struct {
	deps      Deps
	recorder  recorder
	ownFile   func() uint32 // the digest of the operators' file at this node, or 0
	pins      pinKeeper
	trial     trial
	logged    loggedEpoch
	adoptions adoptions
	firstSeen map[ledger.EpochID]int64 // when this node first saw each epoch, on the lease clock
}

// New returns a manager with no change in progress.
func New(deps Deps) *Manager {
	return &Manager{deps: deps, recorder: recorder{source: deps.Source}, ownFile: func() uint32 { return 0 }, firstSeen: map[ledger.EpochID]int64{}}
}

// UnderWay reports whether err rejects a change because another one is in progress. With an
// automatic roster, this is common and brief.
func UnderWay(err error) bool {
	_, is := errors.AsType[*change.UnderWayError](err)
	return is
}

// Change implements web.Backend. It creates a new config epoch from the request, or for a dry run
// only returns the plan.
func (d *Manager) Change(r api.ChangeRequest) (api.Change, error) {
	span, err := trialDuration(&r)
	if err != nil {
		return api.Change{}, err
	}
	ch := core.Change{Canary: r.Canary, Revert: r.Revert, DryRun: r.DryRun, Replace: r.Replace, AcceptDropped: r.File != "", KeepServing: r.File != "", Forget: map[string]uint64{}}
	ch.Author = d.commandAuthor(&r)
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
	if r.Limit != nil {
		return d.changeLimit(&r, ch)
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

// changeTries limits how often a submitted file is parsed again. The file takes its defaults from
// the cluster's current configuration, so it must be parsed again if that configuration changes
// meanwhile.
const changeTries = 5

// rosterChangeTimeout is how long an operator's change waits for an automatic roster change to
// finish.
const rosterChangeTimeout = 3 * time.Second

// errEpochChanged means that another epoch was adopted while a file was being parsed.
var errEpochChanged = errors.New("the configuration in force has changed in the meantime")

// change parses the request's file, with defaults from the current configuration. It submits the
// result to the core, unless the configuration has changed meanwhile.
func (d *Manager) change(r *api.ChangeRequest, ch core.Change, span time.Duration) (api.Change, error) {
	file, err := loop.Query(d.deps.Calls, func(t loop.Turn) (*appliedFile, error) {
		if t.Provisional {
			return nil, change.ErrNotReady
		}
		return &appliedFile{
			present: t.Core.Unpinned(), hasPins: len(t.Core.Wanted().Pins) > 0,
			running: runningPrograms(t, d.deps.Source), keepOverrides: r.KeepOverrides,
		}, nil
	})
	if err != nil {
		return api.Change{}, changeError(err)
	}
	present := file.present
	var warnings, ofPrograms []string
	if r.File != "" {
		cfg, err := config.Values(r.Values).ParseChange(r.Name, []byte(r.File), config.RosterOf(present))
		if err != nil {
			return api.Change{}, fmt.Errorf("%w:\n%w", web.ErrInvalid, err)
		}
		file.cfg = cfg
		if err := file.fill(&ch); err != nil {
			return api.Change{}, fmt.Errorf("%w: %w", web.ErrInvalid, err)
		}
		ofPrograms = file.describe(ch.Document)
		if warnings, err = d.deps.CheckKeysFiles(cfg, ch.Document.KeyLimits); err != nil {
			return api.Change{}, fmt.Errorf("%w: %w", web.ErrInvalid, err)
		}
		warnings = append(warnings, cfg.Warnings()...)
		if limitsNothing(ch.Document) && !limitsNothing(present) && !cfg.HasFrontendLimits() && !d.deps.HasFrontendLimits() {
			return api.Change{}, fmt.Errorf("%w: the change leaves no limit at all; fix: keep a budget or a key limit", web.ErrInvalid)
		}
	}
	out, err := loop.Query(d.deps.Calls, func(t loop.Turn) (api.Change, error) {
		if t.Core.Unpinned() != present {
			return api.Change{}, errEpochChanged
		}
		if r.File != "" {
			ch.Agreement = present.Notes.Agreement.AfterApply(membersFiles(t, d.ownFile()).digests())
		}
		return d.Apply(t, ch, span)
	})
	switch {
	case errors.Is(err, errEpochChanged):
		return out, err
	case err != nil:
		return api.Change{}, changeError(err)
	}
	out.Plan = append(out.Plan, ofPrograms...)
	d.warnOfDisruption(&out, present, ch.Document)
	out.Warnings = append(out.Warnings, warnings...)
	return out, nil
}

// limitsNothing reports whether doc has neither budgets nor key limits, as when all limits come
// from the frontends' ratelimit sections.
func limitsNothing(doc *epoch.Document) bool { return len(doc.Budgets)+len(doc.KeyLimits) == 0 }

// Apply submits a change to the core. span is how long the canary, if there is one, must stay
// healthy.
func (d *Manager) Apply(t loop.Turn, ch core.Change, span time.Duration) (api.Change, error) {
	if t.Provisional { // the node has not joined a cluster, so its core reflects only the local file
		return api.Change{}, change.ErrNotReady
	}
	if err := d.checkAuto(ch.Document); err != nil {
		return api.Change{}, err
	}
	var keptPins []string
	if ch.Document != nil && !ch.SetsPins {
		keptPins = describeKeptPins(t.Core.Wanted(), ch.Document)
	}
	if ch.Author != nil { // the source still has the value, and may request it again
		ch.Author.UndoPins = !ch.SetsPins
	}
	plan, err := t.Core.Apply(t.Now, loop.WallMillis(), ch)
	if errors.Is(err, change.ErrNothingToChange) {
		return api.Change{
			Epoch: plan.Parent.String(), State: api.ChangeNone, Reason: "the file matches the configuration in force",
			Plan: []string{}, Nodes: []api.ChangeNode{}, Warnings: append(describeNodes(&plan), keptPins...),
		}, nil
	}
	if errors.Is(err, change.ErrNotReady) && t.Fenced() {
		err = errFenced
	}
	if misfit, ok := errors.AsType[*epoch.PinError](err); ok {
		err = fault.Wrap(err, "first run "+misfit.Pin.UnpinCommand())
	}
	if restart, ok := errors.AsType[*policy.RestartError](err); ok {
		err = fault.Wrap(err, restart.Fix())
	}
	if errors.Is(err, change.ErrOlder) {
		err = fmt.Errorf("%w, and would undo later changes (%s)", err, strings.Join(api.Abbreviate(describePlan(&plan), 5), ", "))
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
	out.Parent = plan.Parent.String()
	out.Plan = describePlan(&plan)
	out.Warnings = describeOutlook(&plan.Outlook)
	out.Disrupts = len(plan.Outlook.Stopped) > 0
	out.Warnings = slices.Concat(out.Warnings, describeNodes(&plan), keptPins)
	out.Postponed = describePostponement(&plan.Postponed)
	out.MustBeStopped = plan.MustBeStopped
	out.StaysStoppedSeconds = plan.MayResumeFor.Seconds()
	return out, nil
}

// checkAuto validates the automatic roster settings in doc against this node's configuration. The
// parser cannot do so, because a submitted file may omit the settings that they depend on, such as
// gossip.term.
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
	doc.Canonical()
	if slices.ContainsFunc(doc.Budgets, func(b epoch.Budget) bool { return b.Spec.Floors != nil || b.Spec.Caps != nil }) {
		return errors.New("cells name nodes, which come and go with nodes: auto; fix: remove the cells")
	}
	return nil
}

// errFenced wraps [change.ErrNotReady] with the specific cause that the node is cut off from the
// majority.
var errFenced = fmt.Errorf("most members receive no messages from this node and may have removed it, so %w", change.ErrNotReady)

const fixStops = "start the missing nodes, or deploy it without new names of budgets and without new allowances"

// changeError adds a suggested fix and an admin API error class to the error of a rejected change.
func changeError(err error) error {
	fix := ""
	_, stops := errors.AsType[*change.StopsError](err)
	switch {
	case errors.Is(err, loop.ErrBusy):
		return err
	case errors.Is(err, change.ErrOlder):
		fix = "if you want that, repeat the command with --revert; otherwise use the newest file"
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
		fix = "stop that node permanently, wait for a minute, and try again; to remove a running node, delete it from nodes in the file and run subak apply"
	case errors.Is(err, ledger.ErrTooManyForced):
		fix = "start them again; subak status says what to do if they are gone"
	case errors.Is(err, change.ErrUnknownNode):
		fix = "see subak members for the names"
	case errors.Is(err, change.ErrNoCanary):
		fix = "see subak change for what is under way"
	case errors.Is(err, change.ErrNotSaved):
		fix = "free disk space for cluster.data_dir, then check with subak change whether the change was applied"
	case stops:
		fix = fixStops
	default:
		if UnderWay(err) {
			fix = "wait for it, or replace it with --replace; subak status says whether subak forget can remove a node that is gone"
			break
		}
		return fmt.Errorf("%w: %w", web.ErrInvalid, err)
	}
	return fault.Wrap(fmt.Errorf("%w: %w", web.ErrConflict, err), fix)
}

// describePlan returns a plan as sentences for the operator.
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

// parseEpoch parses an epoch ID of the form VERSION-HASH.
func parseEpoch(text string) (ledger.EpochID, error) {
	version, hash, _ := strings.Cut(text, "-")
	v, err1 := strconv.ParseUint(version, 10, 64)
	h, err2 := strconv.ParseUint(hash, 16, 64)
	if err1 != nil || err2 != nil {
		return ledger.EpochID{}, fmt.Errorf("%w: epoch %q is not VERSION-HASH as subak change prints it", web.ErrInvalid, text)
	}
	return ledger.EpochID{Version: v, Hash: h}, nil
}
