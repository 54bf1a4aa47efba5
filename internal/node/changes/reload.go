package changes

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/filewatch"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// pollEvery is the polling interval for watched files. A modified file is reloaded once two polls
// have seen the modification.
const pollEvery = 500 * time.Millisecond

// ReloadDeps holds the dependencies of a Reloader on the node.
type ReloadDeps struct {
	Config  *config.Config // the configuration at startup
	Secrets config.Secrets // the secrets at startup
	Log     *slog.Logger
	Level   *slog.LevelVar // the level variable of Log, or nil
	Calls   loop.Calls
	// Load, if set, reads Files again when Signals receives a value, or when they change.
	Load      func() (*config.Config, error)
	Files     []string
	Signals   <-chan os.Signal
	Changes   *Manager
	ReloadTLS func()
	// LoadKeysFiles reads and applies the files of the key limits. It is called outside the main loop.
	LoadKeysFiles func(*config.Config) error
	// SetSecrets applies gossip keys and admin tokens. It is called outside the main loop.
	SetSecrets func(config.Secrets) error
	// CheckSeeds validates gossip.seeds, and SetSeeds applies them. Both are called outside the main loop.
	CheckSeeds func([]string) error
	SetSeeds   func([]string)
	// Swap calls changeBudgets, and then applies the listeners of cfg. After an error, the
	// listeners are unchanged. It fails if they need budgets that the cluster has refused.
	Swap func(t loop.Turn, cfg *config.Config, changeBudgets func() (refused bool)) error
	// Done is called after each reload, successful or not.
	Done func(loop.Turn)
}

// Reloader reloads the node's configuration on a signal, or when a watched file changes. Changes to
// listeners apply at this node, and changes to nodes and budgets apply to the entire cluster. The
// reloader records which changes were rejected, retries those that failed temporarily, and reports
// how the file differs from the configuration in force.
//
// Run reads the files, and Reload waits, outside the main loop. All other methods must be called on the main loop.
type Reloader struct {
	deps        ReloadDeps
	reader      *configReader
	requests    chan chan struct{} // of Reload; Run closes each when it has passed the file to the main loop
	file        *loadedFile
	accepted    *epoch.Document // see Accepted
	startedWith uint32          // the digest of the first file
	// heldForReload reports whether the members have agreed on a file that only a reload may apply. It may be nil.
	heldForReload func(*loadedFile) bool
	outcome       api.Reload // without Problems, which Status derives from the errors below
	// Each of these errors says why one part of the file was not applied. In order, they cover the
	// entire file, its gossip keys and admin tokens, its listeners, and its cluster-wide nodes and
	// budgets.
	fileErr, secretsErr, frontendsErr, sharedErr error
	// pending is a change that the node could not apply yet. pendingBase is the configuration that
	// was in force at the last attempt, or nil if that was unknown.
	pending     *fileChange
	pendingBase *epoch.Document
}

// fileChange is a reload's request to change the cluster.
type fileChange struct {
	file, former *loadedFile
	// edited is false if the cluster-wide sections are as before the reload, as when logs or certificates are rotated.
	edited bool
	// revert allows a configuration that was in force earlier.
	revert bool
	adds   []string // the nodes that the edit has added to a file that was current
}

// NewReloader returns a reloader that holds the configuration from startup.
func NewReloader(deps ReloadDeps) *Reloader {
	r := &Reloader{deps: deps, reader: newConfigReader(deps), requests: make(chan chan struct{}), file: newLoadedFile(deps.Changes.deps.Source, deps.Config)}
	r.accepted, r.startedWith = r.file.doc, r.file.digest
	if !r.file.source.IsProgram() {
		deps.Changes.ownFile = func() uint32 { return r.file.digest }
	}
	return r
}

// Document returns the nodes and budgets in the file. The caller must not modify the result.
func (r *Reloader) Document() *epoch.Document { return r.file.doc }

// Accepted is like Document, but skips reloaded files until the cluster has adopted them outside of a trial.
func (r *Reloader) Accepted(t loop.Turn) *epoch.Document {
	if r.accepted != r.file.doc && r.compare(t).current && t.Core.Record(t.Core.Epoch().ID).Canary == "" {
		r.accepted = r.file.doc
	}
	return r.accepted
}

