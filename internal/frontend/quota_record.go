package frontend

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
)

// quotaRecordFile is the file in the data directory that records the quotas assigned to Envoys.
//
// Envoys keep spending their quotas while the node restarts. Without a record of those quotas, the
// restarted node would have to leave its entire base (guaranteed) rate unused until they have
// expired. The node therefore records assignments before it sends them, and after a restart it
// renews them without interruption.
//
// The file is not synced to disk. It is valid only for a few seconds, and only on the machine and
// during the boot in which it was written, so a restored old copy is ignored.

const quotaRecordFile = "quotas.json"

// quotaRecord is the content of quotaRecordFile.
type quotaRecord struct {
	At        int64                         `json:"at_ns"` // lease clock
	Wall      time.Time                     `json:"wall"`
	TTL       time.Duration                 `json:"ttl_ns"` // the longest TTL of an assignment that may still be valid
	Delegated map[string]allocator.Rate     `json:"carved"` // by budget: the total rate that Envoys may be spending
	Own       map[string]allocator.Rate     `json:"own"`    // by budget: the node's base rate minus its loans to peers
	Frontends map[string][]quota.Assignment `json:"doors"`
}

// spendable returns how long Envoys may keep using their quotas after the node stops.
func (a *quotaRecord) spendable() time.Duration { return quota.Config{TTL: a.TTL}.Hold() }

// validFor returns how long the record is valid after it was written. It is rewritten once a
// second.
func (a *quotaRecord) validFor() time.Duration { return a.spendable() + time.Second }

// fresh reports whether the record is still valid according to both the lease clock and the wall
// clock.
func (a *quotaRecord) fresh(now int64, wall time.Time) bool {
	age := time.Duration(now - a.At)
	return age >= 0 && age < a.validFor() && (wall.Sub(a.Wall)-age).Abs() < time.Second
}

// formerQuotas summarizes the record by budget, so that the node's core can reserve the rates after
// a restart. Own is capped at the rate of the quotas that were being renewed. After writing the
// record the node may have lent more capacity to its peers, but never the capacity behind those
// quotas.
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

// fit shrinks the recorded assignments to the rates that the node's core could reserve after the
// restart. Those rates are lower if the node had borrowed capacity from its peers, because such
// loans do not survive a restart.
func (a *quotaRecord) fit(reserved map[string]allocator.Rate) {
	byBudget := map[string][]*quota.Assignment{}
	for _, list := range a.Frontends {
		for i := range list {
			x := &list[i]
			if x.TTL != a.TTL { // an assignment with a shorter TTL may be backed by a loan that ends early
				x.Rate = 0
			}
			byBudget[x.Budget] = append(byBudget[x.Budget], x)
		}
	}
	for budget, list := range byBudget {
		quota.Fit(list, reserved[budget])
	}
}

// quotaRecorder maintains quotaRecordFile for all frontends.
type quotaRecorder struct {
	deps      Deps
	path      string // "" without a data directory
	writes    *volume.Lane
	formerEnd int64 // when the quotas assigned before the restart expire; set before the frontends open

	mu      volume.Mutex
	former  quotaRecord // the record from before the restart; each frontend removes its entry when it opens
	current quotaRecord
	written bool  // the file is up to date
	warned  bool  // a failure to write the file has been logged
	staleAt int64 // when the last record that was written expires
}

func newQuotaRecorder(cfg *config.Config, deps Deps) *quotaRecorder {
	q := &quotaRecorder{deps: deps, writes: deps.Volume.Lane(volume.Prompt)}
	if dir := cfg.Cluster.DataDir; dir != "" {
		q.path = filepath.Join(dir, quotaRecordFile)
	}
	return q
}

// DelegatedBefore returns how long after the node starts proxies may still use quotas that it
// assigned before the restart. The result is derived from cfg, so it misses a quota service that
// was removed from the configuration during the restart.
func DelegatedBefore(cfg *config.Config) (longest time.Duration) {
	for i := range cfg.Envoy {
		if e := &cfg.Envoy[i]; e.Quota.Enabled {
			longest = max(longest, quota.Config{TTL: e.Quota.TTL}.Hold())
		}
	}
	if ttl, err := cfg.ProxyTTL(); err == nil && listenersAssignQuotas(cfg) {
		longest = max(longest, quota.Config{TTL: ttl}.Hold())
	}
	return longest
}

func listenersAssignQuotas(cfg *config.Config) bool {
	return slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool { return l.Quota.Enabled })
}

// DelegatesToEnvoy reports whether the node has a quota service for Envoy.
func DelegatesToEnvoy(cfg *config.Config) bool {
	return slices.ContainsFunc(cfg.Envoy, func(e config.Envoy) bool { return e.Quota.Enabled })
}

// LoadQuotas reads the quota record that the node wrote before it restarted, and reserves the
// recorded rates. It deletes the file, because new assignments will make it obsolete. It must be
// called before the first Set.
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

// connect gives the named quota service its assignments from the previous incarnation, and a
// callback that records new ones.
func (q *quotaRecorder) connect(name string, deps *quota.Deps) {
	deps.AnswerFrom = q.formerEnd
	if q.path == "" {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	deps.Former, deps.FormerAt = q.former.Frontends[name], q.former.At
	delete(q.former.Frontends, name)
	deps.Note = func(list []quota.Assignment) bool { return q.record(name, list) }
}

// record writes a frontend's assignments to the file, and reports whether it is safe to send them
// to the proxies.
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
		return true // skip the disk write: quotas this short expire before an Envoy could reconnect after a restart
	}
	a.At, a.Wall = q.deps.Now(), time.Now()
	a.Delegated, a.Own = map[string]allocator.Rate{}, map[string]allocator.Rate{}
	for _, b := range q.deps.Budgets() {
		if rate := b.Limiter.Schedule().Delegated(a.At, nil); rate > 0 {
			a.Delegated[b.Name], a.Own[b.Name] = rate, b.Limiter.Schedule().Lasting()
		}
	}
	err := q.write(a)
	if q.written = err == nil; q.written {
		q.staleAt, q.warned = a.At+int64(a.validFor()), false
		return true
	}
	if errors.Is(err, volume.ErrOverdue) { // the record may still land, and a restart would then rely on it
		q.staleAt = a.At + int64(a.validFor())
	}
	if !q.warned {
		q.warned = true
		q.deps.Log.Warn("cannot save the Envoys' quotas in cluster.data_dir: a restart of this node will interrupt them", "err", err)
	}
	// Remove the outdated record, so that the node does not rely on it after a restart.
	err = q.writes.Do(func() error { return os.Remove(q.path) })
	return err == nil || errors.Is(err, fs.ErrNotExist) || a.At >= q.staleAt
}

// recordNone writes an empty quota record if all quotas have expired, so that after a restart the
// node need not wait for any to expire. The frontends must have been drained.
func (q *quotaRecorder) recordNone() {
	now := q.deps.Now()
	delegated := func(b gate.Budget) bool { return b.Limiter.Schedule().Delegated(now, nil) > 0 }
	if q.path == "" || now < q.formerEnd || slices.ContainsFunc(q.deps.Budgets(), delegated) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	note := quotaRecord{At: now, Wall: time.Now(), TTL: quota.ReportInterval} // the TTL only sets how long the record is valid
	// If this fails, the restarted node only waits for old quotas to expire, which is safe.
	_ = q.write(&note)
}

func (q *quotaRecorder) upToDate() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.written
}

func (q *quotaRecorder) write(a *quotaRecord) error {
	raw, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return q.writes.Do(func() error { return atomicfile.ReplaceUnsynced(atomicfile.File{Path: q.path, Data: raw}) })
}
