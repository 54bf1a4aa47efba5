// Package keyfiles loads and watches the files that a node's key limits name in keys_file.
//
// A file is a setting of the node, whereas its limit belongs to the cluster's configuration. So the
// package publishes lists, and each version of a limit takes the list that fits it. A list stays in
// force until a complete new one has been read. If the nodes' files differ, one with a lower amount takes
// more of a token bucket with each request, because a bucket is charged in time.
//
// Everything is safe for concurrent use, and only Load and Run wait for the disk.
package keyfiles

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// pollEvery is the polling interval. A file is read once two polls have seen the same version of it.
const pollEvery = 250 * time.Millisecond

// Deps holds the dependencies on the node.
type Deps struct {
	Log *slog.Logger
	// Publish puts lists in force.
	Publish func([]*keyfile.List)
	// Limits returns the key limits that the node enforces, or nil.
	Limits func() *keylimit.Limits
}

// Watcher holds the files of one node.
type Watcher struct {
	deps  Deps
	named chan struct{} // signalled when a configuration names a file

	mu    sync.Mutex // serializes the changes of files, and is held while one is read
	files atomic.Pointer[[]file]
}

// New returns a Watcher without files.
func New(deps Deps) *Watcher {
	w := &Watcher{deps: deps, named: make(chan struct{}, 1)}
	w.files.Store(new([]file))
	return w
}

// Load reads the files of a configuration, and puts them in force. It fails, and changes nothing, if
// a file is unusable that the node has not read before.
func (w *Watcher) Load(cfg *config.Config) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := *w.files.Load()
	var next []file
	for _, named := range cfg.KeysFiles() {
		var f file
		if i := slices.IndexFunc(before, func(f file) bool { return f.Path == named.Path && f.list.Fits(&named.Limit) }); i >= 0 {
			f = before[i]
		}
		f.KeysFile, f.retired = named, false
		err := w.refresh(&f)
		if f.list == nil {
			return fmt.Errorf("keys_file of key limit %s: %s: %w", named.Limit.Name, named.Path, err)
		}
		// A second write within the resolution of the file's time would go unnoticed, so read it again.
		if f.tried != nil && time.Since(f.tried.ModTime()) < pollEvery {
			f.tried = nil
		}
		next = append(next, f)
	}
	for _, f := range before {
		f.retired = true
		if !slices.ContainsFunc(cfg.KeyPolicy(), func(l policy.Limit) bool { return f.list.Fits(&l) }) {
			next = append(next, f)
		}
	}
	w.set(next)
	if len(next) > 0 && len(w.named) == 0 {
		w.named <- struct{}{}
	}
	return nil
}

// refresh reads a file, and logs what has changed.
func (w *Watcher) refresh(f *file) error {
	before, log := f.list, w.deps.Log.With("key_limit", f.Limit.Name, "file", f.Path)
	switch err := f.read(); {
	case err != nil && before == nil: // there are no previous keys that could stay in force
		return err
	case errors.Is(err, errChanging): // the file is being written, and may be fine afterwards
		return err
	case err != nil && err.Error() == f.problem: // already logged
		return err
	case err != nil:
		f.problem = err.Error()
		log.Error("keys_file is not usable; the previous keys stay in force", "err", err)
		return err
	case before != nil && f.problem == "" && before.Digest == f.list.Digest && slices.Equal(before.Report(), f.list.Report()) && slices.Equal(before.Notes, f.list.Notes):
		return nil
	}
	f.problem = ""
	log.Info("keys_file is in force", "keys", f.list.Len(), "skipped", f.list.Skipped)
	for _, problem := range f.list.Report() {
		log.Warn("keys_file has a bad line", "problem", problem)
	}
	for _, note := range f.list.Notes {
		log.Warn("keys_file has an ambiguous line", "problem", note)
	}
	return nil
}

// set replaces the files, and publishes their lists if any is new.
func (w *Watcher) set(files []file) {
	if before := *w.files.Swap(&files); slices.EqualFunc(before, files, func(a, b file) bool { return a.list == b.list }) {
		return
	}
	var lists []*keyfile.List
	for i := range files {
		lists = append(lists, files[i].list)
	}
	w.deps.Publish(lists)
}

