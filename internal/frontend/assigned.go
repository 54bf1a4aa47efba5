package frontend

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
)

// Envoys keep spending their quotas while the node restarts. A node that knows nothing of
// them has to leave its whole base unused until they have run out. So it notes them in its
// data directory before they leave, and its next life renews them without a gap.
//
// The note is not synced to disk. It counts only for a few seconds and only on the machine
// and boot that wrote it, which also rules out old copies.

const quotaRecordFile = "quotas.json"

// quotaRecord is the content of that file.
type quotaRecord struct {
	At        int64                         `json:"at_ns"` // lease clock
	Wall      time.Time                     `json:"wall"`
	TTL       time.Duration                 `json:"ttl_ns"` // the longest that may be in force
	Delegated map[string]allocator.Rate     `json:"carved"` // by budget: all that Envoys may be spending
	Own       map[string]allocator.Rate     `json:"own"`    // by budget: the base less what is lent
	Frontends map[string][]quota.Assignment `json:"doors"`
}

// spendable returns how long after the node's end Envoys may still use their quotas.
func (a *quotaRecord) spendable() time.Duration { return quota.Config{TTL: a.TTL}.Hold() }

// validFor returns how long the note is valid. It is written once a second.
func (a *quotaRecord) validFor() time.Duration { return a.spendable() + time.Second }

// fresh reports whether both clocks agree that the note was written moments ago.
func (a *quotaRecord) fresh(now int64, wall time.Time) bool {
	age := time.Duration(now - a.At)
	return age >= 0 && age < a.validFor() && (wall.Sub(a.Wall)-age).Abs() < time.Second
}

// formerQuotas sums the note up for the core. The node may have lent more after it wrote the
// note, but nothing of what it was renewing.
func (a *quotaRecord) formerQuotas() map[string]core.FormerQuotas {
	renewed := map[string]allocator.Rate{}
	for _, list := range a.Frontends {
		for _, x := range list {
			if x.TTL == a.TTL {
				renewed[x.Budget] += x.Rate
			}
		}
	}
	all := map[string]core.FormerQuotas{}
	for budget, delegated := range a.Delegated {
		all[budget] = core.FormerQuotas{Delegated: delegated, Own: min(renewed[budget], a.Own[budget])}
	}
	return all
}

// fit shrinks the assignments to the reserved rates. That is needed if the node had
// borrowed, because loans end with the life that took them.
func (a *quotaRecord) fit(reserved map[string]allocator.Rate) {
	byBudget := map[string][]*quota.Assignment{}
	for _, list := range a.Frontends {
		for i := range list {
			x := &list[i]
			if x.TTL != a.TTL { // a shorter one may rest on a loan that ends before the others do
				x.Rate = 0
			}
			byBudget[x.Budget] = append(byBudget[x.Budget], x)
		}
	}
	for budget, list := range byBudget {
		quota.Fit(list, reserved[budget])
	}
}

// quotaRecorder keeps the file for all doors.
type quotaRecorder struct {
	deps      Deps
	path      string // "" without a data directory
	formerEnd int64  // when the quotas of a former life have run out; set before the doors open

	mu      sync.Mutex
	former  quotaRecord // of the life before; each door takes its part once
	current quotaRecord
	written bool  // the file is up to date
	warned  bool  // that it cannot be written
	staleAt int64 // when the last file that was written stops counting
}

func newQuotaRecorder(cfg *config.Config, deps Deps) *quotaRecorder {
	q := &quotaRecorder{deps: deps}
	if dir := cfg.Cluster.DataDir; dir != "" {
		q.path = filepath.Join(dir, quotaRecordFile)
	}
	return q
}

