package epoch

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

const (
	// HistoryMax is the maximum number of ancestor content hashes in a record.
	HistoryMax = 64
	// NodesMax is the maximum number of members. NamesMax bounds how many distinct node names a
	// process stores in its lifetime, since each epoch from a peer can add names.
	NodesMax = 4096
	NamesMax = 4 * NodesMax
)

// Record is a decoded config epoch. It is immutable.
type Record struct {
	Epoch *ledger.Epoch
	Doc   *Document
	// Content is the hash of the document alone, so epochs with equal documents have equal Content.
	Content uint64
	// Wanted is Doc.Wanted(), and WantedContent is its hash.
	Wanted        *Document
	WantedContent uint64
	// Unpinned is Wanted.Unpinned().
	Unpinned *Document
	// History holds the content hashes of up to HistoryMax ancestors and amended changes, newest first.
	// It also holds the hashes in the IDs of replaced epochs (see [Edit].Replaces).
	History []uint64
	// Canary is the node that tries the epoch first; empty if all nodes apply it at once.
	Canary string

	encoded *content
}

// Same reports whether two epochs ask for the same content and sizes.
func (r *Record) Same(o *Record) bool {
	return r.WantedContent == o.WantedContent && maps.Equal(r.Doc.Sizes, o.Doc.Sizes)
}

// HadContent reports whether an ancestor of the epoch had this content hash.
func (r *Record) HadContent(content uint64) bool { return slices.Contains(r.History, content) }

// ContentOf returns the hash of a document's content; it sorts d canonically.
func ContentOf(d *Document) (uint64, error) {
	d.Canonical()
	return d.contentHash()
}

// Root creates a cluster's first epoch from a document. The epoch has version 1 and no parent, and
// its hash identifies the lineage. Root sorts d canonically and clears its Sizes and Notes, which
// a first epoch cannot carry.
func Root(d *Document, dir *ledger.Directory) (*ledger.Epoch, error) {
	d.Sizes = nil
	d.Notes, d.Journal = Notes{}, nil
	r, err := assemble(&content{Version: 1}, d, dir)
	if err != nil {
		return nil, err
	}
	return r.Epoch, nil
}

// Edit is a change to a record.
type Edit struct {
	// Document is the new content. It is sorted canonically and kept.
	Document *Document
	// Forced maps each node that the operator declared dead to the highest incarnation (process
	// run) that the declaration covers (rule "force-one-incarnation").
	Forced map[string]uint64
	// Canary names the node that tries the change first.
	Canary string
	// Above is a version that the new epoch must exceed, to supersede a change in progress; 0 for
	// none.
	Above uint64
	// Amends is the pending epoch on which the edit builds, or nil. Its document then counts as an
	// ancestor's, so that an outdated file cannot restore it.
	Amends *Record
	// Replaces lists the epochs, other than its parent, that the edit knowingly takes the place of. The
	// nodes that have adopted one of them then know that it was not lost (see [Record.Considers]).
	Replaces []*Record
}

// Child creates the epoch that follows r. The same edit of the same record gives the same epoch on
// every node.
func (r *Record) Child(e Edit, dir *ledger.Directory) (*Record, error) {
	c := &content{Version: max(r.Epoch.ID.Version, e.Above) + 1, Parent: name(r.Epoch.ID), Root: r.Epoch.Root, Canary: e.Canary}
	c.ParentRoster = r.Doc.NodeNames()
	c.History = append([]uint64{r.Content}, r.History[:min(len(r.History), HistoryMax-1)]...)
	// Membership changes repeat the same content hash; drop the repeats, so that they do not push
	// the operator's changes out of the history.
	if r.Doc.Auto != nil {
		c.History = slices.Compact(c.History)
	}
	return c.edited(&e, dir)
}

