package change

import (
	"cmp"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Progress describes how far the newest configuration change has come. The field Nodes describes
// the epoch on trial if there is one, and otherwise the adopted epoch.
type Progress struct {
	// Epoch is the newest config epoch that this node has adopted. Active is the newest one that is
	// fully in force here, including any increases in capacity.
	Epoch, Active ledger.EpochID
	// Canary and Trial are the canary node and the epoch of a trial in progress; empty and zero for
	// none.
	Canary  string
	Trial   ledger.EpochID
	InForce bool // at this node: Active equals Epoch, and the node may use its base
	// Everywhere means that the epoch is known to be in force at every member, and no trial is in
	// progress.
	Everywhere bool
	Nodes      []NodeProgress // sorted by name
	Postponed  Postponement
}

// NodeProgress is one node's progress in a configuration change. A node that the change removes is
// still listed until the change is in force at the reporting node.
type NodeProgress struct {
	Node     string
	Self     bool
	Adopted  bool          // the node has adopted the epoch
	Acked    bool          // the node has acknowledged the epoch
	InForce  bool          // the node uses the capacity that the epoch assigns to it
	Heard    time.Duration // age of the node's newest row; -1 if there is none
	Deferred bool          // the node will acknowledge once all others have adopted the epoch
	Forced   bool          // the node is declared dead, so the change does not wait for it
	Why      string        // why the epoch is not in force at the node; empty if it is
}

// Progress returns how far the newest configuration change has come.
func (c *Tracker) Progress(now int64) Progress {
	r := c.lineage.cur
	p := Progress{Epoch: c.node.Epoch.ID, Active: c.node.Ledger.Active(), Postponed: c.postponer.describe(now, r)}
	p.InForce = p.Active == p.Epoch && c.node.Ledger.Usable()
	if trial := c.onTrial(); trial != nil {
		r = trial
		p.Trial, p.Canary = r.Epoch.ID, r.Canary
	}
	p.Everywhere = p.Trial == ledger.EpochID{}
	for _, id := range c.participants(r) {
		n := c.nodeProgress(now, r, id)
		p.Nodes = append(p.Nodes, n)
		p.Everywhere = p.Everywhere && (n.InForce || n.Forced)
	}
	c.noteOwnBases(now, &p)
	slices.SortFunc(p.Nodes, func(a, b NodeProgress) int { return cmp.Compare(a.Node, b.Node) })
	return p
}

// noteOwnBases applies to this node the test that hasBases applies to its peers, if a change cannot
// be activated because a node has yet to adopt it.
func (c *Tracker) noteOwnBases(now int64, p *Progress) {
	self := slices.IndexFunc(p.Nodes, func(n NodeProgress) bool { return n.Self })
	if self < 0 || c.node.Pos < 0 || !p.Nodes[self].Acked || p.Canary != "" ||
		!slices.ContainsFunc(p.Nodes, func(n NodeProgress) bool { return !n.Adopted && !n.Forced }) {
		return
	}
	for b := range c.node.Epoch.Budgets {
		if !Reaches(c.node.Ledger.Ceiling(now, b), c.node.Base(b)) {
			return
		}
	}
	p.Nodes[self].InForce, p.Nodes[self].Why = true, ""
}

// participants returns the nodes that are involved in the change to epoch r.
func (c *Tracker) participants(r *epoch.Record) []ledger.NodeID {
	var ids []ledger.NodeID
	for _, m := range r.Epoch.Roster {
		ids = append(ids, m.ID)
	}
	if c.node.Ledger.Active() != r.Epoch.ID {
		ids = append(ids, r.Epoch.ParentRoster...)
		if r == c.lineage.cur {
			ids = append(ids, c.node.Ledger.Concerned()...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (c *Tracker) nodeProgress(now int64, r *epoch.Record, id ledger.NodeID) NodeProgress {
	n := NodeProgress{Node: c.node.Dir.Name(id), Self: id == c.node.ID}
	_, n.Forced = r.Epoch.Forced[id]
	if n.Self {
		n.Adopted = r == c.lineage.cur
		n.Acked = n.Adopted && c.node.Ledger.Concurs(now, id)
		n.InForce = c.node.Ledger.Active() == r.Epoch.ID && c.node.Ledger.Usable()
	} else {
		n.Heard = time.Duration(c.node.Ledger.Age(now, id))
		if row := c.node.Ledger.PeerRow(id); row != nil {
			n.Adopted = row.Epoch == r.Epoch.ID
			n.Acked = n.Adopted && row.Acked
			n.InForce = n.Acked && hasBases(r.Epoch, row)
		}
	}
	n.Deferred = n.Adopted && !n.Acked && c.awaitsAdoption(r)
	if !n.InForce {
		n.Why = c.pendingReason(now, r, id, &n)
	}
	return n
}

// hasBases reports whether a gossip row shows that its publisher uses its full base shares under
// epoch e. The result is true for a non-member, which has no base shares.
func hasBases(e *ledger.Epoch, row *ledger.Row) bool {
	at := e.Position(row.Node)
	if at < 0 {
		return true
	}
	for b := range e.Budgets {
		if !Reaches(row.Sections[b].Ceiling, e.Budgets[b].Base[at]) {
			return false
		}
	}
	return true
}

// Reaches reports whether a ceiling is the entire base. A ceiling that has followed a higher limit may
// lack the rounding error of the former base, multiplied by the raise.
func Reaches(ceiling, base allocator.Rate) bool { return ceiling >= base-base/1000 }

// pendingReason explains why epoch r is not yet in force at a node.
func (c *Tracker) pendingReason(now int64, r *epoch.Record, id ledger.NodeID, n *NodeProgress) string {
	silent := ""
	if n.Heard > c.node.Live {
		silent = "; silent for " + rounded(int64(n.Heard))
	}
	switch {
	case n.Forced && r == c.lineage.cur && c.node.Ledger.ForceWait(now, id) > 0:
		return "declared dead; its loans expire in " + rounded(c.node.Ledger.ForceWait(now, id))
	case n.Forced:
		return "declared dead"
	case n.Heard < 0:
		return "never seen"
	case !n.Adopted && r.Canary != "" && r.Canary != n.Node:
		return "waits for the end of the trial" + silent
	case !n.Adopted:
		return "has not adopted it" + silent
	case n.Deferred:
		return "waits until all nodes have adopted it" + silent
	case !n.Acked:
		return "is recalling loans that exceed its new base, or is starting" + silent
	case len(r.Epoch.Forced) > 0 && c.node.Ledger.LostWitness(id):
		return "has lost its saved state; unless more than half of the nodes still have theirs, " +
			"start the forgotten nodes once more, on any machine" + silent
	case c.unconfirmed(id):
		return "started without saved state, and waits until more than half of the nodes confirm it; other new nodes cannot" + silent
	case n.Self && !c.node.Ledger.LivesClosed():
		return "waits for a message from a restarted node"
	case n.Self && c.node.Ledger.Active() == r.Epoch.ID:
		return "is starting"
	}
	return "has acknowledged it, but does not offer its entire base yet" + silent
}

// awaitsAdoption reports whether acknowledgements of the epoch r are being withheld. If r turns on
// takeover or automatic membership, no node acknowledges r until all members have adopted it.
func (c *Tracker) awaitsAdoption(r *epoch.Record) bool {
	e, parent := r.Epoch, c.lineage.Epoch(r.Epoch.Parent)
	if parent == nil {
		return false
	}
	turnsOnAuto := e.Auto && !parent.Auto
	turnsOnTakeover := e.HasTakeover() && !parent.HasTakeover()
	return (turnsOnAuto || turnsOnTakeover) && slices.ContainsFunc(e.Roster, func(m ledger.Member) bool {
		row := c.node.Ledger.PeerRow(m.ID)
		return m.ID != c.node.ID && (row == nil || row.Epoch != e.ID)
	})
}

// waiting lists the nodes that the pending change is waiting for.
func (c *Tracker) waiting(now int64) []string {
	r := c.lineage.top
	if r == c.onTrial() {
		return []string{"the end of the trial at " + r.Canary}
	}
	var names []string
	for _, n := range c.Progress(now).Nodes {
		id := c.node.Dir.Intern(n.Node)
		if c.node.Ledger.LostWitness(id) || !c.countsAsAcked(now, id, n) {
			names = append(names, n.Node+" ("+n.Why+")")
		}
	}
	return names
}

// countsAsAcked reports whether node id has acknowledged the pending change, or was declared dead so
// long ago that its loans have expired (rule "force-waits").
func (c *Tracker) countsAsAcked(now int64, id ledger.NodeID, n NodeProgress) bool {
	return n.Acked || n.Forced && c.node.Ledger.ForceWait(now, id) == 0
}

// rounded formats nanoseconds for a message.
func rounded(ns int64) string { return time.Duration(ns).Round(100 * time.Millisecond).String() }

// Superseded explains why a config change will not take effect: its epoch lost against a concurrent
// epoch. Winner is that other epoch. It is in force, pending or on trial at this node, and does not
// descend from the loser. Differs lists how the winner's configuration differs from the loser's,
// and is empty if they are equal.
type Superseded struct {
	Winner  ledger.EpochID
	Differs []epoch.Difference
	// Undone means that the winner restores the configuration of the loser's parent, as after a
	// failed trial.
	Undone bool
}

// SupersededBy reports whether the epoch id, created at any node, lost against another epoch, as
// far as the cached epochs show.
func (c *Tracker) SupersededBy(id ledger.EpochID) (Superseded, bool) {
	r, top := c.lineage.known[id], c.lineage.top
	if r == nil || !id.Less(top.Epoch.ID) || c.lineage.follows(top, id) {
		return Superseded{}, false
	}
	before := c.lineage.known[r.Epoch.Parent]
	undone := before != nil && before.Same(top) && !r.Same(top)
	return Superseded{top.Epoch.ID, epoch.Diff(c.sized(r.Wanted), c.sized(top.Wanted)), undone}, true
}
