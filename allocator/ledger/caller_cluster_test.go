package ledger

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

// callers is a cluster of five ledgers, each driven as the package comment prescribes. The nodes a, b and c
// are members of every epoch. caller_laws_test.go has what is checked at each call.
type callers struct {
	*testing.T
	rand   *rand.Rand
	dir    *Directory
	now    int64
	nodes  [5]caller
	epochs map[EpochID]*Epoch
	newest *Epoch
}

type caller struct {
	*Ledger // nil while the node is stopped
	id      NodeID
	demand  allocator.Rate
	side    int // of a partition

	disk         *Stored
	savedVersion uint64
	diskFails    bool

	row, rowCopy *Row // the newest row, and a deep copy from the time of its publication
}

// callersLimit is the limit of every budget.
const callersLimit = 60 * unit

func newCallers(t *testing.T, seed uint64) *callers {
	w := &callers{T: t, rand: rand.New(rand.NewPCG(seed, 0)), dir: directory(), epochs: map[EpochID]*Epoch{}}
	first := &Epoch{Root: 1, Budgets: []BudgetBase{{Name: "origin", Classes: 1}}}
	w.drawRoster(first)
	w.drawTakeover(&first.Budgets[0])
	w.drawBases(first, &first.Budgets[0])
	w.register(first)
	for id := range NodeID(len(w.nodes)) {
		w.nodes[id].id = id
		w.start(&w.nodes[id], first.Position(id) >= 0)
	}
	return w
}

func (w *callers) register(ep *Epoch) {
	ep.ID = EpochID{Version: ep.Parent.Version + 1, Hash: uint64(len(w.epochs))}
	w.epochs[ep.ID] = ep
	if w.newest == nil || w.newest.ID.Less(ep.ID) {
		w.newest = ep
	}
}

func (w *callers) drawRoster(ep *Epoch) {
	ep.Roster = nil
	for id := range NodeID(3 + w.rand.IntN(3)) {
		ep.Roster = append(ep.Roster, Member{id, 1})
	}
}

func (w *callers) drawTakeover(b *BudgetBase) {
	b.Takeover, b.SoftPPM = false, 0
	if halves := w.rand.Int64N(4); halves < 3 {
		b.Takeover, b.SoftPPM = true, halves*allocator.Whole/2
	}
}

func (w *callers) drawBases(ep *Epoch, b *BudgetBase) {
	b.Base = slices.Repeat([]allocator.Rate{callersLimit / allocator.Rate(len(ep.Roster))}, len(ep.Roster))
	moved := allocator.Rate(w.rand.IntN(3)) * 4 * unit
	b.Base[w.rand.IntN(len(b.Base))] -= moved
	b.Base[w.rand.IntN(len(b.Base))] += moved
}

// edit makes a node adopt a child of its epoch, with one random change.
func (w *callers) edit(n *caller) {
	parent := n.Epoch()
	ep := &Epoch{Root: 1, Parent: parent.ID, Roster: parent.Roster, Budgets: slices.Clone(parent.Budgets), Scales: true}
	for _, m := range parent.Roster {
		ep.ParentRoster = append(ep.ParentRoster, m.ID)
	}
	budget := &ep.Budgets[w.rand.IntN(len(ep.Budgets))]
	switch w.rand.IntN(4) {
	case 0:
		w.drawBases(ep, budget)
	case 1:
		w.drawTakeover(budget)
	case 2:
		w.drawRoster(ep)
		for i := range ep.Budgets {
			w.drawBases(ep, &ep.Budgets[i])
		}
	case 3:
		w.addOrDropBudget(ep)
	}
	w.register(ep)
	w.adopt(n, ep)
}

// addOrDropBudget changes the position of the budget "origin" too.
func (w *callers) addOrDropBudget(ep *Epoch) {
	if len(ep.Budgets) == 2 {
		ep.Budgets = ep.Budgets[1:]
		return
	}
	added := BudgetBase{Name: "added", Classes: 1}
	w.drawTakeover(&added)
	w.drawBases(ep, &added)
	ep.Budgets = slices.Insert(ep.Budgets, 0, added)
}

func (w *callers) start(n *caller, bootstrap bool) {
	w.now++
	cfg, ep := config(w.dir), w.newest
	cfg.Self, cfg.Inc = n.id, uint64(w.now)
	cfg.Durable, cfg.Bootstrap, cfg.Stored = true, bootstrap, n.disk
	if n.disk != nil {
		ep = w.epochs[n.disk.Epoch]
	}
	var err error
	if n.Ledger, err = New(cfg, ep, w.now); err != nil {
		w.Fatal(err)
	}
	n.diskFails, n.row = false, nil
	w.save(n)
}

func (w *callers) save(n *caller) {
	n.disk, n.savedVersion = new(n.Stored()), n.StoredVersion()
	n.Saved()
}

func (w *callers) adopt(n *caller, ep *Epoch) {
	if err := n.Adopt(w.now, ep); err != nil && !errors.Is(err, ErrNotGreater) && !errors.Is(err, ErrHeld) {
		w.Fatal(err)
	}
}

// disturb applies a random event to a random node.
func (w *callers) disturb() {
	n := &w.nodes[w.rand.IntN(len(w.nodes))]
	if n.Ledger == nil {
		w.start(n, false)
		return
	}
	switch w.rand.IntN(12) {
	case 0:
		n.Ledger = nil
	case 1:
		if n.id == b { // if more nodes lose their state, the cluster may need an operator
			n.disk = nil
		}
		w.start(n, false)
	case 2:
		n.side = 1 - n.side
	case 3:
		n.Leave()
	case 4:
		w.save(n)
		n.diskFails = !n.diskFails
		n.Hold(n.diskFails)
	case 5, 6, 7:
		if n.MayEdit() && !n.diskFails && n.Epoch().Position(n.id) >= 0 {
			w.edit(n)
		}
	default:
		n.demand = allocator.Rate(w.rand.IntN(3)) * 30 * unit
	}
}

// repair ends all faults and planned stops.
func (w *callers) repair() {
	for i := range w.nodes {
		n := &w.nodes[i]
		if n.Ledger == nil || n.diskFails || n.tenure.Leaving() {
			w.start(n, false)
		}
		n.side = 0
	}
}

// round lets each running node publish a row.
func (w *callers) round() {
	for i := range w.nodes {
		w.now += int64(term / 25)
		if n := &w.nodes[i]; n.Ledger != nil {
			w.checkNextEvent(n)
			w.publish(n)
		}
	}
}

func (w *callers) publish(n *caller) {
	var view View
	for budget := range n.Budgets() {
		n.SetDemand(budget, []allocator.Rate{n.demand})
		n.View(w.now, budget, &view)
		n.Settle(w.now, budget, targets(&view))
	}
	if n.Remember(w.now) && !n.diskFails {
		w.save(n)
	}
	r := w.checkPublish(n)
	if n.StoredVersion() != n.savedVersion {
		if n.diskFails {
			w.Fatalf("node %d needs a save while saves fail", n.id)
		}
		w.save(n)
	}
	w.checkSaved(n, r)
	w.checkReports(n)
	for i := range w.nodes {
		if peer := &w.nodes[i]; peer != n && peer.Ledger != nil && peer.side == n.side {
			w.adopt(peer, n.Epoch())
			w.checkMerge(peer, r)
		}
	}
	w.checkSum()
}
