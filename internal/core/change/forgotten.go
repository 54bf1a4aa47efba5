package change

import (
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// QuickRestartMax is the longest stop after which a node resumes its base without its peers' confirmation
// (rule "quick-restart"). A node that an operator declares dead must stay stopped for that long.
const QuickRestartMax = time.Minute

// forgottenMax bounds Notes.Forgotten and Notes.Retired. The oldest names are dropped first.
const forgottenMax = 256

// forgotten returns the nodes that an operator has declared dead and has not added again.
func (c *Tracker) forgotten() []string {
	cur := c.lineage.cur
	if cur.Epoch.Auto {
		return nil
	}
	names := slices.Clone(cur.Doc.Notes.Forgotten)
	for _, name := range slices.Sorted(maps.Keys(cur.Forced())) { // a stored epoch may lack the notes
		if !slices.Contains(names, name) && !slices.Contains(cur.Doc.Notes.Retired, name) {
			names = append(names, name)
		}
	}
	return names
}

// stayOut returns the forgotten nodes that doc lists, and that are not running. Files often still list such
// a node. Adding it again would give it a base that nobody can use, and would keep the change pending.
func (c *Tracker) stayOut(now int64, doc *epoch.Document) []string {
	listed := doc.NodeNames()
	return slices.DeleteFunc(c.forgotten(), func(name string) bool {
		if !slices.Contains(listed, name) {
			return true
		}
		id, known := c.node.Dir.Lookup(name)
		return known && c.sends(now, id)
	})
}

// NoteSent records that a node has just sent a row. That a row was merged does not show this, because a node that
// starts receives the last row of each member, however old it is.
func (c *Tracker) NoteSent(now int64, id ledger.NodeID) { c.sent[id] = now }

// sends reports whether a peer runs, although it may not receive this node's rows.
func (c *Tracker) sends(now int64, id ledger.NodeID) bool {
	at, ok := c.sent[id]
	age := c.node.Ledger.Age(now, id)
	return ok && age >= 0 && max(age, now-at) <= c.node.Live.Nanoseconds()
}

// forgottenAfter returns Notes.Forgotten for a change to doc that declares the given nodes dead.
func (c *Tracker) forgottenAfter(doc *epoch.Document, dead map[string]uint64) []string {
	listed := doc.NodeNames()
	names := slices.DeleteFunc(c.forgotten(), func(name string) bool { return slices.Contains(listed, name) || dead[name] != 0 })
	names = append(names, slices.Sorted(maps.Keys(dead))...)
	if doc.Auto != nil {
		return nil
	}
	return newest(names)
}

// retiredAfter is like forgottenAfter, for Notes.Retired.
func (c *Tracker) retiredAfter(doc *epoch.Document, dead map[string]uint64) []string {
	listed, names := doc.NodeNames(), slices.Clone(c.Document().Notes.Retired)
	return newest(slices.DeleteFunc(names, func(name string) bool { return doc.Auto != nil || slices.Contains(listed, name) || dead[name] != 0 }))
}

// newest bounds a list of names for the notes.
func newest(names []string) []string {
	if len(names) == 0 {
		return nil
	}
	return names[max(len(names)-forgottenMax, 0):]
}

// mustBeStopped returns those of the dead nodes that have not handed over. Only the operator can know that
// they do not use their bases.
func (c *Tracker) mustBeStopped(dead map[string]uint64) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(dead)), func(name string) bool {
		id, known := c.node.Dir.Lookup(name)
		if !known || !c.concerns(id) {
			return true
		}
		_, entirely := c.node.Ledger.HasLeft(id)
		return entirely
	})
}

// mayResumeFor returns for how long one of the nodes could still make a quick restart, if it stopped when
// its last row arrived.
func (c *Tracker) mayResumeFor(now int64, dead []string) (longest time.Duration) {
	if c.node.Epoch.Auto {
		return 0
	}
	for _, name := range dead {
		if age := c.node.Ledger.Age(now, c.node.Dir.Intern(name)); age >= 0 {
			longest = max(longest, QuickRestartMax-time.Duration(age))
		}
	}
	return longest
}
