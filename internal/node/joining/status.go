package joining

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// regroupedFor is how long the "regrouped" alarm lasts. It is raised when nodes that have lost
	// their majority found a new cluster (lineage).
	regroupedFor = int64(10 * time.Minute)
	// witnessAlarmAfter is how long requests to the witness may fail before an alarm is raised.
	witnessAlarmAfter = time.Minute
)

func (l *Manager) logEvents(now int64) {
	e, log := l.agent.Status(now).Events, l.deps.Log
	if e.Merges > l.logged.Merges {
		log.Warn("two clusters with this name have connected: this node has left its own cluster, and merged its counts into the other")
	}
	if e.Regroups > l.logged.Regroups {
		log.Warn("no majority was running: the nodes that reach each other have formed a new cluster (lineage)", "from_the_file", e.FromFile)
		if e.FromFile && l.witness != nil {
			l.witness.reportEmptied()
		}
	}
	if e.StartedEmpty && !l.logged.StartedEmpty {
		log.Warn(api.StartedEmptyWords)
	}
	if e.RecordsLost > 0 && l.logged.RecordsLost == 0 {
		log.Error("the record at the witness is damaged, and is rebuilt from the state of the running nodes")
	}
	if e.Err != nil && l.logged.Err == nil {
		log.Error("cannot begin a new lineage", "err", e.Err)
	}
	l.logged = e
}

// Regroups returns how often this process has founded a new cluster because no majority of the old
// one was reachable. Call it only on the main loop.
func (l *Manager) Regroups() int { return l.logged.Regroups }

// Merges returns how often this process has left its lineage to join another. Call it only on the
// main loop.
func (l *Manager) Merges() int { return l.logged.Merges }

// Alarms reports a second cluster with the same name, a recent recovery without a majority, and a
// failing witness.
func (l *Manager) Alarms(now int64) (list []api.Alarm) {
	s := l.agent.Status(now)
	if s.Rivals != nil {
		list = append(list, api.NewAlarm(api.AlarmSplit, fault.New(
			"a second cluster has this name and key, and a limit of its own: %s. The two merge by themselves, unless the one that wins does not list the other's nodes, "+
				"or neither has a majority; fix, if this lasts: save a snapshot of the wrong nodes, and restart them with new data directories. "+
				"If they must be a separate cluster, make that a first start, with their own cluster.name and gossip key", status.Names(s.Rivals))))
	}
	if s.Regroups > 0 && now-s.RegroupedAt < regroupedFor && l.witness == nil {
		what := "the reachable nodes had no majority, and continued without the others, whose reserved parts of the allowances count as spent (see subak correct)"
		if s.FromFile {
			what = "no reachable node had a stored configuration (epoch), so the cluster started from the file. Unless this is the first start, changes since the file and the allowances' counts are lost"
		}
		alarm := api.NewAlarm(api.AlarmRegrouped, fault.New(
			"%s ago %s. If other nodes still run behind a partition, they have a second limit until the partition heals", status.Seconds(now-s.RegroupedAt), what).
			WithFix("check that they are gone").WithID(what))
		alarm.MayBeNormal = s.FromFile // a first start looks the same as the loss of all nodes
		list = append(list, alarm)
	}
	if s.WitnessErr != nil && s.WitnessFor >= witnessAlarmAfter {
		list = append(list, api.NewAlarm(api.AlarmWitness, fault.Of(s.WitnessErr).WithPrefix(
			"the witness has failed for %s. The limit holds, but a lost majority cannot be replaced: ", status.Seconds(int64(s.WitnessFor))).WithID("witness")))
	}
	return list
}

// regroupReason explains what nodes without a majority are waiting for before they found a new
// lineage.
func (l *Manager) regroupReason(now int64) string {
	s := l.agent.Status(now)
	const begin = "the nodes that reach each other form a new cluster "
	names := status.Names(s.Obstacle.Names)
	switch {
	case s.WitnessErr != nil:
		return begin + "once the witness works: " + s.WitnessErr.Error()
	case s.Err != nil:
		return "a new lineage cannot begin: " + s.Err.Error()
	case s.Obstacle.Kind == lineage.Incompatible:
		return begin + "once all are upgraded and have the same membership.without_majority; these do not: " + names
	case s.Obstacle.Kind == lineage.Absent:
		return begin + "once all listed nodes run; start these: " + names
	case s.Obstacle.Kind == lineage.Outnumbered:
		return begin + "once they are more than half of the addresses of gossip.seeds; unreachable: " + names
	case s.Obstacle.Kind == lineage.NoWitness:
		return begin + "once the witness answers " + s.Leader
	case s.Obstacle.Kind == lineage.PodsRun:
		return begin + "once these pods answer or have ended: " + names + "; delete them if they cannot run"
	case s.Pledged:
		return "this node forms a new cluster after a term, with all reachable nodes"
	}
	return begin + fmt.Sprintf("when no majority has been reachable for %v", l.deps.Config.Membership.RemoveAfter)
}