// Sibling creates an epoch that supersedes r and has the same parent. It is for a node that has
// discarded r's parent, and gives the same result as the parent's Child with Above set to r's
// version. It fails for a first epoch.
func (r *Record) Sibling(e Edit, dir *ledger.Directory) (*Record, error) {
	if r.IsRoot() {
		return nil, errors.New("epoch: the first epoch cannot be replaced")
	}
	c := &content{
		Version: max(r.Epoch.ID.Version, e.Above) + 1, Parent: r.encoded.Parent, Root: r.Epoch.Root, Canary: e.Canary,
		ParentRoster: r.encoded.ParentRoster, History: r.History,
	}
	return c.edited(&e, dir)
}

// edited completes a record that has its ancestry with the content of an edit.
func (c *content) edited(e *Edit, dir *ledger.Directory) (*Record, error) {
	if r := e.Amends; r != nil {
		c.History = slices.Compact(append([]uint64{r.Content}, r.History[:min(len(r.History), HistoryMax-1)]...))
	}
	c.markReplaced(e.Replaces)
	c.force(e.Forced)
	return assemble(c, e.Document, dir)
}

// markReplaced adds the epochs to the history, and those that they build on or have replaced. It records the
// hashes of their IDs and not of their contents, which an earlier or later change may have too.
//
// The history is bounded, so the order matters. The replaced epochs come first, and then the ancestors of the first one,
// which most nodes have followed. A node that misses its epoch in the history makes a further epoch to reconcile
// the two. If that one lacked the epoch that it replaces, the nodes would go on for ever.
func (c *content) markReplaced(replaced []*Record) {
	var direct, ancestors, marks []uint64
	for _, r := range replaced {
		direct = append(direct, r.Epoch.ID.Hash, r.Epoch.Parent.Hash)
		ancestors = append(ancestors, r.History...)
	}
	for _, hash := range slices.Concat(direct, ancestors) {
		if hash != 0 && hash != c.Parent.Hash && !slices.Contains(c.History, hash) && !slices.Contains(marks, hash) {
			marks = append(marks, hash)
		}
	}
	c.History = append(marks, c.History...)
	c.History = c.History[:min(len(c.History), HistoryMax)]
}

// Considers reports whether the higher epoch r was made with knowledge of the epoch o: r descends from
// o, or has replaced it on purpose.
func (r *Record) Considers(o *Record) bool {
	switch {
	case r.Epoch.Parent == o.Epoch.ID || slices.Contains(r.History, o.Epoch.ID.Hash):
		return true
	case len(o.History) > 0 && o.History[0] == o.Content:
		return false // o has changed no content, so no history shows it
	case o.Epoch.ID.Less(r.Epoch.Parent): // o may be a more distant ancestor
		return r.ReachesBackTo(o)
	}
	return r.historyFollows(o, 0) // a stored history may have only the content that r amends
}

// Predates reports whether r was made without knowledge of an epoch that some node has activated.
func (r *Record) Predates(activated ledger.EpochID) bool {
	return r.Epoch.Parent.Less(activated) && r.Epoch.ID != activated && !slices.Contains(r.History, activated.Hash)
}

// ReachesBackTo reports whether r's history includes o.
func (r *Record) ReachesBackTo(o *Record) bool {
	for i := range r.History {
		if r.historyFollows(o, i) {
			return true
		}
	}
	return false
}

// historyIsFull reports whether r may have more ancestors than its history has room for.
func (r *Record) historyIsFull() bool { return len(r.History) >= HistoryMax-1 }

// historyFollows reports whether r's history, from position i on, is o's content followed by o's history.
// The content alone would prove nothing, because an operator may have made the same change in an earlier incident.
func (r *Record) historyFollows(o *Record, i int) bool {
	have := slices.Compact(slices.Clone(r.History[i:]))
	want := slices.Compact(slices.Concat([]uint64{o.Content}, o.History))
	if r.historyIsFull() {
		n := min(len(have), len(want))
		return slices.Equal(have[:n], want[:n])
	}
	return slices.Equal(have, want)
}

// IsRoot reports whether the record is the first of its lineage.
func (r *Record) IsRoot() bool { return r.Epoch.Parent.Version == 0 }

// Forced returns the nodes declared dead with the epoch.
func (r *Record) Forced() map[string]uint64 {
	m := make(map[string]uint64, len(r.encoded.Forced))
	for _, f := range r.encoded.Forced {
		m[f.Node] = f.Incarnation
	}
	return m
}