// DelegatedBefore returns how long after a start proxies may use quotas of a former life. It
// cannot know of quota doors that were removed from the file in between.
func DelegatedBefore(cfg *config.Config) (longest time.Duration) {
	for i := range cfg.Envoy {
		if e := &cfg.Envoy[i]; e.Quota.Enabled {
			longest = max(longest, quota.Config{TTL: e.Quota.TTL}.Hold())
		}
	}
	if ttl, err := cfg.ProxyTTL(); err == nil && slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool { return l.Quota.Enabled }) {
		longest = max(longest, quota.Config{TTL: ttl}.Hold())
	}
	return longest
}

// LoadQuotas reads the note of the life before and removes it, since this life will
// outdate it. It must come before the first Set.
func (m *Manager) LoadQuotas(c *core.Core, provisional bool) {
	q := m.planners.recorder
	q.formerEnd = q.deps.Now() + int64(DelegatedBefore(m.planners.startConfig))
	var a quotaRecord
	raw, err := os.ReadFile(q.path)
	if err != nil || json.Unmarshal(raw, &a) != nil {
		return
	}
	removed := os.Remove(q.path) == nil
	now := q.deps.Now()
	if !removed || provisional || a.TTL <= 0 || a.TTL > quota.TTLMax || !a.fresh(now, time.Now()) {
		return
	}
	a.fit(c.ReserveKnown(now, a.formerQuotas(), a.spendable()))
	q.former, q.current.TTL = a, a.TTL
	if len(a.Delegated) == 0 {
		q.formerEnd = now
	}
}

// connect gives the quota service of a name its former assignments, and the file.
func (q *quotaRecorder) connect(name string, deps *quota.Deps) {
	if deps.AnswerFrom = q.formerEnd; q.path == "" {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	deps.Former, deps.FormerAt = q.former.Frontends[name], q.former.At
	delete(q.former.Frontends, name)
	deps.Note = func(list []quota.Assignment) bool { return q.record(name, list) }
}

// record writes the file and reports whether the assignments may leave.
func (q *quotaRecorder) record(name string, list []quota.Assignment) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := &q.current
	if a.Frontends == nil {
		a.Frontends = map[string][]quota.Assignment{}
	}
	a.Frontends[name] = list
	for _, x := range list {
		a.TTL = max(a.TTL, x.TTL)
	}
	if a.TTL <= quota.ReportInterval {
		return true // these run out before an Envoy is back: not worth waiting for a disk
	}
	a.At, a.Wall = q.deps.Now(), time.Now()
	a.Delegated, a.Own = map[string]allocator.Rate{}, map[string]allocator.Rate{}
	for _, b := range q.deps.Budgets() {
		if rate := b.Limiter.Carved(a.At, nil); rate > 0 {
			a.Delegated[b.Name], a.Own[b.Name] = rate, b.Limiter.Lasting()
		}
	}
	err := a.write(q.path)
	if q.written = err == nil; q.written {
		q.staleAt, q.warned = a.At+int64(a.validFor()), false
		return true
	}
	if !q.warned {
		q.warned = true
		q.deps.Log.Warn("cannot save the Envoys' quotas in cluster.data_dir: a restart of this node will interrupt them", "err", err)
	}
	err = os.Remove(q.path) // an outdated note must not be believed
	return err == nil || errors.Is(err, fs.ErrNotExist) || a.At >= q.staleAt
}

// recordNone spares the next life from waiting for quotas, if they have all run out. The doors
// must be drained.
func (q *quotaRecorder) recordNone() {
	now := q.deps.Now()
	delegated := func(b gate.Budget) bool { return b.Limiter.Carved(now, nil) > 0 }
	if q.path == "" || now < q.formerEnd || slices.ContainsFunc(q.deps.Budgets(), delegated) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	note := quotaRecord{At: now, Wall: time.Now(), TTL: quota.ReportInterval} // the TTL only sets how long the note is valid
	_ = note.write(q.path)                                                    // without it, the next life waits
}

func (q *quotaRecorder) upToDate() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.written
}

func (a *quotaRecord) write(path string) error {
	raw, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return atomicfile.ReplaceUnsynced(atomicfile.File{Path: path, Data: raw})
}