// provisionalReason explains why a provisional node is not ready.
func (l *Manager) provisionalReason(now int64) fault.Fault {
	switch j := l.joiner; {
	case !j.network.Fault.IsZero():
		return j.network.Fault.WithPrefix("no epoch yet: ")
	// Advice to bootstrap would create a second cluster if the seeds are running behind a firewall.
	case j.stage == noPeers && !j.network.Conclusive && !l.founder && !l.deps.Config.Membership.WithoutMajority.Recovers():
		return fault.New("no epoch yet: this node has none stored, and it has not reached a peer to ask; it is testing the network to gossip.seeds")
	}
	return fault.Fault{What: l.waitReason(now) + l.joiner.silence()}
}

// waitReason explains what a provisional node waits for, assuming that the network works.
func (l *Manager) waitReason(now int64) string {
	s, j := l.agent.Status(now), l.joiner
	switch {
	case s.Yielded && !s.Pledged:
		return "no epoch yet: this node has left its cluster for another of the same name, and asks its new peers"
	case j.stage > noLineage:
		return j.reason()
	case s.FirstStart && j.stage == noLineage:
		return "no epoch yet: neither this node nor its peers have one stored; " + l.firstStartReason(s)
	case s.Pledged:
		return "no epoch yet: no majority runs; " + l.regroupReason(now)
	case l.deps.Config.Membership.WithoutMajority.Recovers() && !l.founder:
		return "no epoch yet: no cluster with a majority was found (check gossip.seeds); " + l.regroupReason(now) + j.duplicate
	case !l.deps.Config.Nodes.Auto():
		return j.reason()
	case l.founder && s.MetCluster:
		return "no epoch yet: the cluster that this node met no longer answers, so this node does not found a new one; if all its nodes are gone, restart this one"
	case l.founder:
		return "no epoch yet: looking for a running cluster for a few seconds, before founding a new one"
	}
	if c := l.deps.Config; c.Cluster.State == config.New && !l.hadState && c.Membership.Founder != c.Node.Name {
		return fmt.Sprintf("no epoch yet: waiting for %s to found the cluster; if this lasts, check gossip.seeds, and that %[1]s runs with --bootstrap --founder %[1]s", c.Membership.Founder)
	}
	const none = "no epoch yet: no running cluster was found; check gossip.seeds. If the cluster is new, or all its nodes are gone, "
	if j.bootstrapFile != "" {
		return none + "write one node's name to its " + j.bootstrapFile + " (in Kubernetes: kubectl annotate pod NAME subak.io/bootstrap=NAME)"
	}
	return none + "start one node with --bootstrap --founder NAME, where NAME is its own; or set membership.without_majority: " + string(config.Regroup)
}

// firstStartReason explains what nodes without state wait for before they form a cluster.
func (l *Manager) firstStartReason(s lineage.Status) string {
	const begin = "they form a new cluster "
	withoutAll := "start the others with --bootstrap once"
	if file := l.joiner.bootstrapFile; file != "" {
		withoutAll = "write true to " + file + " on the others (in Kubernetes: kubectl annotate pods NAME... subak.io/bootstrap=true)"
	}
	names := status.Names(s.Obstacle.Names)
	switch s.Obstacle.Kind {
	case lineage.Absent:
		return begin + "once all listed nodes run; start " + names + ". If the cluster is new and cannot wait for that, " + withoutAll
	case lineage.NotEmpty:
		return begin + "once all have the same nodes and limits, and none has known an earlier cluster; that is not so at " + names + ", so compare its file with that of " + s.Leader + ", and restart it"
	}
	return begin + "in a few seconds, unless a running one is found"
}

// duplicateHint returns a suffix for the readiness message if the peers already have a member with
// this node's name at another address. Otherwise it returns "".
func (l *Manager) duplicateHint() string {
	for _, c := range l.gossip.Conflicts() {
		if c.Name == l.deps.Config.Node.Name && time.Since(c.Last) < 30*time.Second { // every contact with a seed updates c.Last
			return fmt.Sprintf("; the cluster already knows a node named %s at %s. If that node is dead, this node replaces it in a few seconds; "+
				"if it is running, stop one of the two or give this one another name", c.Name, c.Other)
		}
	}
	return ""
}

// Status returns the messages about joining that the node's status shows.
func (l *Manager) Status(now int64) status.Lineage {
	w := status.Lineage{Regroup: l.regroupReason(now), Duplicate: l.duplicateHint(), Regrouping: l.agent.Status(now).Regrouping, StartedEmpty: l.logged.StartedEmpty}
	if l.joiner != nil {
		w.Stopped = l.provisionalReason(now)
	}
	return w
}