// Run reloads the configuration on each signal, and whenever a watched file changes, until ctx
// ends.
func (r *Reloader) Run(ctx context.Context) error {
	files, secretFiles := filewatch.New(), []string(nil)
	follow := func(cfg *config.Config) {
		if r.watching() && cfg != nil && !slices.Equal(secretFiles, cfg.SecretFiles()) {
			secretFiles = cfg.SecretFiles()
			files = filewatch.New(slices.Concat(secretFiles, r.deps.Files)...)
		}
	}
	follow(r.deps.Config)
	if r.watching() && r.changedSinceStart() {
		follow(r.reloadOnce(ctx))
	}
	for {
		var polls <-chan time.Time
		if r.watching() {
			polls = time.After(clock.UntilBeat(pollEvery))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.deps.Signals:
			files.Mark()
			follow(r.reloadOnce(ctx))
		case done := <-r.requests:
			files.Mark()
			follow(r.reloadOnce(ctx))
			close(done)
		case <-polls:
			if values := r.reader.values.Changed(); files.Changed() || values {
				follow(r.reloadOnce(ctx))
			}
		}
	}
}

// Reload reloads the configuration, and returns the result. If the change must wait for another one, Reload waits a
// little too.
func (r *Reloader) Reload(ctx context.Context) (result api.Reload, err error) {
	done := make(chan struct{})
	select {
	case r.requests <- done:
		<-done
	case <-ctx.Done():
		return result, ctx.Err()
	}
	for start := time.Now(); ; time.Sleep(loop.PollEvery) {
		waits := false
		result, err = loop.Query(r.deps.Calls, func(t loop.Turn) (api.Reload, error) {
			waits = r.pending != nil
			return r.Status(t), nil
		})
		if err != nil || !waits || time.Since(start) > 2*rosterChangeTimeout {
			return result, err
		}
	}
}

// changedSinceStart reports whether a file changed between startup and the start of watching.
func (r *Reloader) changedSinceStart() bool {
	cfg, err := r.deps.Load()
	if err != nil || !reflect.DeepEqual(cfg, r.deps.Config) {
		return true
	}
	secrets, err := cfg.Secrets()
	return err != nil || !reflect.DeepEqual(secrets, r.deps.Secrets)
}

func (r *Reloader) watching() bool { return r.deps.Config.Node.Watch && len(r.deps.Files) > 0 }

// reloadOnce reloads the TLS files, reads the configuration, and passes it to the main loop. It
// waits without a timeout if the loop is busy, because a file change is detected only once and
// would otherwise be lost. It returns the configuration, or nil if the file has errors.
func (r *Reloader) reloadOnce(ctx context.Context) *config.Config {
	r.deps.ReloadTLS()
	if r.deps.Load == nil {
		return nil
	}
	cfg, err := r.reader.read()
	if err == nil {
		err = r.deps.CheckSeeds(cfg.Gossip.Seeds)
	}
	if err == nil { // first, so that no new limit is in force without its file
		err = r.deps.LoadKeysFiles(cfg)
	}
	var restart []string
	var secrets error
	if err != nil {
		cfg = nil
	} else {
		restart, secrets = r.deps.Config.NeedRestart(cfg), r.applySecrets(cfg)
		slices.Sort(restart)
		r.deps.SetSeeds(cfg.Gossip.Seeds)
		if r.deps.Level != nil {
			r.deps.Level.Set(cfg.Log.Level.Level())
		}
	}
	r.deps.Calls.Send(ctx, func(t loop.Turn) {
		r.outcome.Time = time.Now()
		r.fileErr = err
		r.secretsErr = secrets
		if err != nil {
			r.deps.Log.Error("reload: the configuration has errors; nothing is changed", "err", err)
		} else {
			r.apply(t, cfg, restart)
		}
		if errors.Join(r.fileErr, r.secretsErr, r.frontendsErr, r.sharedErr) == nil {
			r.outcome.Succeeded++
		} else {
			r.outcome.Failed++
		}
		r.deps.Done(t)
	})
	return cfg
}

// applySecrets reads and applies the gossip keys and admin tokens.
func (r *Reloader) applySecrets(cfg *config.Config) error {
	s, err := cfg.Secrets()
	if s.Revoked {
		err = errors.Join(err, r.deps.SetSecrets(s))
		r.deps.Log.Error("reload: a token file has only comments, so it admits nobody", "err", err)
		return err
	}
	if err == nil {
		err = r.deps.SetSecrets(s)
	}
	if err != nil {
		r.deps.Log.Error("reload: keys or tokens stay as they are", "err", err)
	} else if len(s.Keys)+len(s.Tokens) > 0 {
		r.deps.Log.Info("reload: keys and tokens are as in the files", "keys", len(s.Keys), "tokens", len(s.Tokens), "read_tokens", len(s.ReadTokens), "keys_tokens", len(s.KeysTokens))
	}
	return err
}

