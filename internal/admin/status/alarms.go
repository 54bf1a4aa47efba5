package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/drift"
	"github.com/subak-io/subak/internal/model/api"
)

// An alarm is a problem that needs an operator, such as two processes with one node name, a
// drifting clock, a failing disk, an outdated state file, or running out of file descriptors. An
// alarm is logged when it begins, then once a minute, and when it ends. It also appears in the
// status and the metrics. If the problem means that traffic should go to other nodes, the readiness
// probe fails too.

// alarmEvery is the time between two log lines of one alarm.
const alarmEvery = int64(time.Minute)

type alarmKey struct {
	kind    api.AlarmKind
	peer    string
	yielded bool // this process has stopped serving in favour of a duplicate node
}

// alarms lists the active alarms.
func (v *view) alarms() (list []api.Alarm) {
	list = []api.Alarm{{Kind: api.AlarmDuplicateNode, Words: v.duplicateWords()}, {Kind: api.AlarmStaleState, Words: v.staleStateWords()}, {Kind: api.AlarmDisk, Words: v.diskWords()}}
	list = slices.DeleteFunc(list, func(a api.Alarm) bool { return a.Words == "" })
	for _, name := range v.Core.UnsavedPeers(v.Now) {
		list = append(list, api.Alarm{Kind: api.AlarmDisk, Peer: name, Words: PeerDiskWords([]string{name})})
	}
	list = slices.Concat(list, v.unreachableAlarms(), v.Alarms, v.clockAlarms(), v.throttledAlarms(), v.droppedAlarms())
	// A fault of the network comes first, because it causes other alarms, whose advice is vaguer.
	if i := slices.IndexFunc(list, func(a api.Alarm) bool { return a.Kind == api.AlarmNetwork }); i > 0 {
		list = slices.Concat(list[i:i+1], list[:i], list[i+1:])
	}
	return list
}

// duplicateWords returns the alarm text if another process uses this node's name, and "" otherwise.
func (v *view) duplicateWords() string {
	t := v.Core.Duplicate()
	if !t.Yielded && !t.Recent(v.Now) {
		return ""
	}
	where := "its address is not known here"
	for _, c := range v.Gossip.Conflicts() {
		if c.Name == v.Config.Node.Name {
			where = "it is at " + c.Other
		}
	}
	seen := fmt.Sprintf("another process uses the name %s, last seen %s ago; %s",
		v.Config.Node.Name, time.Duration(v.Now-t.Last).Round(time.Second), where)
	if t.Yielded {
		return seen + ". This process has deactivated itself: it admits nothing and sends nothing; fix: stop the process that should not run, then restart the one that should"
	}
	return seen + ". This process has taken the name over; fix: stop one of the two, or give it another node.name"
}

// staleStateWords returns the alarm text if the data directory held an outdated copy of the node's
// state, and "" otherwise.
func (v *view) staleStateWords() string {
	if !v.Core.StateOutdated(v.Now) {
		return ""
	}
	return fmt.Sprintf("the durable state in %s was an old copy: peers know of a later start of this node. The copy is ignored; the node has its part of the limit again once most other nodes have seen its restart; fix: do not restore backups of cluster.data_dir", v.Config.Cluster.DataDir)
}

// clockAlarms returns an alarm for each peer whose clock provably drifts from this node's by more
// than protocol.eps.
func (v *view) clockAlarms() (list []api.Alarm) {
	known := 0
	for _, m := range v.Core.Epoch().Roster {
		b := v.Core.Clock(v.Now, m.ID)
		if b.LowPPM != drift.NoLow {
			known++
		}
		if b.Verdict != drift.Within {
			name := v.Core.NodeName(m.ID)
			list = append(list, api.Alarm{Kind: api.AlarmClock, Peer: name, Words: clockWords(name, b, v.Config)})
		}
	}
	if len(list) == known && known > 1 {
		for i := range list {
			list[i].Words += " (this is true of all peers, so this node's own clock is probably wrong)"
		}
	}
	return list
}

// clockOf converts the drift bounds of a peer's clock for the status. It returns nil until both
// bounds are known.
func clockOf(b drift.Bounds) *api.Clock {
	if b.LowPPM == drift.NoLow || b.HighPPM == drift.NoHigh {
		return nil
	}
	return &api.Clock{LowPPM: b.LowPPM, HighPPM: b.HighPPM, Verdict: b.Verdict.String()}
}

func clockWords(peer string, b drift.Bounds, cfg *config.Config) string {
	least := b.LowPPM
	if b.Verdict == drift.Slow {
		least = -b.HighPPM
	}
	return fmt.Sprintf("the clock of %s runs at least %.2f %% %s against this node's, and protocol.eps allows %v, so the two nodes do not lend to each other; "+
		"fix: correct that machine's clock, or raise protocol.eps above the drift on all nodes", peer, float64(least)/10_000, b.Verdict, cfg.Protocol.Eps)
}

// DiskWords returns the alarm text if the node cannot persist its state, and "" otherwise.
func DiskWords(c *core.Core, cfg *config.Config) string {
	return unsavedWords(c, cfg.Cluster.DataDir, "free or replace")
}

func unsavedWords(c *core.Core, where, fix string) string {
	failing, silent := c.Unsaved()
	if !failing {
		return ""
	}
	does := "the current shares and loans continue; new borrowers, restarted peers and new configurations have to wait"
	if silent {
		does = "this node sends nothing to its peers and serves on its own part of the limit"
	}
	return fmt.Sprintf("cannot save the durable state in %s: %s; fix: %s the disk of cluster.data_dir", where, does, fix)
}

// PeerDiskWords explains what waits for the named peers, which cannot save their state. It returns
// "" if there are none.
func PeerDiskWords(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("the disk of %s is full, hangs or is broken, so new configurations, changes of members and the confirmation of restarts may have to wait; "+
		"fix: free or replace the disk of cluster.data_dir at %[1]s", Names(names))
}

// blockingDiskWords names the failing disk of this node or else those of its peers, or returns "". A
// node that cannot save ignores new incarnations, and may send no rows, so running nodes look
// unreachable. Advice on unreachable nodes would then be wrong.
func (v *view) blockingDiskWords() string {
	return cmp.Or(v.diskWords(), PeerDiskWords(v.Core.UnsavedPeers(v.Now)))
}

func (v *view) diskWords() string {
	if v.DiskHangs {
		return unsavedWords(v.Core, v.Config.Cluster.DataDir+", because the disk hangs", "repair or replace")
	}
	return DiskWords(v.Core, v.Config)
}

// logAlarms logs new, continuing and ended alarms.
func (b *Reporter) logAlarms(v *view) {
	active := map[alarmKey]int64{} // when each active alarm was last logged
	for _, a := range v.alarms() {
		if a.Kind == api.AlarmDisk && a.Peer == "" || a.Kind == api.AlarmApart {
			continue // logged elsewhere: the node's own disk by its outbox, and split replicas by dropin.PeerWatch
		}
		key := alarmKey{a.Kind, a.Peer, a.Kind == api.AlarmDuplicateNode && v.Core.Duplicate().Yielded}
		at, known := b.alarmed[key]
		if !known || v.Now-at >= alarmEvery {
			at = v.Now
			b.log.Error("alarm", "kind", string(a.Kind), "peer", a.Peer, "what", a.Words)
		}
		active[key] = at
	}
	for key := range b.alarmed {
		other := key
		other.yielded = !key.yielded
		_, same := active[key]
		_, turned := active[other]
		if !same && !turned {
			b.log.Info("alarm is over", "kind", string(key.kind), "peer", key.peer)
		}
	}
	b.alarmed = active
}
