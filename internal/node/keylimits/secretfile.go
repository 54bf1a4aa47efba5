package keylimits

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/model/state"
)

// secretFile keeps the secrets in two state files inside cluster.data_dir:
//
//	keys/state.json          the current secret
//	keys/secrets/state.json  all secrets; it exists only if there have ever been several
//
// The second is written first, and has the current secret too. So a crash between the two loses no
// secret.
type secretFile struct {
	deps    Deps
	stored  atomic.Bool
	failure atomic.Pointer[error] // the error of the last save

	mu           volume.Mutex // guards the fields below
	current, all *state.Dir   // nil until needed
	saved        []secretUse
}

// currentSecretFile is the content of keys/state.json.
type currentSecretFile struct {
	secret
	// Others is set if keys/secrets/state.json exists, so that its deletion is detected.
	Others  bool `json:"others,omitempty"`
	HasTags bool `json:"has_tags,omitempty"` // see secretUse

	UnsaltedFor gossipKeyIDs `json:"unsalted_for,omitempty"` // see secretUse
}

type allSecretsFile struct {
	Secrets []secretUse `json:"secrets"`
}

const allSecretsDir = "secrets"

func (f *secretFile) open(dir **state.Dir, name string) (err error) {
	if *dir == nil {
		*dir, err = state.OpenOn(f.deps.Volume, filepath.Join(f.deps.DataDir, "keys", name), f.deps.Cluster, f.deps.Name)
	}
	return err
}

// read loads one file of hash secrets, even if another node or cluster wrote it. That is safe
// because a secret stays valid when it is copied to another node together with its counts and
// overrides.
func (f *secretFile) read(dir **state.Dir, name string, v any) (found bool, damage error) {
	if info, err := os.Stat(filepath.Join(f.deps.DataDir, "keys", name)); err != nil || !info.IsDir() {
		return false, nil
	}
	if err := f.open(dir, name); err != nil {
		return false, err
	}
	(*dir).AcceptAnyOwner()
	found, err := (*dir).Load(v)
	if fault := (*dir).Fault(); err == nil && fault.Lost {
		err = fault.Err
	}
	return found, err
}

// load returns the saved secrets, the current one first.
func (f *secretFile) load() (list []secretUse, damage error) {
	if f.deps.DataDir == "" {
		return nil, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var current currentSecretFile
	var all allSecretsFile
	found, currentErr := f.read(&f.current, "", &current)
	foundAll, allErr := f.read(&f.all, allSecretsDir, &all)
	if found {
		list = append(list, secretUse{secret: current.secret, HasTags: current.HasTags, UnsaltedFor: current.UnsaltedFor})
	}
	if current.Others && !foundAll && allErr == nil {
		allErr = fmt.Errorf("%s was deleted", filepath.Join(f.deps.DataDir, "keys", allSecretsDir))
	}
	if len(all.Secrets) > 0 {
		list, currentErr = append(list, all.Secrets...), nil
	}
	f.stored.Store(len(list) > 0)
	return list, errors.Join(currentErr, allErr)
}

// save writes the secrets that snapshot returns, unless they are already saved. It calls snapshot
// under the file's lock, so an older set never replaces a newer one.
func (f *secretFile) save(snapshot func() []secretUse) {
	if f.deps.DataDir == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	list := snapshot()
	if len(list) == 0 || !list[0].settled() || slices.Equal(list, f.saved) {
		return
	}
	err := f.write(list)
	f.failure.Store(&err)
	if err == nil {
		f.saved = list
		f.stored.Store(true)
	}
}

func (f *secretFile) write(list []secretUse) error {
	others := len(list) > 1 || f.all != nil
	if others {
		if err := f.open(&f.all, allSecretsDir); err != nil {
			return err
		}
		if err := f.all.Save(allSecretsFile{list}); err != nil {
			return err
		}
	}
	if err := f.open(&f.current, ""); err != nil {
		return err
	}
	return f.current.Save(currentSecretFile{list[0].secret, others, list[0].HasTags, list[0].UnsaltedFor})
}

func (f *secretFile) failed() error {
	if err := f.failure.Load(); err != nil {
		return *err
	}
	return nil
}

func (f *secretFile) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, dir := range []*state.Dir{f.current, f.all} {
		if dir != nil {
			_ = dir.Close() // Close only releases the lock
		}
	}
	f.current, f.all = nil, nil
}