// apply applies a validated configuration in two steps: the listeners at this node, and the nodes
// and budgets in the cluster. If one step fails, the other is still applied, unless it depends on it. Both happen in one
// iteration of the main loop, so that no request sees the rules of one file with the budgets of
// another.
func (r *Reloader) apply(t loop.Turn, cfg *config.Config, restart []string) {
	r.outcome.NeedRestart = restart
	if len(restart) > 0 {
		r.deps.Log.Warn("reload: these settings take effect at the next start", "settings", strings.Join(restart, ", "))
	}
	former, before := r.file, r.compare(t)
	r.file = newLoadedFile(former.source, cfg)
	doc := r.file.doc
	ch := fileChange{file: r.file, former: former, edited: !r.file.sameAs(former)}
	// If the file matched the cluster's configuration before this reload, then a change of the file
	// to older content is a deliberate revert. If the file already differed, it may merely be out
	// of date, and must not revert the cluster.
	ch.revert = before.current
	if !ch.edited {
		ch.revert = r.heldForReload != nil && r.heldForReload(former)
	}
	if before.current {
		ch.adds = slices.DeleteFunc(doc.NodeNames(), func(name string) bool { return slices.Contains(former.doc.NodeNames(), name) })
	}
	r.file.wasInForce = former.wasInForce && !ch.edited
	// A reload for a certificate, for example, must not finish a deploy that a later change has overtaken.
	overtaken := !ch.edited && !t.Provisional && t.Core.Unpinned().Notes.Agreement.WasOvertaken(r.file.digest)

	r.frontendsErr = r.deps.Swap(t, cfg, func() bool {
		switch {
		case !r.file.wasInForce && !overtaken, before.current && len(before.differs) == 0:
			r.applyFile(t, ch)
		case before.current, t.Provisional: // the file asks for nothing new, not even for a forgotten node
			r.WarnIfDiffers(t)
		default:
			r.sharedErr, r.pending = change.ErrOlder, nil
		}
		if r.sharedErr != nil {
			r.deps.Log.Error("reload: nodes and budgets stay as they are", "err", sentences(r.problemOf(r.sharedErr)))
		}
		return r.sharedErr != nil && r.pending == nil && !t.Provisional
	})
	if r.frontendsErr != nil {
		r.deps.Log.Error("reload: listeners stay as they are", "err", r.frontendsErr)
		return
	}
	r.deps.Log.Info("reload: listeners are as in the file", "listeners", len(cfg.Listeners), "envoy", len(cfg.Envoy))
}

// applyFile submits the file's nodes and budgets as a change, and keeps the change for a retry if
// the failure is temporary.
func (r *Reloader) applyFile(t loop.Turn, ch fileChange) {
	c, err := r.submit(t, ch)
	for _, limit := range r.Overridden(t) {
		r.deps.Log.Info("reload: a limit stays as subak limit set it", "limit", limit)
	}
	r.sharedErr = err
	r.pending = nil
	r.pendingBase = nil
	switch {
	case err == nil && c.State == api.ChangeNone:
		r.deps.Log.Info("reload: nodes and budgets are as in force", "epoch", c.Epoch)
	case err == nil:
		r.deps.Log.Info("reload: the cluster's configuration changes", "epoch", c.Epoch, "plan", strings.Join(c.Plan, "; "))
	case UnderWay(err) && t.Automatic(), r.watching() && isTemporary(err):
		r.pending = &ch
		if !t.Provisional {
			r.pendingBase = t.Core.Unpinned()
		}
	}
	for _, w := range c.Warnings {
		r.deps.Log.Warn("reload: " + w)
	}
}

// isTemporary reports whether a change that failed with err may succeed later without an edit.
func isTemporary(err error) bool {
	return UnderWay(err) || errors.Is(err, change.ErrNotReady) || errors.Is(err, change.ErrNotSaved)
}

// submit applies what the file's source has changed.
func (r *Reloader) submit(t loop.Turn, ch fileChange) (api.Change, error) {
	if t.Provisional {
		return api.Change{}, change.ErrNotReady
	}
	c, err := r.changeFor(t, ch)
	if err != nil {
		return api.Change{}, err
	}
	if !ch.file.source.IsProgram() {
		c.Agreement = r.agreementAfter(t, ch)
	}
	c.Author = r.deps.Changes.authorOf("reload of the "+string(ch.file.source), rollbackOf(ch.file.source))
	return r.deps.Changes.Apply(t, c, 0)
}

