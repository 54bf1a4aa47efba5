package change

import (
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Apply makes the epoch for a change, then adopts, saves and spreads it. With an error
// it returns as much of the plan as it could make.
//
// Concurrent changes at two nodes make two epochs. The greater one wins everywhere, and
// [Tracker.SupersededBy] reports the loss. The same change at several nodes is one epoch.
func (c *Tracker) Apply(now int64, ch Change) (Plan, error) {
	top := c.lineage.top
	p := Plan{Parent: top.Epoch.ID, Canary: ch.Canary}
	if ch.Expect != nil && *ch.Expect != p.Parent {
		return p, fmt.Errorf("%w: expected %v, the newest epoch is %v", ErrConflict, *ch.Expect, p.Parent)
	}
	dead, err := c.declaredDead(now, ch.Forget)
	if err != nil {
		return p, err
	}
	doc := c.Document()
	if ch.Document != nil {
		if doc = ch.Document.Over(doc); doc.Sizes == nil {
			doc = doc.WithSizes(c.Document().Sizes)
		}
	}
	doc = doc.Without(func(name string) bool { return dead[name] != 0 })
	if doc.Cluster != c.Document().Cluster {
		return p, fmt.Errorf("%w: %q, not %q", ErrForeign, doc.Cluster, c.Document().Cluster)
	}
	if ch.Canary != "" && dropsAllowance(c.Document(), doc) {
		return p, ErrTrialUncounted
	}
	content, err := epoch.ContentOf(doc)
	if err != nil {
		return p, err
	}
	p.Differences = epoch.Diff(c.sized(c.Document()), doc)
	same := c.hasContent(c.lineage.cur, doc, content) || c.hasContent(top, doc, content)
	if c.Document().Sizes == nil && len(doc.Sizes) > 0 && c.maySize(now) { // other nodes may have other files
		p.Differences, same = append(p.Differences, firstSizes), false
	}
	if same && len(dead) == 0 && (c.onTrial() == nil || !ch.Replace) {
		if !c.hasContent(top, doc, content) { // top is on trial elsewhere
			p.Parent = c.node.Epoch.ID
		}
		p.Epoch = p.Parent
		return p, ErrNothingToChange
	}
	present := content == c.lineage.cur.Content || content == top.Content
	if ch.Document != nil && !ch.Revert && !present && (top.HadContent(content) || c.lineage.cur.HadContent(content)) {
		return p, ErrOlder
	}
	edit := epoch.Edit{Document: doc, Forced: dead, Canary: ch.Canary}
	if ch.Document != nil && c.node.Epoch.Auto {
		edit.Above = top.Epoch.ID.Version + 1 // to win against a concurrent change of the roster
	}
	r, err := c.derive(now, edit, ch.Replace || len(dead) > 0)
	if err != nil {
		return p, err
	}
	c.complete(&p, r)
	if ch.DryRun {
		return p, nil
	}
	return p, c.commit(now, r)
}

// SetNodes is Apply for an automatic change of the roster.
func (c *Tracker) SetNodes(now int64, nodes []epoch.Node) error {
	r, err := c.derive(now, epoch.Edit{Document: c.Document().WithNodes(nodes)}, false)
	if err != nil {
		return err
	}
	return c.commit(now, r)
}

// declaredDead checks the nodes to be forgotten and returns the highest life of
// each that the statement covers.
func (c *Tracker) declaredDead(now int64, names map[string]uint64) (map[string]uint64, error) {
	dead := make(map[string]uint64, len(names))
	for name, inc := range names {
		id, known := c.node.Dir.Lookup(name)
		if !known || !c.concerns(id) {
			return nil, fmt.Errorf("%w: %q", ErrUnknownNode, name)
		}
		high := c.node.Ledger.HighestOf(id)
		age := c.node.Ledger.Age(now, id)
		switch {
		case id == c.node.ID:
			return nil, fmt.Errorf("%w: %s is this node", ErrAlive, name)
		case age >= 0 && age <= c.node.Live.Nanoseconds():
			return nil, fmt.Errorf("%w: %s was heard %s ago", ErrAlive, name, rounded(age))
		case inc != 0 && inc < high:
			return nil, fmt.Errorf("%w: %s was seen in a later life (%d) than the one declared dead (%d)", ErrAlive, name, high, inc)
		}
		// A node of which no life is known is declared dead up to life 1: should
		// it live, its first row overrules the statement.
		dead[name] = max(inc, high, 1)
	}
	return dead, nil
}

// concerns reports whether id is a member, or one that a change may wait for.
func (c *Tracker) concerns(id ledger.NodeID) bool {
	top := c.lineage.top.Epoch
	if top.Position(id) >= 0 || c.node.Ledger.Active() == top.ID {
		return top.Position(id) >= 0
	}
	return slices.Contains(top.ParentRoster, id) || slices.Contains(c.node.Ledger.Concerned(), id)
}

// derive makes the record for an edit: a child of the epoch that this node activated
// last (rule "active-parent"), above every known epoch. It replaces a change under way
// only if mayReplace is set.
func (c *Tracker) derive(now int64, e epoch.Edit, mayReplace bool) (*epoch.Record, error) {
	cur, top, active := c.lineage.cur, c.lineage.top, c.node.Ledger.Active()
	switch {
	case c.node.Pos < 0:
		return nil, ErrNotMember
	case !c.node.Ledger.Usable():
		return nil, ErrNotReady
	case top.Epoch.ID != active && !mayReplace:
		return nil, &UnderWayError{top.Epoch.ID, c.waiting(now)}
	}
	e.Above, e.Forced = max(e.Above, top.Epoch.ID.Version), c.stillDead(&e)
	if len(e.Forced) > 0 && !c.node.Ledger.MayForce() {
		return nil, fmt.Errorf("%w, so it cannot declare nodes dead; another node may be able to", ErrNotReady)
	}
	parent := c.lineage.known[active]
	var r *epoch.Record
	var err error
	switch {
	case parent != nil:
		r, err = parent.Child(e, c.node.Dir)
	case cur.Epoch.Parent == active && !cur.IsRoot(): // after a restart
		r, err = cur.Sibling(e, c.node.Dir)
	default:
		return nil, fmt.Errorf("%w: the change to epoch %v does not follow what is in force here", ErrNotReady, top.Epoch.ID)
	}
	if err == nil {
		err = r.Epoch.Validate(c.node.Dir)
	}
	return r, err
}

// stillDead returns the nodes declared dead by an edit or by the changes that it
// replaces. The latter do not count if the new content lists them again.
func (c *Tracker) stillDead(e *epoch.Edit) map[string]uint64 {
	dead := map[string]uint64{}
	for _, r := range []*epoch.Record{c.lineage.top, c.lineage.cur} {
		if r.Epoch.ID != c.node.Ledger.Active() && r.Epoch.Parent == c.node.Ledger.Active() {
			maps.Copy(dead, r.Forced())
		}
	}
	for _, n := range e.Document.Nodes {
		delete(dead, n.Name)
	}
	if c.node.Epoch.Auto { // a node that is back must not count towards the half that can be forced out
		maps.DeleteFunc(dead, func(name string, incarnation uint64) bool {
			return c.node.Ledger.HighestOf(c.node.Dir.Intern(name)) > incarnation
		})
	}
	maps.Copy(dead, e.Forced)
	return dead
}

// complete fills in a plan from the record that it makes.
func (c *Tracker) complete(p *Plan, r *epoch.Record) {
	p.Epoch = r.Epoch.ID
	if c.node.Ledger.Active() != p.Parent {
		p.Replaces = p.Parent
	}
	p.Bases = epoch.Bases(c.lineage.cur, r)
	names := append(r.ParentRoster(), r.Doc.NodeNames()...)
	if p.Replaces != (ledger.EpochID{}) {
		for _, id := range c.node.Ledger.Concerned() {
			names = append(names, c.node.Dir.Name(id))
		}
	}
	slices.Sort(names)
	dead := r.Forced()
	for _, name := range slices.Compact(names) {
		if dead[name] != 0 {
			p.Forgotten = append(p.Forgotten, name)
		} else {
			p.MustAck = append(p.MustAck, name)
		}
	}
}

// commit adopts, saves and spreads a record made here. After it succeeds, the change
// survives a crash of this node. A trial elsewhere does so once its canary has it.
func (c *Tracker) commit(now int64, r *epoch.Record) error {
	if !c.disk.Save() { // before anything is changed
		return ErrNotSaved
	}
	before := c.edited
	c.edited = r.Epoch.ID
	if err := c.consider(now, r); err != nil {
		c.edited = before
		return err
	}
	if !c.triedElsewhere(r) && (r != c.lineage.cur || !c.disk.Save()) {
		return ErrNotSaved
	}
	c.peers.SpreadEpoch(r.Epoch)
	return nil
}

// Promote ends a trial with an epoch that gives its content to all nodes. Any member
// that has activated the trial's parent may call it; two that do make the same epoch.
func (c *Tracker) Promote(now int64) (ledger.EpochID, error) {
	r := c.onTrial()
	if r == nil {
		return ledger.EpochID{}, ErrNoCanary
	}
	p, err := c.endTrial(now, r.Doc)
	return p.Epoch, err
}

// Abandon ends a trial with an epoch that restores its parent's content. The same
// members may call it.
func (c *Tracker) Abandon(now int64) (Plan, error) {
	r := c.onTrial()
	if r == nil {
		return Plan{}, ErrNoCanary
	}
	parent := c.lineage.known[r.Epoch.Parent]
	if parent == nil && c.lineage.cur.Canary == "" { // it restarted under a change that the trial has overtaken
		parent = c.lineage.cur
	}
	if parent == nil {
		return Plan{}, fmt.Errorf("%w: the content before the trial is not known here", ErrNotReady)
	}
	return c.endTrial(now, parent.Doc)
}

func (c *Tracker) endTrial(now int64, doc *epoch.Document) (Plan, error) {
	p := Plan{Parent: c.lineage.top.Epoch.ID, Differences: epoch.Diff(c.sized(c.Document()), c.sized(doc))}
	// From a node that is behind, the end would be the child of an older roster, which may have no majority.
	if name := c.remoteEvaluator(now); name != "" && c.node.Ledger.Active().Less(c.lineage.top.Epoch.Parent) {
		return p, fmt.Errorf("%w: it is behind %s, which can end the trial", ErrNotReady, name)
	}
	r, err := c.derive(now, epoch.Edit{Document: doc.Clone()}, true)
	if err != nil {
		return p, err
	}
	c.complete(&p, r)
	return p, c.commit(now, r)
}
