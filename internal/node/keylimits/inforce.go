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
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// inForceFile exists only while a change of the key limits is not in force yet. A node stores only the
// epoch that it has adopted, so a restart would otherwise apply the raised limits.
const inForceFile = "key-limits-in-force.json"

// Policy is what an epoch says about key limits.
type Policy struct {
	Limits   []policy.Limit `json:"key_limits"`
	Calendar calendar.Spec  `json:"calendar"`
}

// InForce remembers the key limits that are in force on all nodes. It is not safe for concurrent use.
type InForce struct {
	deps   Deps
	policy *Policy // nil if it is not known
	loaded bool
	saved  *Policy // what the file has, or nil without one
}

// NewInForce returns one that reads its file at the first use.
func NewInForce(deps Deps) *InForce { return &InForce{deps: deps} }

// Active returns the setting for an epoch that is in force.
func (f *InForce) Active(p Policy) Setting {
	f.load()
	f.policy = &p
	f.save(nil)
	return Setting{Limits: p.Limits, Calendar: p.Calendar}
}

// Pending returns the setting for an epoch that this node has adopted, but that may still be abandoned.
// parent is nil if the node does not have the epoch before it. The calendar waits too, because another
// one could end a month early.
func (f *InForce) Pending(adopted Policy, parent *Policy) Setting {
	if f.load(); parent != nil {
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
	if f.saved = &(Policy{}); err == nil {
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
		err = os.Remove(f.path())
	} else {
		data, _ := json.Marshal(p) // it has been in an epoch
		err = atomicfile.Replace(atomicfile.File{Path: f.path(), Data: data})
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.deps.Log.Warn("cluster.data_dir: cannot record which key limits are in force; after a restart during a change, other limits may apply here", "err", err)
		return
	}
	f.saved = p
}
