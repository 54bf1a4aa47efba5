package change

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Apply creates the epoch for a configuration change, and then adopts, saves and distributes it. On
// an error it also returns the part of the plan that it could compute.
//
// Concurrent changes at two nodes create two epochs. The greater one wins at all nodes, and
// [Tracker.SupersededBy] reports which one lost (but see rivals.go). The same change applied at several nodes results
// in one epoch.
func (c *Tracker) Apply(now int64, ch Change) (Plan, error) {
	top := c.lineage.top
	p := Plan{Parent: top.Epoch.ID}
	if ch.Expect != nil && *ch.Expect != p.Parent {
		return p, fmt.Errorf("%w: expected %v, the newest epoch is %v", ErrConflict, *ch.Expect, p.Parent)
	}
	dead, err := c.declaredDead(now, ch.Forget)
	if err != nil {
		return p, err
	}
	doc := c.requested(now, &ch, dead, &p)
	if doc.Cluster != c.Document().Cluster {
		return p, fmt.Errorf("%w: %q, not %q", ErrForeign, doc.Cluster, c.Document().Cluster)
	}
	if ch.Document != nil && doc.Auto != nil {
		doc = doc.WithoutNewHandovers(c.Document())
	}
	if ch.Document != nil && !ch.SetsPins {
		if doc, err = doc.WithPins(c.Document().PinSet()); err != nil {
			return p, err
		}
	}
	if ch.Canary != "" && dropsAllowance(c.Document(), doc) {
		return p, ErrTrialUncounted
	}
	if err = policy.CheckEdits(c.Document().KeyLimits, doc.KeyLimits); err != nil {
		return p, err
	}
	content, err := epoch.ContentOf(doc)
	if err != nil {
		return p, err
	}
	p.Differences = epoch.Diff(c.sized(c.Wanted()), doc.WithModes(c.node.File.Sizes))
	same := c.hasContent(c.lineage.cur, doc, content) || c.hasContent(top, doc, content)
	// If the cluster's configuration has no periods and costs yet, or lacks a mode, adding this node's
	// counts as a change, because other nodes may be using different values from their own files.
	sizes := c.Document().Sizes
	addsSizes := sizes == nil && len(doc.Sizes) > 0
	addsMode := same && doc.Sizes.AddsModeTo(sizes)
	if (addsSizes || addsMode) && c.maySize(now) {
		p.Differences = append(p.Differences, firstSizes)
		same = false
	}
	p.Differences = append(p.Differences, epoch.EndedOverrides(c.Document(), doc)...)
	sameNotes := doc.Notes.SameRecords(&c.Document().Notes) && !ch.RecordsAgreement
	same = same && (c.onTrial() != nil || sameNotes) // notes alone are no reason to disturb a trial
	if same && ch.AcceptDropped && len(c.Dropped()) > 0 {
		p.Differences = append(p.Differences, droppedAccepted)
		same = false
	}
	replacesTrial := ch.Replace && c.onTrial() != nil // a change, even if its content is the same
	if same && len(dead) == 0 && !replacesTrial {
		if !c.hasContent(top, doc, content) { // the newest epoch is on trial at another node
			p.Parent = c.node.Epoch.ID
		}
		p.Epoch = p.Parent
		return p, ErrNothingToChange
	}
	present := content == c.lineage.cur.WantedContent || content == top.WantedContent
	if ch.Document != nil && !ch.Revert && !present {
		// Without Revert, a configuration that was in force earlier is taken for an outdated file.
		appliedEarlier := top.HadContent(content) || c.lineage.cur.HadContent(content) || c.hadFile(&ch, doc, content)
		if appliedEarlier {
			return p, ErrOlder
		}
	}
	doc.Journal = c.Document().Journal
	if ch.Author != nil {
		doc.Journal = doc.Journal.With(*ch.Author, c.sized(cmp.Or(ch.Before, c.Wanted())), doc.WithModes(c.node.File.Sizes))
	}
	edit := epoch.Edit{Document: doc, Forced: dead, Canary: ch.Canary, Replaces: c.pending()}
	c.postponer.stage(now, &edit)
	c.noteFile(&ch, edit.Document, content)
	if ch.AcceptDropped {
		for _, l := range c.lost { // the alarm has named them
			edit.Replaces = append(edit.Replaces, l.record)
		}
	}
	if ch.Document != nil && c.node.Epoch.Auto {
		edit.Above = top.Epoch.ID.Version + 1 // skip a version, so that this change wins against a concurrent change of the roster
	}
	if c.amends(now, &ch) {
		edit.Amends = c.lineage.cur
	}
	r, err := c.derive(now, edit, ch.Replace || len(dead) > 0 || edit.Amends != nil)
	if err != nil {
		return p, err
	}
	c.complete(&p, r)
	p.Outlook = c.outlook(now, r, p.MustAck)
	p.Postponed = c.postponer.describe(now, r)
	if ch.KeepServing && len(p.Outlook.NewlyStopped) > 0 {
		return p, &StopsError{p.Outlook.NewlyStopped, p.Outlook.Absent}
	}
	if ch.DryRun {
		return p, nil
	}
	return p, c.commit(now, r)
}