// Dead is like Forced, but includes the declarations of a postponed change.
func (r *Record) Dead() map[string]uint64 {
	dead := r.Forced()
	if p := r.Doc.Notes.Postponed; p != nil {
		maps.Copy(dead, p.Dead)
	}
	return dead
}

// ParentRoster returns the names of the parent epoch's members, or of r's own members if r is the
// first epoch.
func (r *Record) ParentRoster() []string {
	if !r.IsRoot() {
		return slices.Clone(r.encoded.ParentRoster)
	}
	return r.Doc.NodeNames()
}

func (c *content) force(dead map[string]uint64) {
	for node, inc := range dead {
		c.Forced = append(c.Forced, forced{node, inc})
	}
	slices.SortFunc(c.Forced, func(a, b forced) int { return cmp.Compare(a.Node, b.Node) })
}

// assemble completes a locally created record with its document, hash and body.
func assemble(c *content, d *Document, dir *ledger.Directory) (*Record, error) {
	d.Canonical()
	c.Format, c.Document = d.format(), *d
	body, hash, err := c.pack()
	if err != nil {
		return nil, err
	}
	return build(c, ledger.EpochID{Version: c.Version, Hash: hash}, body, dir)
}

// Decode rebuilds an epoch from an untrusted body. It rejects a body that does not hash to id, so
// that an ID has only one meaning, and returns [ErrNewer] for a later format.
func Decode(id ledger.EpochID, body []byte, dir *ledger.Directory) (*Record, error) {
	c, err := unpack(id, body)
	if err != nil {
		return nil, err
	}
	if err := c.checkNameLimits(dir); err != nil {
		return nil, err
	}
	return build(c, id, body, dir)
}

// Load rebuilds the epoch that a node had adopted, from its persisted state.
func Load(s *ledger.Stored, dir *ledger.Directory) (*Record, error) {
	r, err := Decode(s.Epoch, s.Body, dir)
	if err != nil {
		return nil, fmt.Errorf("stored epoch %v: %w", s.Epoch, err)
	}
	return r, nil
}

// checkNameLimits rejects a body that would grow the directory of node names beyond its limit.
func (c *content) checkNameLimits(dir *ledger.Directory) error {
	if len(c.Document.Nodes) > NodesMax || len(c.ParentRoster) > NodesMax || len(c.Forced) > NodesMax {
		return fmt.Errorf("epoch: more than %d nodes", NodesMax)
	}
	fresh := 0
	for name := range c.names() {
		if _, known := dir.Lookup(name); !known {
			fresh++
		}
	}
	if fresh > 0 && dir.Len()+fresh > NamesMax {
		return fmt.Errorf("epoch: more than %d names of nodes since the start of this process", NamesMax)
	}
	return nil
}

// names returns the names that build adds to the directory.
func (c *content) names() map[string]bool {
	set := map[string]bool{}
	for _, n := range slices.Concat(c.Document.NodeNames(), c.ParentRoster) {
		set[n] = true
	}
	for _, f := range c.Forced {
		set[f.Node] = true
	}
	return set
}

