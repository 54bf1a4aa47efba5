package node

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/enforce/descriptors"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/drift"
)

// An alarm is a problem that needs an operator: a twin, a drifting clock, a failing disk,
// an old state file, or no free file descriptors. It is logged when it begins, once a
// minute, and when it ends. It also shows in the status, the metrics and, if traffic
// should go elsewhere, the readiness.

// alarmEvery is the time between two log lines of one alarm.
const alarmEvery = int64(time.Minute)

type alarmKey struct {
	kind  api.AlarmKind
	peer  string
	worse bool // this process gave way to its twin
}

// alarms lists the active alarms. Loop only.
func (n *Node) alarms(now int64) (list []api.Alarm) {
	if words := n.twinWords(now); words != "" {
		list = append(list, api.Alarm{Kind: api.AlarmTwin, Words: words})
	}
	if words := n.memoryWords(now); words != "" {
		list = append(list, api.Alarm{Kind: api.AlarmMemory, Words: words})
	}
	if words := n.diskWords(); words != "" {
		list = append(list, api.Alarm{Kind: api.AlarmDisk, Words: words})
	}
	list = append(list, n.allowanceAlarms(now)...)
	list = append(list, n.usageAlarms()...)
	list = append(list, n.lineages.alarms(now)...)
	list = append(list, n.mishaps.alarms(now)...)
	if now < n.shortUntil.Load() {
		list = append(list, api.Alarm{Kind: api.AlarmDescriptors, Words: fmt.Sprintf(
			"out of file descriptors (the limit is %d): new client connections are closed, and new backend connections may fail. "+
				"Raise the limit (LimitNOFILE= in systemd, --ulimit nofile= in Docker), or set limits.connections on the listeners", descriptors.Limit())})
	}
	list = append(list, n.steeringAlarms(now)...)
	return append(list, n.clockAlarms(now)...)
}

// shortFor is how long the alarm for file descriptors outlasts the shortage: at the
// limit some are free now and then, and that is one incident.
const shortFor = int64(30 * time.Second)

// noteShortage raises the alarm for file descriptors. Any goroutine may call it.
func (n *Node) noteShortage() { n.shortUntil.Store(n.clock.Now() + shortFor) }

// logAlarms logs new, continuing and ended alarms. Loop only.
func (n *Node) logAlarms(now int64) {
	stands := map[alarmKey]int64{} // when it was logged last
	for _, a := range n.alarms(now) {
		if a.Kind == api.AlarmDisk {
			continue // logSaving does, with the system's error
		}
		key := alarmKey{a.Kind, a.Peer, a.Kind == api.AlarmTwin && n.core.Twin().Yielded}
		at, known := n.alarmed[key]
		if !known || now-at >= alarmEvery {
			at = now
			n.log.Error("alarm", "kind", string(a.Kind), "peer", a.Peer, "what", a.Words)
		}
		stands[key] = at
	}
	for key := range n.alarmed {
		other := key
		other.worse = !key.worse
		_, same := stands[key]
		_, turned := stands[other]
		if !same && !turned {
			n.log.Info("alarm is over", "kind", string(key.kind), "peer", key.peer)
		}
	}
	n.alarmed = stands
}

// twinWords says that another process uses this node's name.
func (n *Node) twinWords(now int64) string {
	t := n.core.Twin()
	if !t.Yielded && !t.Recent(now) {
		return ""
	}
	where := "its address is not known here"
	for _, c := range n.gossip.Conflicts() {
		if c.Name == n.cfg.Node.Name {
			where = "it is at " + c.Other
		}
	}
	seen := fmt.Sprintf("another process uses the name %s, last seen %s ago; %s",
		n.cfg.Node.Name, time.Duration(now-t.Last).Round(time.Second), where)
	if t.Yielded {
		return seen + ". This one gave way: it admits nothing and sends nothing; fix: stop the process that should not run, then restart the one that should"
	}
	return seen + ". This one has taken the name over; fix: stop one of the two, or give it another node.name"
}

// memoryWords says that the data directory held an old copy.
func (n *Node) memoryWords(now int64) string {
	if !n.core.MemoryOld(now) {
		return ""
	}
	return fmt.Sprintf("the durable state in %s was an old copy: peers know of a later start of this node. The copy is ignored; the node has its part of the limit again once most other nodes have heard from it; fix: do not restore backups of cluster.data_dir", n.cfg.Cluster.DataDir)
}

// diskWords says that the durable state cannot be saved.
func (n *Node) diskWords() string {
	failing, silent := n.core.Unsaved()
	if !failing {
		return ""
	}
	does := "the current shares and loans continue; new borrowers, restarted peers and new configurations have to wait"
	if silent {
		does = "this node sends nothing to its peers and serves on its own part of the limit"
	}
	return fmt.Sprintf("cannot save the durable state in %s: %s; fix: free or replace the disk of cluster.data_dir", n.cfg.Cluster.DataDir, does)
}

// clockAlarms names the peers whose clocks are proven wrong.
func (n *Node) clockAlarms(now int64) (list []api.Alarm) {
	known := 0
	for _, m := range n.core.Epoch().Roster {
		b := n.core.Clock(now, m.ID)
		if b.LowPPM != drift.NoLow {
			known++
		}
		if b.Verdict != drift.Within {
			name := n.core.NodeName(m.ID)
			list = append(list, api.Alarm{Kind: api.AlarmClock, Peer: name, Words: n.clockWords(name, b)})
		}
	}
	if len(list) == known && known > 1 {
		for i := range list {
			list[i].Words += " (this is true of all peers, so this node's own clock is probably wrong)"
		}
	}
	return list
}

func (n *Node) clockWords(peer string, b drift.Bounds) string {
	least := b.LowPPM
	if b.Verdict == drift.Slow {
		least = -b.HighPPM
	}
	return fmt.Sprintf("the clock of %s runs at least %.2f %% %s against this node's, and protocol.eps allows %v, so the two nodes do not lend to each other; "+
		"fix: correct that machine's clock, or raise protocol.eps above the drift on all nodes", peer, float64(least)/10_000, b.Verdict, n.cfg.Protocol.Eps)
}

// clockOf is a member's clock for the status, nil while nothing is known of it.
func clockOf(b drift.Bounds) *api.Clock {
	if b.LowPPM == drift.NoLow || b.HighPPM == drift.NoHigh {
		return nil
	}
	return &api.Clock{LowPPM: b.LowPPM, HighPPM: b.HighPPM, Verdict: b.Verdict.String()}
}