// requested returns the configuration that a change asks for, and notes in p how it treats dead nodes.
func (c *Tracker) requested(now int64, ch *Change, dead map[string]uint64, p *Plan) *epoch.Document {
	doc := c.Wanted()
	if ch.Document != nil {
		if doc = ch.Document.Wanted().Over(c.Document()); doc.Sizes == nil {
			doc = doc.WithSizes(c.Document().Sizes)
		}
		doc = doc.WithoutDefaultModes(c.sized(c.Document()).Sizes)
	}
	if len(ch.Joins) > 0 {
		doc = doc.WithNodes(slices.Concat(doc.Nodes, ch.Joins))
	}
	p.StayOut = slices.DeleteFunc(c.stayOut(now, doc), func(name string) bool { return slices.Contains(ch.Adds, name) })
	p.MustBeStopped = c.mustBeStopped(dead)
	p.MayResumeFor = c.mayResumeFor(now, p.MustBeStopped)
	doc = doc.Without(func(name string) bool { return dead[name] != 0 || slices.Contains(p.StayOut, name) })
	doc.Notes.Forgotten = c.forgottenAfter(doc, dead)
	doc.Notes.Retired = c.retiredAfter(doc, dead)
	doc.Notes.Dropped = c.Document().Notes.Dropped
	if ch.AcceptDropped {
		doc.Notes.Dropped = nil
	}
	present := c.Document().Notes
	doc.Notes.Agreement = cmp.Or(ch.Agreement, present.Agreement)
	doc.Notes.Countings = policy.FormerCountings(present.Countings, c.Document().KeyLimits, doc.KeyLimits, ch.At)
	if doc.Notes.Sources == nil {
		doc.Notes.Sources, doc.Notes.Deployed = present.Sources, present.Deployed
	}
	return doc
}

// droppedAccepted is the difference that operators are shown if a change only ends the alarm for
// dropped changes.
var droppedAccepted = epoch.Difference{Subject: "dropped changes", What: "accepted"}

// amends reports whether a change takes the place of the pending change without being told to. An
// unreachable node can keep a change pending for days, and must not block the changes that take effect
// without it. The exceptions wait for the pending change:
//
//   - A trial, or a change during one, because ending the trial restores the active epoch.
//   - A change during an automatic roster change that waits for no unreachable node, and so ends soon.
func (c *Tracker) amends(now int64, ch *Change) bool {
	cur, led := c.lineage.cur, c.node.Ledger
	if ch.Document == nil || ch.Canary != "" || c.lineage.top != cur || cur.Canary != "" || cur.IsRoot() || led.Active() == cur.Epoch.ID {
		return false
	}
	return !cur.Epoch.Auto || slices.ContainsFunc(cur.Epoch.Roster, func(m ledger.Member) bool { return !led.Live(now, m.ID) })
}

// SetNodes is like Apply, for a roster change made by automatic membership.
func (c *Tracker) SetNodes(now int64, nodes []epoch.Node) error {
	r, err := c.derive(now, epoch.Edit{Document: c.Document().WithNodes(nodes)}, false)
	if err != nil {
		return err
	}
	return c.commit(now, r)
}

// declaredDead validates the nodes that an operator declares dead, and returns for each the highest
// incarnation that the declaration covers.
func (c *Tracker) declaredDead(now int64, names map[string]uint64) (map[string]uint64, error) {
	dead := make(map[string]uint64, len(names))
	for name, inc := range names {
		id, known := c.node.Dir.Lookup(name)
		if !known || !c.concerns(id) {
			// It has yet to join, or its removal did not need the declaration that a script still makes.
			if slices.Contains(c.Wanted().NodeNames(), name) || slices.Contains(c.Document().Notes.Retired, name) {
				dead[name] = 1
				continue
			}
			return nil, fmt.Errorf("%w: %q", ErrUnknownNode, name)
		}
		high := c.node.Ledger.HighestOf(id)
		switch _, left := c.node.Ledger.HasLeft(id); {
		case id == c.node.ID:
			return nil, fmt.Errorf("%w: %s is this node", ErrAlive, name)
		case !left && c.sends(now, id):
			return nil, fmt.Errorf("%w: %s sent data %s ago", ErrAlive, name, rounded(c.node.Ledger.Age(now, id)))
		case inc != 0 && inc < high:
			return nil, fmt.Errorf("%w: %s was seen in a later incarnation (%d) than the one declared dead (%d)", ErrAlive, name, high, inc)
		}
		// If no incarnation of the node is known, it is declared dead up to incarnation 1. If the
		// node is in fact running, its gossip shows a higher incarnation, which the declaration
		// does not cover.
		dead[name] = max(inc, high, 1)
	}
	return dead, nil
}

