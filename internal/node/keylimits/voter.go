package keylimits

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// This file handles a node that cannot catch up on strict counts, and therefore cannot vote. The
// node reports a gap (a possible data loss), and resumes voting once the absent nodes return, their
// counts expire, or the loss is accepted.

// Recovery describes the membership.without_majority setting, which may let nodes resume without an
// operator.
type Recovery struct {
	Mode string // "regroup", "witness", or "" to wait
	// After is how long the node waits to catch up before it accepts the loss automatically.
	After time.Duration
	// Partitions is set if the absent nodes may still be running behind a network partition.
	Partitions bool
}

const (
	// Prefixes of the IDs of gaps (records of possible data loss). A node that waits for absent
	// nodes' counts has lost nothing yet, so its gap closes when the wait ends. If it continues
	// without those counts, the gap stays open until an operator accepts the loss.
	waitPrefix = "strict-wait-"
	lossPrefix = "strict-loss-"
	// lossShownFor is the minimum duration of a loss alarm, even if all limits have shorter
	// periods.
	lossShownFor = 10 * time.Minute
)

// voteWatch is the state of watchVote. Other goroutines may read only longest.
type voteWatch struct {
	blockedSince int64  // by Deps.Now; 0 unless the node is waiting for absent nodes' counts
	gapID        string // the ID under which the current wait was reported as a possible data loss, or ""
	firstStart   bool   // the cluster is new, so the absent nodes have no counts
	regroups     int    // the value of Setting.Regroups that has already been handled
	merges       int    // the same for Setting.Merges
	longest      atomic.Int64
}

func hasStrict(limits []policy.Limit) bool {
	return slices.ContainsFunc(limits, func(l policy.Limit) bool { return l.Strict && !l.Shadow })
}

// longestStrictPeriod returns the longest period of any active strict limit, including its plans,
// configured keys and overrides. It returns 0 if no limit is strict.
func (k *Keys) longestStrictPeriod() (longest time.Duration) {
	limits := k.service.Limits()
	if limits == nil {
		return 0
	}
	for _, e := range limits.Entries {
		if !e.Strict || e.Shadow {
			continue
		}
		include := func(a policy.Allowed) { longest = max(longest, e.LongestPeriod(&a)) }
		for _, a := range e.All() {
			include(a)
		}
		if k.admin != nil {
			k.admin.EachOverride(e.Name, include)
		}
	}
	return longest
}

// watchVote checks once a second whether this node can vote on strict counts. The caller must not
// hold k.mu: reporting a possible data loss calls the durable.Driver, which calls Progress, and
// that locks k.mu.
func (k *Keys) watchVote(r *run) {
	k.mu.Lock()
	s := k.setting
	leftBehind := r.leftBehind
	hadStrict := r.hadStrict
	k.mu.Unlock()
	w := &r.vote
	if s.Members == nil {
		return
	}
	if s.Regroups > w.regroups {
		w.regroups = s.Regroups
		if len(leftBehind) > 0 && hasStrict(s.Limits) {
			isSelf := func(name string) bool { return name == k.deps.Name } // the new roster begins with its founder alone
			k.reportLoss("had no majority, and began the cluster anew, possibly", slices.DeleteFunc(slices.Clone(leftBehind), isSelf))
		}
	}
	//mutant:merge-is-reported set false
	if s.Merges > w.merges {
		w.merges = s.Merges
		if hadStrict && k.deps.Recovery.Partitions {
			k.reportMerge()
		}
	}
	var v replication.VoterStatus
	r.counter.With(func(core *replication.Core, now int64) { v = core.VoterStatus(now) })
	switch {
	case v.CaughtUp:
		k.endWait(w)
		w.blockedSince, w.firstStart = 0, false
		w.longest.Store(0)
	case v.Blocked:
		if w.blockedSince == 0 {
			w.blockedSince, w.firstStart = k.deps.Now(), s.Bootstrapped && v.Fresh
		}
		k.whileBlocked(r, v)
	}
	k.recoverAbandoned(w, s.Members, v.CaughtUp)
}