// agreementAfter returns the record of the operators' file after a reload.
func (r *Reloader) agreementAfter(t loop.Turn, ch fileChange) *epoch.Agreement {
	record, file := t.Core.Unpinned().Notes.Agreement, ch.file.digest
	if record != nil && record.File == file && !record.Unapplied && !ch.edited {
		return record // a reload for a certificate, for example, does not overtake a deploy
	}
	return record.AfterReload(membersFiles(t, file).digests(), r.deps.Config.Node.Name, file)
}

// changeFor returns the change that a file asks for.
func (r *Reloader) changeFor(t loop.Turn, ch fileChange) (core.Change, error) {
	present := t.Core.Unpinned()
	doc, err := ch.file.reloaded(r.deps.Changes.recorder.recorded(present, ch.former.doc))
	if err != nil {
		return core.Change{}, err
	}
	doc = doc.WithSizes(doc.Sizes.Reloaded(ch.former.doc.Sizes, present.Sizes))
	if !ch.edited {
		doc = doc.WithUnsetTakeoverOf(present)
	}
	// An outdated file has the limit in force if `subak limit` has taken back a deploy that is still under way.
	// The override must outlast the rest of that deploy.
	if !ch.edited && r.file.wasInForce {
		doc.Notes = present.Notes
	}
	// A file that is in force is not outdated. It can still remove a limit that only the former file shows to be its own.
	revert := ch.revert || ch.edited && len(ch.file.compare(present).differs) == 0
	source, file := ch.file.source, ch.file.doc
	c := core.Change{
		Document: doc, File: fileHash(source, file), StoredFile: ch.file.stored,
		Adds: ch.adds, Revert: revert, KeepServing: !source.IsProgram(),
	}
	if declared := file.Declarations(); source.IsProgram() && !ch.edited && !declared.Equal(present.Notes.Sources[source]) {
		c.Declared = declared.HashAt(source)
	}
	return c, nil
}

// FollowUp clears the error of a rejected change once the cluster's configuration matches the file,
// and retries a pending change.
func (r *Reloader) FollowUp(t loop.Turn) {
	switch {
	case r.sharedErr == nil || t.Provisional:
	case len(r.compare(t).differs) == 0:
		r.sharedErr, r.pending = nil, nil
	case r.pending == nil:
	// Another change, such as `subak forget`, was made while this one was pending. Applying the
	// file now would undo that change.
	case r.pendingBase != nil && len(epoch.Diff(r.pendingBase.Over(t.Core.Unpinned()), t.Core.Unpinned())) > 0:
		r.sharedErr, r.pending = errors.New("somebody made another change while this one waited"), nil
	default:
		r.applyFile(t, *r.pending)
	}
}

// Differs describes how the file differs from the config epoch that this node has adopted, apart from
// the limits of programs, and those that [Reloader.Overridden] and [Reloader.Shared] list.
func (r *Reloader) Differs(t loop.Turn) []string {
	c := r.compare(t)
	return slices.Concat(c.differs, c.unowned)
}

// Shared describes the file's limits whose values another source has set.
func (r *Reloader) Shared(t loop.Turn) []string { return r.compare(t).shared }

// Overridden describes the file's limits that `subak limit` has replaced.
func (r *Reloader) Overridden(t loop.Turn) []string { return r.compare(t).overridden }

func (r *Reloader) compare(t loop.Turn) comparison {
	if t.Provisional {
		return comparison{} // the cluster's configuration is not known yet
	}
	return r.file.compare(t.Core.Unpinned())
}

// WarnIfDiffers logs a warning if the file differs from the configuration in force.
func (r *Reloader) WarnIfDiffers(t loop.Turn) {
	words := api.Abbreviate(r.Differs(t), 5)
	if len(words) == 0 {
		return
	}
	r.deps.Log.Warn("the file differs from the cluster's configuration; if it has changed, it is applied once all running nodes have it",
		"epoch", t.Core.Epoch().ID.String(), "differs", strings.Join(words, "; "))
}

// warnIfShared logs the file's values that are not in force because of another source.
func (r *Reloader) warnIfShared(t loop.Turn) {
	for _, limit := range api.Abbreviate(r.Shared(t), 5) {
		r.deps.Log.Warn("another source has a limit of the same name, and its value stays until either changes; rename the limit if it should not be shared", "limit", limit)
	}
}