// derive creates the config epoch for an edit. The new epoch is a child of the epoch that this node
// activated last (rule "active-parent"), and its version is above that of every known epoch. If
// another change is pending, derive fails unless mayReplace is set.
func (c *Tracker) derive(now int64, e epoch.Edit, mayReplace bool) (*epoch.Record, error) {
	cur := c.lineage.cur
	top := c.lineage.top
	active := c.node.Ledger.Active()
	switch {
	case c.node.Pos < 0:
		return nil, ErrNotMember
	case !c.node.Ledger.Usable():
		return nil, ErrNotReady
	case top.Epoch.ID != active && !mayReplace:
		return nil, &UnderWayError{top.Epoch.ID, c.waiting(now)}
	case c.missedActivation():
		return nil, fmt.Errorf("%w; another node can make the change", ErrNotReady)
	}
	parent := c.lineage.known[active]
	notes := &e.Document.Notes
	switch {
	case cur.Epoch.ID == active:
		notes.Amended = nil
		notes.ForgetValues()
	case !slices.Contains(e.Replaces, cur): // the end of a trial takes back no other change
	case parent != nil && cur.Canary == "":
		e.Document.NoteReplacing(parent.Doc, cur.Doc)
	default:
		notes.Amended = cur.Doc.Notes.Amended
		notes.ForgetValues()
	}
	e.Above, e.Forced = max(e.Above, top.Epoch.ID.Version), c.stillDead(&e)
	if len(e.Forced) > 0 && !c.node.Ledger.MayForce() {
		return nil, fmt.Errorf("%w, so it cannot declare nodes dead; another node may be able to", ErrNotReady)
	}
	var r *epoch.Record
	var err error
	switch {
	case parent != nil:
		r, err = parent.Child(e, c.node.Dir)
	case cur.Epoch.Parent == active && !cur.IsRoot(): // the saved state lacks the active epoch
		r, err = cur.Sibling(e, c.node.Dir)
	default:
		return nil, fmt.Errorf("%w: the change to epoch %v does not follow the epoch in force at this node", ErrNotReady, top.Epoch.ID)
	}
	if err == nil {
		err = r.Epoch.Validate(c.node.Dir)
	}
	return r, err
}

// complete fills in the remaining fields of a plan from the new epoch r.
func (c *Tracker) complete(p *Plan, r *epoch.Record) {
	p.Epoch = r.Epoch.ID
	if c.node.Ledger.Active() != p.Parent {
		p.Replaces = p.Parent
	}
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

// commit adopts, saves and distributes an epoch that this node created. Once commit succeeds, the
// change survives a crash of this node. The exception is a trial with another node as its canary,
// which survives only once the canary has received it.
func (c *Tracker) commit(now int64, r *epoch.Record) error {
	if !c.disk.Save() { // test the disk before changing anything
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

// Promote ends a canary trial with an epoch that applies the tried configuration to all nodes. Any
// member that has activated the trial's parent may call it; two members that do so create the same
// epoch.
func (c *Tracker) Promote(now int64) (ledger.EpochID, error) {
	r := c.onTrial()
	if r == nil {
		return ledger.EpochID{}, ErrNoCanary
	}
	p, err := c.endTrial(now, r.Doc, r)
	return p.Epoch, err
}

// Abandon ends a canary trial with an epoch that restores the previous configuration. Any member
// that has activated the trial's parent may call it.
func (c *Tracker) Abandon(now int64) (Plan, error) {
	r := c.onTrial()
	if r == nil {
		return Plan{}, ErrNoCanary
	}
	parent := c.lineage.known[r.Epoch.Parent]
	if parent == nil && c.lineage.cur.Canary == "" { // this node restarted under an epoch that is older than the trial's parent
		parent = c.lineage.cur
	}
	if parent == nil {
		return Plan{}, fmt.Errorf("%w: this node does not have the configuration from before the trial", ErrNotReady)
	}
	restored := parent.Doc.Clone()
	restored.Notes.Amended = nil // these notes describe how the parent came about
	restored.Notes.ForgetValues()
	return c.endTrial(now, restored)
}

// endTrial creates the epoch with the configuration doc that follows a trial. Only a promotion replaces
// the trial, and with it what the trial had replaced. Any other pending change then counts as lost, so
// that its lowered limits stay.
func (c *Tracker) endTrial(now int64, doc *epoch.Document, replaces ...*epoch.Record) (Plan, error) {
	p := Plan{Parent: c.lineage.top.Epoch.ID, Differences: epoch.Diff(c.sized(c.Document()), c.sized(doc))}
	// Do not end the trial on a node that has not activated the trial's parent epoch. The new epoch
	// would descend from an older epoch, whose roster may no longer have a running majority.
	if name := c.remoteEvaluator(now); name != "" && c.node.Ledger.Active().Less(c.lineage.top.Epoch.Parent) {
		return p, fmt.Errorf("%w: it is behind %s, which can end the trial", ErrNotReady, name)
	}
	edit := epoch.Edit{Document: doc.Clone(), Replaces: replaces}
	if doc.Notes.Postponed == nil { // a node may have failed during the trial
		c.postponer.stage(now, &edit)
	}
	r, err := c.derive(now, edit, true)
	if err != nil {
		return p, err
	}
	c.complete(&p, r)
	err = c.commit(now, r)
	c.reconcile(now)
	return p, err
}
