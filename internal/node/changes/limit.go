package changes

import (
	"errors"
	"fmt"
	"slices"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// changeLimit changes one limit in the configuration that this node has adopted, which includes a
// pending change. It reads and replaces that configuration in one turn of the main loop, so it can undo
// no change that this node knows, and needs none of the guards against an outdated file.
func (d *Manager) changeLimit(r *api.ChangeRequest, ch core.Change) (api.Change, error) {
	if r.File != "" || len(r.Forget) > 0 || r.Canary != "" {
		return api.Change{}, fmt.Errorf("%w: limit cannot be combined with file, forget or canary; fix: send it alone", web.ErrInvalid)
	}
	if l := r.Limit; l.Unpin && (l.Pin || len(l.Amounts) > 0) {
		return api.Change{}, fmt.Errorf("%w: unpin cannot be combined with pin or amounts; fix: send only the name", web.ErrInvalid)
	}
	ch.Revert, ch.Replace, ch.SetsPins = true, true, true
	out, err := loop.Query(d.deps.Calls, func(t loop.Turn) (api.Change, error) { return d.applyLimit(t, r.Limit, ch) })
	switch {
	case errors.Is(err, errOnTrial):
		return out, fault.Wrap(fmt.Errorf("%w: %w", web.ErrConflict, err), "end the trial with subak change abandon or subak change promote, and repeat the command")
	case errors.Is(err, config.ErrNoSuchLimit), errors.Is(err, errOnlyOverridden):
		return out, fmt.Errorf("%w: %w", web.ErrConflict, err)
	case err != nil:
		return out, changeError(err)
	}
	return out, nil
}

// errOnTrial rejects a new limit during a trial. Building on the tried change would apply it everywhere,
// and building on its parent would discard it.
var errOnTrial = errors.New("a canary is trying another change")

func (d *Manager) applyLimit(t loop.Turn, l *api.LimitChange, ch core.Change) (api.Change, error) {
	if t.Provisional {
		return api.Change{}, change.ErrNotReady
	}
	if t.Core.Progress(t.Now).Canary != "" {
		return api.Change{}, errOnTrial
	}
	if ch.Expect == nil { // this node may know a newer epoch that it could not save, and so has not adopted
		ch.Expect = new(t.Core.Epoch().ID)
	}
	if l.Unpin {
		return d.unpin(t, l.Name, ch)
	}
	return d.setLimit(t, l, ch)
}

// setLimit gives a limit new values. They replace any pins of the same values, even if they are not pinned themselves.
func (d *Manager) setLimit(t loop.Turn, l *api.LimitChange, ch core.Change) (api.Change, error) {
	present := t.Core.Unpinned()
	if present.Sizes == nil { // each node still uses those of its own file
		present = present.WithSizes(d.deps.Config.Sizes())
	}
	if len(present.Notes.Sources) == 0 && !d.deps.Source.IsProgram() { // without sources, nobody would know which values came before the override
		present = present.WithSource(d.deps.Source, newLoadedFile(d.deps.Source, d.deps.Config).doc)
	}
	next, warnings, err := config.WithLimit(present, l.Name, l.Amounts)
	if err != nil {
		return api.Change{}, err
	}
	if size, ok := next.Sizes[l.Name]; ok && present.Sizes[l.Name].Period == 0 && d.fileSetsShortBurst(l.Name) {
		size.Period = 0
		next.Sizes[l.Name] = size
	}
	pins, values := t.Core.Wanted().PinSet(), config.ValuesSetBy(next, l.Name, l.Amounts)
	if l.Pin {
		next = present
		for _, v := range values {
			// An unreachable member may have ended the present pin, and this command must outlast that.
			if !pins.HasUndoubted(v) || !reachesAllMembers(t) {
				pins = pins.Pinning(v, d.commandTime(&ch))
			}
		}
	} else {
		next.NoteOverrides(present)
		pins = pins.Unpinning(values, d.commandTime(&ch))
	}
	if ch.Document, err = next.WithPins(pins); err != nil {
		return api.Change{}, err
	}
	out, err := d.Apply(t, ch, 0)
	if out.State == api.ChangeNone {
		out.Reason = "the newest configuration has this limit"
	}
	out.Warnings = append(out.Warnings, warnings...)
	return out, err
}

// errOnlyOverridden rejects the end of a pin that does not exist, if the operator could take that for the return of
// the deployed value.
var errOnlyOverridden = errors.New("is not pinned, but subak limit has replaced its deployed value")

// unpin ends the pins of the budget with the given name or, if that has none, those of the key limit.
func (d *Manager) unpin(t loop.Turn, name string, ch core.Change) (out api.Change, err error) {
	present := t.Core.Wanted()
	at := slices.IndexFunc(present.Pins, func(p epoch.Pin) bool { return p.Value.Name() == name }) // budgets come first
	if at < 0 {
		if undo := present.RestoreCommand(name); undo != "" {
			return out, fault.Wrap(fmt.Errorf("%s %w", name, errOnlyOverridden), "to return to that, run "+undo)
		}
		out = api.Change{
			Epoch: t.Core.Epoch().ID.String(), State: api.ChangeNone, Reason: "the newest configuration has no such pin",
			Plan: []string{}, Nodes: []api.ChangeNode{}, Warnings: []string{name + " is not pinned"},
		}
		return out, config.CheckLimitName(present, name)
	}
	subject, values := present.Pins[at].Value.Subject(), present.LimitValues()
	for _, p := range present.Pins { // a pin outlasts its limit
		values = append(values, p.Value)
	}
	values = slices.DeleteFunc(values, func(v epoch.LimitValue) bool { return v.Subject() != subject })
	ch.Document, err = present.WithPins(present.PinSet().Unpinning(values, d.commandTime(&ch)))
	if err != nil {
		return out, err
	}
	return d.Apply(t, ch, 0)
}

// fileSetsShortBurst reports whether this node's file gives a budget a burst of one second, although its
// limit has a longer period. An epoch stores that as a limit per second, whose burst would grow with a new
// period.
func (d *Manager) fileSetsShortBurst(name string) bool {
	return slices.ContainsFunc(d.deps.Config.Budgets, func(b config.Budget) bool {
		return b.Name == name && b.Limit.Period > 0 && b.Burst == enforce.DefaultBurst
	})
}
