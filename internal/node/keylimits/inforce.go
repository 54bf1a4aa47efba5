package keylimits

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// inForceFile stores the old key limits while a change to them is pending. The node otherwise
// persists only the new configuration. Without this file, a node that restarts during the change
// would apply raised limits while the change can still be rolled back.
const inForceFile = "key-limits-in-force.json"

// Policy is the part of a config epoch that defines key limits.
type Policy struct {
	Limits   []policy.Limit `json:"key_limits"`
	Calendar calendar.Spec  `json:"calendar"`
}

// InForce tracks the key limits that are active on all nodes, across restarts. It is not safe for
// concurrent use.
type InForce struct {
	deps   Deps
	writes *volume.Lane
	policy *Policy // nil if unknown
	loaded bool
	saved  *Policy // the file's content, or nil if there is no file
}

// NewInForce returns an InForce that loads its file on first use.
func NewInForce(deps Deps) *InForce {
	return &InForce{deps: deps, writes: deps.Volume.Lane(volume.Prompt)}
}

// Active returns the Setting for a config epoch that is active on all nodes.
func (f *InForce) Active(p Policy) Setting {
	f.load()
	f.policy = &p
	f.save(nil)
	return Setting{Limits: p.Limits, Calendar: p.Calendar}
}

// Pending returns the Setting for a configuration that this node has adopted, but that may still be
// rolled back. parent holds the key limits of the previous configuration, or is nil if the node
// does not have them. The old calendar also stays in force, because a new one could start the next
// month early and renew monthly limits.
func (f *InForce) Pending(adopted Policy, parent *Policy) Setting {
	f.load()
	if parent != nil {
		f.policy = parent
	}
	if f.policy == nil || len(f.policy.Limits) == 0 || reflect.DeepEqual(*f.policy, adopted) {
		f.save(nil)
		return Setting{Limits: adopted.Limits, Calendar: adopted.Calendar}
	}
	f.save(f.policy)
	s := Setting{Calendar: f.policy.Calendar}
	s.Limits, s.Outgoing = policy.WhilePending(f.policy.Limits, adopted.Limits)
	return s
}

func (f *InForce) path() string { return filepath.Join(f.deps.DataDir, inForceFile) }

func (f *InForce) load() {
	if f.loaded || f.deps.DataDir == "" {
		return
	}
	f.loaded = true
	data, err := os.ReadFile(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	f.saved = &(Policy{})
	if err == nil {
		err = json.Unmarshal(data, f.saved)
	}
	if err == nil {
		err = policy.Validate(f.saved.Limits)
	}
	if err == nil {
		_, err = f.saved.Calendar.Load()
	}
	if err != nil {
		// The error could quote a key, so it is not logged.
		f.deps.Log.Warn("cluster.data_dir: cannot read the key limits from before the change under way; higher limits may apply here early", "file", f.path())
		f.saved = &Policy{}
		return
	}
	f.policy = f.saved
}

// save writes the file, or removes it if p is nil.
func (f *InForce) save(p *Policy) {
	if f.deps.DataDir == "" || reflect.DeepEqual(p, f.saved) {
		return
	}
	var err error
	if p == nil {
		err = f.writes.Do(func() error { return os.Remove(f.path()) })
	} else {
		data, _ := json.Marshal(p) // cannot fail: the same value was encoded in a config epoch
		err = f.writes.Do(func() error { return atomicfile.Replace(atomicfile.File{Path: f.path(), Data: data}) })
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.deps.Log.Warn("cluster.data_dir: cannot record which key limits are in force; after a restart during a change, other limits may apply here", "err", err)
		f.saved = &Policy{} // the write may still land, so the content is unknown
		return
	}
	f.saved = p
}