func (k *Keys) whileBlocked(r *run, v replication.VoterStatus) {
	w, longest := &r.vote, k.longestStrictPeriod()
	w.longest.Store(int64(longest))
	if w.firstStart {
		longest = 0
	}
	var serves, resumed bool
	r.counter.With(func(core *replication.Core, now int64) {
		serves = core.ResumeIfExpired(now, longest) || longest == 0 || core.ServesStrict(now, longest)
	})
	accept := func(core *replication.Core, now int64) { resumed = core.AcceptLoss(now) }
	switch waited := k.deps.Now() - w.blockedSince; {
	case serves:
		k.endWait(w)
	case w.gapID != "" && k.deps.Gaps.Accepted(w.gapID):
		r.counter.With(accept)
		if resumed {
			k.deps.Log.Warn("strict key limits: an operator has accepted the loss, so this node votes again", "loss", w.gapID, "absent", v.Absent)
			w.gapID = ""
		}
	case waited < alarmAfter:
	case k.deps.Recovery.Mode != "" && waited >= int64(k.deps.Recovery.After):
		r.counter.With(accept)
		if resumed {
			k.endWait(w)
			k.reportLoss("could not catch up, and went on", v.Absent)
		}
	case !slices.ContainsFunc(k.deps.Gaps.List(durable.KeyCounts), func(g durable.Gap) bool { return g.ID == w.gapID && time.Now().Before(g.Expires) }):
		w.gapID = gapID(waitPrefix, k.deps.Name)
		k.deps.Gaps.Report(durable.Gap{ID: w.gapID, Kind: durable.KeyCounts, Cause: k.waitCause(v), Expires: time.Now().Add(replication.Expiry(longest))})
	}
}

func (k *Keys) waitCause(v replication.VoterStatus) string {
	const orAccept = "If you accept the loss instead, they serve at once, and keys may use those counts again"
	if v.TableFull {
		return fmt.Sprintf("strict key limits refuse requests: node %s had no room for all counts of the other nodes. "+
			"Raise node.key_table and restart it, and nothing is lost. %s", k.deps.Name, orAccept)
	}
	return fmt.Sprintf("strict key limits refuse requests: node %s has restarted or has new peers, and waits for the counts of %s. "+
		"Start or reconnect what is missing, and nothing is lost; a limit also resumes when its whole period has passed. %s", k.deps.Name, namesOf(v.Absent), orAccept)
}

func namesOf(absent []string) string {
	if len(absent) == 0 {
		return "its former peers"
	}
	return status.Names(absent)
}

// reportLoss reports a possible data loss because this node resumed voting automatically, without
// the counts of the absent nodes.
func (k *Keys) reportLoss(what string, absent []string) {
	cause := fmt.Sprintf("strict key limits may be exceeded: node %s %s without the counts of %s (membership.without_majority: %s). Keys may use again what only those nodes had counted",
		k.deps.Name, what, namesOf(absent), k.deps.Recovery.Mode)
	if k.deps.Recovery.Partitions {
		cause += ". If they still run behind a partition, each side grants the whole limit"
	}
	k.reportExcess(cause)
}

// reportMerge reports that two clusters may each have granted a strict limit, unless such a loss is
// already open. Nodes that regroup without any state cannot report it themselves, because they
// cannot distinguish their situation from the first start of a cluster.
func (k *Keys) reportMerge() {
	reported := func(g durable.Gap) bool { return strings.HasPrefix(g.ID, lossPrefix) && g.Open(time.Now()) }
	if !slices.ContainsFunc(k.deps.Gaps.List(durable.KeyCounts), reported) {
		k.reportExcess(fmt.Sprintf("strict key limits may have been exceeded: node %s has joined a cluster that ran separately from its own (membership.without_majority: %s). "+
			"Each may have granted the whole limit; their counts are now added up", k.deps.Name, k.deps.Recovery.Mode))
	}
}

func (k *Keys) reportExcess(cause string) {
	expires := time.Now().Add(max(lossShownFor, replication.Expiry(k.longestStrictPeriod())))
	k.deps.Gaps.Report(durable.Gap{ID: gapID(lossPrefix, k.deps.Name), Kind: durable.KeyCounts, Cause: cause, Expires: expires})
}