// Run polls the files until ctx ends. It does not wake up while there are none.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		var due <-chan time.Time
		if len(*w.files.Load()) > 0 {
			due = time.After(clock.UntilBeat(pollEvery))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-w.named:
		case <-due:
			w.poll()
		}
	}
}

func (w *Watcher) poll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	inUse := w.inUse()
	files := slices.DeleteFunc(slices.Clone(*w.files.Load()), func(f file) bool { return f.retired && !slices.Contains(inUse, f.list) })
	for i := range files {
		if f := &files[i]; f.due() {
			_ = w.refresh(f) // it has logged the error, and recorded it for the alarm
		}
	}
	w.set(files)
}

// entries returns the limits that the node enforces.
func (w *Watcher) entries() []*keylimit.Entry {
	if limits := w.deps.Limits(); limits != nil {
		return limits.Entries
	}
	return nil
}

// inUse returns the lists of the limits that the node enforces, including their outgoing versions.
func (w *Watcher) inUse() (lists []*keyfile.List) {
	for _, e := range w.entries() {
		for ; e != nil; e = e.Outgoing {
			if e.File != nil {
				lists = append(lists, e.File)
			}
		}
	}
	return lists
}

// Alarms reports the files that are unusable, have bad lines, or do not fit their limits.
func (w *Watcher) Alarms() []api.Alarm {
	var problems []fault.Fault
	for _, f := range *w.files.Load() {
		subject := fmt.Sprintf("%s of key limit %s", f.Path, f.Limit.Name)
		switch {
		case f.retired:
		case slices.ContainsFunc(w.entries(), func(e *keylimit.Entry) bool { return e.Name == f.Limit.Name && !f.list.Fits(&e.Limit) }):
			problems = append(problems, fault.New("%s is not in force, because the cluster's limit has another per or unit than this node's configuration", subject).
				WithFix("update that, and reload").WithID(f.Limit.Name+" does not fit"))
		case f.problem != "":
			problems = append(problems, fault.New("%s is not usable, so the previous keys stay in force: %s", subject, f.problem))
		case f.list.Skipped > 0:
			problems = append(problems, fault.New("%s has bad lines, whose keys keep their previous amounts, and with which the node would not start: %s", subject, strings.Join(api.Abbreviate(f.list.Report(), 3), ". ")))
		}
	}
	return api.AlarmOf(api.AlarmKeysFile, problems...)
}

// CheckChange compares a change that an operator applies with this node's files. limits are the
// cluster's key limits after the change. A change carries no files, so it is rejected if it needs one
// that this node does not have.
func (w *Watcher) CheckChange(change *config.Config, limits []policy.Limit) (warnings []string, err error) {
	const reload = "edit every node's configuration, and reload the nodes"
	files := slices.DeleteFunc(slices.Clone(*w.files.Load()), func(f file) bool { return f.retired })
	for _, named := range change.KeysFiles() {
		if !slices.ContainsFunc(files, func(f file) bool { return f.Limit.Name == named.Limit.Name }) {
			return nil, fmt.Errorf("key limit %s would be without its keys_file, which is each node's own setting and which this node does not have; fix: %s", named.Limit.Name, reload)
		}
	}
	for _, f := range files {
		switch i := slices.IndexFunc(limits, func(l policy.Limit) bool { return l.Name == f.Limit.Name }); {
		case i < 0:
			warnings = append(warnings, fmt.Sprintf("this node's keys_file %s belongs to key limit %s, which the cluster will not have; to use it for another limit, %s", f.Path, f.Limit.Name, reload))
		case !f.list.Fits(&limits[i]):
			return nil, fmt.Errorf("key limit %s would be without its keys_file, which this node has read for another per or unit; fix: %s", f.Limit.Name, reload)
		case len(change.KeyLimits) > 0:
			warnings = append(warnings, fmt.Sprintf("keys_file is each node's own setting, and a change leaves it as it is: key limit %s keeps %s at this node", f.Limit.Name, f.Path))
		}
	}
	return warnings, nil
}
