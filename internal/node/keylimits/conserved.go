package keylimits

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

// This file gives the counter the members' parts of the conserved limits, and reports those that are idle.

func (s *Setting) setParts(core *replication.Core, now int64) {
	longest := keylimit.LongestFill(s.Limits)
	if s.Stated {
		longest = max(longest, time.Second)
	}
	core.SetParts(now, replication.Parts{Of: s.Parts, LongestFill: longest, NewCluster: s.Bootstrapped})
}

// timeToMeet is how long a node that serves stays ready while it waits for the parts of its first key limits, or of a new lineage.
const timeToMeet = 3 * time.Second

// statedLimits stands for the limits that callers of the limit API state, all of which are conserved.
const statedLimits = "(stated by callers)"

// conserved returns the names of the limits that refuse all requests when this node's side has no part of them.
func (s *Setting) conserved() (names []string) {
	for i := range s.Limits {
		if l := &s.Limits[i]; l.IsConserved() && !l.Shadow {
			names = append(names, l.Name)
		}
	}
	if s.Stated {
		names = append(names, statedLimits)
	}
	return names
}

// sideLocked returns the result of [replication.Core.IdleParts], or the whole if no part matters.
func (k *Keys) sideLocked() (part int64, idle []string) {
	running := k.running.Load()
	if running == nil || k.setting.Members == nil || k.leaving || k.setting.conserved() == nil {
		return count.Whole, nil
	}
	running.counter.With(func(core *replication.Core, _ int64) { part, idle = core.IdleParts() })
	return part, idle
}

// lacksPartLocked reports whether the conserved limits refuse all requests at this node.
func (k *Keys) lacksPartLocked() bool {
	part, _ := k.sideLocked()
	return part == 0 && k.deps.Now() >= k.meetsUntil
}

// idleParts returns nil unless some part has been idle for longer than a restart or a change takes.
func (k *Keys) idleParts() *api.IdleParts {
	k.mu.Lock()
	defer k.mu.Unlock()
	part, idle := k.sideLocked()
	idle = slices.DeleteFunc(idle, func(name string) bool { return name == k.deps.Name }) // it claims its part once it has met the others
	if !persists(&k.alarmState.idleSince, k.deps.Now(), part < count.Whole && len(idle) > 0) {
		return nil
	}
	return &api.IdleParts{Limits: k.setting.conserved(), Part: 1 - float64(part)/count.Whole, Nodes: idle}
}

// Unready says why the key limits, or the conserved ones, refuse all requests at this node, or returns "".
func (k *Keys) Unready() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.paused.Load() && k.setting.needsCounter() {
		return "this node refuses the requests under key limits until the members that it does not accept are upgraded or removed; subak members lists them"
	}
	if !k.lacksPartLocked() {
		return ""
	}
	return "no part of the key limits: a starting node gets its part once it has met a majority of the members; start them, or open UDP on the gossip port"
}