// validate reports every problem of a record outside its document.
func (c *content) validate() error {
	var errs []error
	refuseIf := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf("epoch: "+format, args...))
		}
	}
	root := c.Parent == name{}
	refuseIf(c.Version == 0 || c.Version > ledger.MaxSeq, "version %d", c.Version)
	refuseIf(root != (c.Root == 0), "a record has a root's fingerprint exactly if it has a parent")
	claimsAncestors := c.Version != 1 || len(c.ParentRoster)+len(c.Forced)+len(c.History) > 0 || c.Canary != ""
	refuseIf(root && claimsAncestors, "a first epoch that claims ancestors")
	followsParent := c.Version > c.Parent.Version && len(c.ParentRoster) > 0 && len(c.History) > 0
	refuseIf(!root && !followsParent, "an epoch that does not follow its parent")
	refuseIf(len(c.History) > HistoryMax, "a history of %d contents", len(c.History))
	for i, n := range c.ParentRoster {
		inOrder := i == 0 || c.ParentRoster[i-1] < n
		refuseIf(n == "" || len(n) > 64 || !inOrder, "parent's node %d (%q)", i, n)
	}
	for i, f := range c.Forced {
		inOrder := i == 0 || c.Forced[i-1].Node < f.Node
		refuseIf(f.Node == "" || len(f.Node) > 64 || !inOrder, "node declared dead %d (%q)", i, f.Node)
		refuseIf(f.Incarnation == 0 || f.Incarnation > ledger.MaxIncarnation, "incarnation %d declared dead of %q", f.Incarnation, f.Node)
		refuseIf(c.Document.node(f.Node) >= 0, "node %q is declared dead and listed", f.Node)
	}
	refuseIf(c.Canary != "" && (c.Document.node(c.Canary) < 0 || !slices.Contains(c.ParentRoster, c.Canary)),
		"the canary %q is not a member before and after", c.Canary)
	return errors.Join(errs...)
}

// NodeNames returns the names of the roster, in its order.
func (d *Document) NodeNames() (names []string) {
	for _, n := range d.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// node returns the position of a named node, or -1.
func (d *Document) node(name string) int {
	return slices.IndexFunc(d.Nodes, func(n Node) bool { return n.Name == name })
}

// build derives the ledger's epoch from a record.
func build(c *content, id ledger.EpochID, body []byte, dir *ledger.Directory) (*Record, error) {
	d := &c.Document
	if err := errors.Join(d.Validate(), c.validate()); err != nil {
		return nil, err
	}
	hash, err := d.contentHash()
	if err != nil {
		return nil, err
	}
	r := &Record{Doc: d, Content: hash, History: c.ancestors(), Canary: c.Canary, encoded: c}
	if err := r.setWanted(); err != nil {
		return nil, err
	}
	if r.Unpinned = r.Wanted.Unpinned(); r.Unpinned != r.Wanted {
		if err := r.Unpinned.Validate(); err != nil {
			return nil, fmt.Errorf("without its pins: %w", err)
		}
	}
	e := &ledger.Epoch{ID: id, Parent: ledger.EpochID(c.Parent), Root: c.Root, Auto: d.Auto != nil, Body: body}
	e.Scales = c.Canary == "" // a trial may be abandoned, so its higher limits wait
	if e.Root == 0 {
		e.Root = id.Hash
	}
	for i := range d.Budgets {
		b := &d.Budgets[i]
		a, err := allocator.New(b.Spec)
		if err != nil {
			return nil, fmt.Errorf("epoch: budget %q: %w", b.Name, err)
		}
		base := make([]allocator.Rate, len(d.Nodes))
		for n := range base {
			base[n] = a.NodeBase(n)
		}
		e.Budgets = append(e.Budgets, ledger.BudgetBase{Name: b.Name, Classes: len(b.Spec.Classes), Base: base})
		if b.TakeoverPPM != nil {
			e.Budgets[i].Takeover, e.Budgets[i].SoftPPM = true, *b.TakeoverPPM
		}
	}
	c.internNames(e, dir)
	r.Epoch = e
	return r, nil
}

// internNames adds the record's node names to the directory, and stores their IDs in e. It runs
// last, because interning cannot be undone.
func (c *content) internNames(e *ledger.Epoch, dir *ledger.Directory) {
	for _, n := range c.Document.Nodes {
		e.Roster = append(e.Roster, ledger.Member{ID: dir.Intern(n.Name), Weight: n.Weight})
	}
	for _, n := range c.ParentRoster {
		e.ParentRoster = append(e.ParentRoster, dir.Intern(n))
	}
	if c.Parent == (name{}) {
		for _, m := range e.Roster {
			e.ParentRoster = append(e.ParentRoster, m.ID)
		}
	}
	for _, f := range c.Forced {
		if e.Forced == nil {
			e.Forced = map[ledger.NodeID]uint64{}
		}
		e.Forced[dir.Intern(f.Node)] = f.Incarnation
	}
}
