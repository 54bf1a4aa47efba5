package change

import (
	"maps"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// A change of listed nodes or weights gains nothing until every node has acknowledged it. While it waits,
// it ends all handovers, and a node that restarts may get no base. So a change that cannot finish does not
// begin (rule "finish-or-postpone"). Its epoch keeps the present nodes, and has the wanted ones in its notes.
// Every member then begins the change as soon as it can finish; those that do so at once create the same epoch.

// postponer decides how much of a change of nodes can finish. It only reads the node's state.
type postponer struct{ view }

// stage turns an edit that has the wanted nodes into one that has as much of their change as can finish.
func (c postponer) stage(now int64, e *epoch.Edit) {
	wanted, present := e.Document, c.lineage.cur.Doc
	if active := c.lineage.known[c.node.Ledger.Active()]; active != nil && c.lineage.cur.Canary != "" {
		present = active.Doc // only this node has the trial's nodes
	}
	if present.Auto != nil {
		return
	}
	declared := c.declarations(now, wanted, e.Forced)
	dead := c.withRetired(now, wanted, declared)
	remaining := present.Without(func(name string) bool { return dead[name] != 0 })
	former := c.formerMembersAwaited(now, wanted)
	switch {
	case wanted.Auto != nil, slices.Equal(wanted.Nodes, present.Nodes), 2*len(declared) >= len(present.Nodes): // the ledger refuses that many
		e.Forced = declared
	//mutant:finish-or-postpone set false
	case len(c.absent(now, dead)) > 0 || len(dead)+len(former) > 0 && e.Canary != "":
		e.Document, e.Forced = wanted.PostponingNodes(present, declared), nil
	case len(c.missing(now, wanted)) > 0: // only new nodes are missing, and need not delay the removal of dead ones
		e.Document, e.Forced = wanted.PostponingNodes(remaining, nil), dead
	default:
		e.Forced = former
		maps.Copy(e.Forced, dead)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Forced)) {
		if notes := &e.Document.Notes; declared[name] == 0 && !slices.Contains(notes.Retired, name) {
			notes.Retired = newest(slices.Concat(notes.Retired, []string{name}))
		}
	}
}

// declarations returns the members that an operator has declared dead, now or for the postponed change, and
// that wanted omits. A declaration ends when its node returns, which can then acknowledge its removal itself.
func (c postponer) declarations(now int64, wanted *epoch.Document, fresh map[string]uint64) map[string]uint64 {
	dead := map[string]uint64{}
	if p := c.lineage.cur.Doc.Notes.Postponed; p != nil {
		maps.Copy(dead, p.Dead)
	}
	maps.Copy(dead, fresh)
	maps.DeleteFunc(dead, func(name string, incarnation uint64) bool {
		id, known := c.node.Dir.Lookup(name)
		return !known || !c.concerns(id) || slices.Contains(wanted.NodeNames(), name) ||
			c.node.Ledger.HighestOf(id) > incarnation || c.runs(now, id)
	})
	return dead
}

// withRetired adds to the declarations the members that wanted omits and that have handed over (rule
// "retire-after-handover"), unless that would be half of the members. It adds none while a running member is
// unconfirmed, because the removal could not finish before that member is confirmed (rule "lost-witness").
func (c postponer) withRetired(now int64, wanted *epoch.Document, declared map[string]uint64) map[string]uint64 {
	if slices.ContainsFunc(c.node.Epoch.Roster, func(m ledger.Member) bool { return c.runs(now, m.ID) && c.unconfirmed(m.ID) }) {
		return declared
	}
	dead := maps.Clone(declared)
	for _, m := range c.node.Epoch.Roster {
		name := c.node.Dir.Name(m.ID)
		if _, entirely := c.node.Ledger.HasLeft(m.ID); entirely && !slices.Contains(wanted.NodeNames(), name) {
			dead[name] = c.node.Ledger.HighestOf(m.ID)
		}
	}
	if 2*len(c.stillDead(&epoch.Edit{Document: wanted, Forced: dead})) >= len(c.node.Epoch.Roster) {
		return declared
	}
	return dead
}

// formerMembersAwaited returns declarations for the stopped nodes that a new node of wanted waits for, although
// no member does. The new node knows them from an earlier epoch, and would make all members wait for them (rule
// "wait-set"). They have no base, because an epoch that gave them one would have needed this node's acknowledgement.
func (c postponer) formerMembersAwaited(now int64, wanted *epoch.Document) map[string]uint64 {
	led, dead := c.node.Ledger, map[string]uint64{}
	concerned := led.Concerned()
	for _, name := range wanted.NodeNames() {
		joiner := c.node.Dir.Intern(name)
		if slices.Contains(concerned, joiner) || led.PeerRow(joiner) == nil {
			continue
		}
		for _, id := range led.PeerRow(joiner).Extra {
			if !slices.Contains(concerned, id) && !c.runs(now, id) {
				dead[c.node.Dir.Name(id)] = max(led.HighestOf(id), 1)
			}
		}
	}
	return dead
}

// absent returns the nodes that any change must wait for, and that neither run nor are declared dead.
func (c postponer) absent(now int64, dead map[string]uint64) (names []string) {
	for _, id := range c.node.Ledger.Concerned() {
		name := c.node.Dir.Name(id)
		if !c.runs(now, id) && dead[name] == 0 && c.node.Epoch.Forced[id] == 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// missing returns the nodes of doc that cannot acknowledge a change. A new node must first have been confirmed
// by the present members, because they may be too few to confirm it in the new roster.
func (c postponer) missing(now int64, doc *epoch.Document) []string {
	return slices.DeleteFunc(doc.NodeNames(), func(name string) bool {
		id, known := c.node.Dir.Lookup(name)
		if !known || !c.runs(now, id) {
			return false
		}
		isMember := c.node.Epoch.Position(id) >= 0
		return isMember || !c.unconfirmed(id)
	})
}

// Postponement describes a change of nodes that has not begun. It is zero if there is none.
type Postponement struct {
	Differences []epoch.Difference
	// Members and Joining are the present and the new nodes that it waits for.
	Members, Joining []string
	// MayForget is set if the missing members are few enough to be declared dead.
	MayForget bool
}

// describe returns the change of nodes that r postpones.
func (c postponer) describe(now int64, r *epoch.Record) (p Postponement) {
	doc, wanted := r.Doc, r.Wanted
	if doc.Notes.Postponed == nil {
		return p
	}
	p.Differences = epoch.Diff(doc, wanted)
	dead := c.withRetired(now, wanted, c.declarations(now, wanted, doc.Notes.Postponed.Dead))
	members := c.absent(now, r.Forced()) // r may not be adopted yet
	p.MayForget = 2*len(members) < len(doc.Nodes)
	p.Members = slices.DeleteFunc(slices.Clone(members), func(name string) bool { return dead[name] != 0 })
	p.Joining = slices.DeleteFunc(c.missing(now, wanted), func(name string) bool { return slices.Contains(members, name) })
	return p
}

// due returns the edit for as much of the postponed change as can now finish, if there is any.
func (c postponer) due(now int64) (edit epoch.Edit, ok bool) {
	cur := c.lineage.cur
	if cur.Doc.Notes.Postponed == nil {
		return edit, false
	}
	edit = epoch.Edit{Document: cur.Wanted.Clone(), Replaces: c.pending()}
	c.stage(now, &edit)
	if edit.Replaces != nil {
		edit.Amends = cur
	}
	return edit, len(edit.Forced) > 0 || !slices.Equal(edit.Document.Nodes, cur.Doc.Nodes)
}