func (k *Keys) endWait(w *voteWatch) {
	if w.gapID != "" {
		k.deps.Gaps.Recover(w.gapID)
		w.gapID = ""
	}
}

// recoverAbandoned closes the data loss records (gaps) that other processes opened while they
// waited for absent nodes, if those processes have since exited. It covers earlier processes of
// this node and, once this node has caught up, nodes that have left the membership roster.
func (k *Keys) recoverAbandoned(w *voteWatch, members []string, caughtUp bool) {
	for _, g := range k.deps.Gaps.List(durable.KeyCounts) {
		if !strings.HasPrefix(g.ID, waitPrefix) || g.ID == w.gapID || !g.Open(time.Now()) {
			continue
		}
		of := func(node string) bool { return strings.HasPrefix(g.ID, gapStem(waitPrefix, node)) }
		ofEarlierProcess := of(k.deps.Name)
		isCaughtUpMember := caughtUp && slices.Contains(members, k.deps.Name)
		ofDepartedNode := !slices.ContainsFunc(members, of)
		if ofEarlierProcess || isCaughtUpMember && ofDepartedNode {
			k.deps.Gaps.Recover(g.ID)
		}
	}
}

// gapID returns a unique ID for each possible data loss, so that an operator who accepts one loss
// never accepts a later one too.
func gapID(prefix, node string) string {
	return fmt.Sprintf("%s%x", gapStem(prefix, node), time.Now().UnixMilli())
}

// gapStem returns the prefix of a node's gap IDs. It hashes the node's name, which may be too long
// for an ID.
func gapStem(prefix, node string) string {
	h := fnv.New32a()
	h.Write([]byte(node))
	return fmt.Sprintf("%s%08x-", prefix, h.Sum32())
}

// followRosterLocked passes a new membership roster to the running counter. The roster may belong
// to a different cluster lineage.
func (r *run) followRosterLocked(core *replication.Core, now int64, s *Setting) {
	departed := slices.DeleteFunc(slices.Clone(r.members), func(name string) bool { return slices.Contains(s.Members, name) })
	//mutant:save-after-departure set false
	if len(departed) > 0 && hasStrict(s.Limits) {
		signal(r.memberLeft)
	}
	if s.Lineage == r.lineage {
		core.SetMembers(now, s.Members)
	} else {
		core.NewLineage(now, s.Members)
		s.awaitGroup(core, now)
		r.leftBehind, r.hadStrict = departed, core.Stats().StrictShards > 0
	}
	r.lineage, r.members = s.Lineage, s.Members
}

func (s *Setting) awaitGroup(core *replication.Core, now int64) {
	if hasStrict(s.Limits) {
		core.AwaitGroup(now, s.Group)
	}
}

// saveAfterDepartures saves the counts whenever a member has left the roster, as soon as this node
// has caught up under the new roster (rule "save-after-departure"). If the remaining members all
// crash, they do not wait for the former member, so a count that is only on its disk would be
// granted again.
func (k *Keys) saveAfterDepartures(ctx context.Context, r *run) {
	const pollEvery, pauseFactor = 50 * time.Millisecond, 10
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.memberLeft:
		}
		var caughtUp bool
		r.counter.With(func(core *replication.Core, now int64) { caughtUp = core.VoterStatus(now).CaughtUp })
		began := time.Now()
		if caughtUp {
			k.save(r)
		} else {
			signal(r.memberLeft)
		}
		select {
		case <-ctx.Done():
		case <-time.After(max(pollEvery, pauseFactor*time.Since(began))): // bounds the cost of a large table in a long deploy
		}
	}
}

// saveStopMarker saves the clean-stop marker, which lets the next process vote on strict counts
// without catching up. The counter must have stopped.
func (k *Keys) saveStopMarker(r *run) {
	k.mu.Lock()
	needed, lineage := k.closed && hasStrict(k.setting.Limits), r.lineage
	k.mu.Unlock()
	if !needed {
		return
	}
	if err := k.disk.saveMarker(r.counter, lineage); err != nil {
		k.deps.Log.Warn("cannot save this node's vote on strict counts; at its next start it catches up from the other nodes", "err", err)
	}
}
