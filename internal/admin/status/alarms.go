package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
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
	list = slices.Concat(api.AlarmOf(api.AlarmDuplicateNode, v.duplicateFault()), api.AlarmOf(api.AlarmStaleState, v.staleStateFault()), api.AlarmOf(api.AlarmDisk, v.diskFault()))
	for _, name := range v.Core.UnsavedPeers(v.Now) {
		list = append(list, api.PeerAlarm(api.AlarmDisk, name, PeerDiskFault([]string{name})))
	}
	list = slices.Concat(list, api.AlarmOf(api.AlarmNetwork, v.keyFault()), v.unreachableAlarms(), v.unstableAlarms(), v.Alarms, v.clockAlarms(), v.throttledAlarms(), v.droppedAlarms(), v.pinAlarms())
	// A fault of the network comes first, because it causes other alarms, whose advice is vaguer.
	if i := slices.IndexFunc(list, func(a api.Alarm) bool { return a.Kind == api.AlarmNetwork }); i > 0 {
		list = slices.Concat(list[i:i+1], list[:i], list[i+1:])
	}
	return list
}

// duplicateFault is zero unless another process uses this node's name.
func (v *view) duplicateFault() fault.Fault {
	t := v.Core.Duplicate()
	if !t.Yielded && !t.Recent(v.Now) {
		return fault.Fault{}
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
		return fault.New("%s. This process has deactivated itself: it admits nothing and sends nothing", seen).
			WithFix("stop the process that should not run, then restart the one that should")
	}
	return fault.New("%s. This process has taken the name over", seen).WithFix("stop one of the two, or give it another node.name")
}

// staleStateFault is zero unless the data directory held an outdated copy of the node's state.
func (v *view) staleStateFault() fault.Fault {
	if !v.Core.StateOutdated(v.Now) {
		return fault.Fault{}
	}
	return fault.New("the durable state in %s was an old copy: peers know of a later start of this node. "+
		"The copy is ignored; the node has its part of the limit again once most other nodes have seen its restart", v.Config.Cluster.DataDir).
		WithFix("do not restore backups of cluster.data_dir").WithID("old copy")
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
			list = append(list, api.PeerAlarm(api.AlarmClock, name, clockFault(name, b, v.Config)))
		}
	}
	if len(list) == known && known > 1 {
		for i, a := range list {
			a.Fault.Fix += " (this is true of all peers, so this node's own clock is probably wrong)"
			list[i] = api.PeerAlarm(a.Kind, a.Peer, a.Fault)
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

func clockFault(peer string, b drift.Bounds, cfg *config.Config) fault.Fault {
	least := b.LowPPM
	if b.Verdict == drift.Slow {
		least = -b.HighPPM
	}
	return fault.New("the clock of %s runs at least %.2f %% %s against this node's, and protocol.eps allows %v, so the two nodes do not lend to each other",
		peer, float64(least)/10_000, b.Verdict, cfg.Protocol.Eps).WithFix("correct that machine's clock, or raise protocol.eps above the drift on all nodes")
}

// DiskFault is zero unless the node cannot persist its state.
func DiskFault(c *core.Core, cfg *config.Config) fault.Fault {
	return unsavedFault(c, cfg.Cluster.DataDir, "free or replace")
}

func unsavedFault(c *core.Core, where, fix string) fault.Fault {
	failing, silent := c.Unsaved()
	if !failing {
		return fault.Fault{}
	}
	does := "the current shares and loans continue; new borrowers, restarted peers and new configurations have to wait"
	if silent {
		does = "this node sends nothing to its peers and serves on its own part of the limit"
	}
	switch auto := c.Document().Auto; {
	case auto == nil || auto.RemoveAfter == 0:
	case silent && !c.Ledger().Usable():
		does = "this node sends nothing to its peers, and joins again once it can save"
	default:
		does += "; if this lasts, the members may remove this node"
	}
	return fault.New("cannot save the durable state in %s: %s", where, does).WithFix("%s the disk of cluster.data_dir", fix).WithID(does)
}

// PeerDiskFault explains what waits for the named peers, which cannot save their state. It is zero
// if there are none.
func PeerDiskFault(names []string) fault.Fault {
	if len(names) == 0 {
		return fault.Fault{}
	}
	return fault.New("the disk of %s is full, hangs or is broken, so new configurations, changes of members and the confirmation of restarts may have to wait", Names(names)).
		WithFix("free or replace the disk of cluster.data_dir at %s", Names(names))
}

// blockingDisks names the failing disk of this node or else those of its peers, or is zero. A
// node that cannot save ignores new incarnations, and may send no rows, so running nodes look
// unreachable. Advice on unreachable nodes would then be wrong.
func (v *view) blockingDisks() fault.Fault {
	return cmp.Or(v.diskFault(), PeerDiskFault(v.Core.UnsavedPeers(v.Now)))
}

func (v *view) diskFault() fault.Fault {
	if v.DiskHangs {
		return unsavedFault(v.Core, v.Config.Cluster.DataDir+", because the disk hangs", "repair or replace")
	}
	return DiskFault(v.Core, v.Config)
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
		if !known || !a.MayBeNormal && v.Now-at >= alarmEvery {
			at = v.Now
			log := b.log.Error
			if a.MayBeNormal {
				log = b.log.Warn
			}
			log("alarm", "kind", string(a.Kind), "peer", a.Peer, "what", a.Words)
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
