package ledger

import (
	"time"

	"github.com/subak-io/subak/allocator"
)

// smallWorld configures one exhaustive search: the nodes, the possible faults and the loan term.
// Time advances in steps of a few nanoseconds of lease clock, so that the search visits every time
// at which something expires.
type smallWorld struct {
	name  string
	shows string // a description of the behaviour under test
	nodes int
	disks [maxNodes]bool
	terms [maxNodes]time.Duration
	// rates is how far each node's lease clock advances per step of real time.
	rates  [maxNodes]int64
	epsPPM int64
	// wants are the demands that a node may have.
	wants [maxNodes][]allocator.Rate
	// mail is how many rows may be in flight from one node to another, 1 or 2.
	mail int
	// epochs[0] is the config epoch in force at the start. A node gets one of the other epochs when
	// an operator edits the configuration there, in a message of its own, or together with a row.
	epochs  []*Epoch
	edits   []smallEdit
	crashes int8
	// pauses adds two kinds of move: a process may pause between merging a row and running Control,
	// and may run Settle without publishing.
	pauses bool
	// copies lets a row arrive as the per-peer copy for its receiver.
	copies bool
	// trials lets a node register an epoch, to read its rows, before adopting it.
	trials bool
	// amends lets an operator edit at a node whose change is pending.
	amends bool
	// quickRestarts makes every restart a quick one, unless an operator has declared the node dead.
	quickRestarts bool
	// replays keeps outdated rows in flight even if no receiver can crash any more. Otherwise they
	// are removed, since rule "newest-row" rejects them.
	replays bool
	// start lists the moves that are applied before the search begins.
	start []move
	// slice is the search depth of the short test, and depth that of the long test.
	slice, depth int
	// activates is set if the short search must see an epoch activated.
	activates bool
	dir       *Directory
	longest   int64 // timestamps older than this have no effect
}

// smallEdit is a configuration edit that an operator may make: it creates epochs[epoch] at node
// smallEdit.by.
type smallEdit struct {
	by    NodeID
	epoch int
}

const share = 6 * DemandGrain // one node's base

// newSmallWorld returns a model-checking scenario with the default settings. Every node has the
// same base (the constant share), and demands either nothing or the entire budget. A loan lasts two
// time steps for the borrower, and the lender waits three.
func newSmallWorld(name string, nodes int, shows string) *smallWorld {
	w := &smallWorld{name: name, shows: shows, nodes: nodes, epsPPM: MinEpsPPM, dir: NewDirectory()}
	for i := range nodes {
		w.dir.Intern(string(rune('a' + i)))
		w.terms[i], w.rates[i] = 2, 1
	}
	for i := range nodes {
		w.wants[i] = []allocator.Rate{0, allocator.Rate(nodes) * share}
	}
	w.mail = mailKept
	return w
}

// steady makes the demands constant: node busy demands the entire budget, and the others nothing.
// It also allows only one row in flight between two nodes. With fewer possible moves, the search
// can go deeper.
func (w *smallWorld) steady(busy NodeID) {
	w.mail = 1
	for i := range NodeID(w.nodes) {
		w.wants[i] = w.wants[i][:1]
		if i == busy {
			w.wants[i] = []allocator.Rate{allocator.Rate(w.nodes) * share}
		}
	}
}

// epoch adds a config epoch. shares gives each node's base as a multiple of the constant share; -1
// marks a non-member.
func (w *smallWorld) epoch(version, hash uint64, parent int, shares ...allocator.Rate) *Epoch {
	e := &Epoch{ID: EpochID{Version: version, Hash: hash}, Root: 1}
	if parent >= 0 {
		p := w.epochs[parent]
		e.Parent = p.ID
		for _, m := range p.Roster {
			e.ParentRoster = append(e.ParentRoster, m.ID)
		}
	}
	bb := BudgetBase{Name: "x", Classes: 1}
	for i, s := range shares {
		if s >= 0 {
			e.Roster = append(e.Roster, Member{NodeID(i), 1})
			bb.Base = append(bb.Base, s*share)
		}
	}
	e.Budgets = []BudgetBase{bb}
	w.epochs = append(w.epochs, e)
	return e
}

// edit lets an operator create the world's newest epoch at the given node.
func (w *smallWorld) edit(by NodeID) {
	w.edits = append(w.edits, smallEdit{by, len(w.epochs) - 1})
}

func (w *smallWorld) depths(slice, long int) *smallWorld {
	w.slice, w.depth = slice, long
	for i := range w.nodes {
		l := assemble(w.config(NodeID(i)))
		for _, t := range w.terms {
			w.longest = max(w.longest, leaseWait(l, t), int64(l.cfg.Live)+1)
		}
	}
	return w
}

func (w *smallWorld) config(i NodeID) Config {
	return Config{Self: i, Term: w.terms[i], Live: w.terms[i], EpsPPM: w.epsPPM, Durable: w.disks[i], Directory: w.dir}
}

// clock is the lease clock of node i at real time t.
func (w *smallWorld) clock(i int, t int64) int64 { return 100 + t*w.rates[i] }

// index is the position of an epoch in the world's list, 255 for none.
func (w *smallWorld) index(id EpochID) byte {
	for i, e := range w.epochs {
		if e.ID == id {
			return byte(i)
		}
	}
	return 255
}

// meet appends initial rounds in which all nodes exchange rows and node busy demands the entire
// budget. After two rounds the other nodes lend to it.
func (w *smallWorld) meet(rounds int, busy NodeID) {
	for range rounds {
		for i := range NodeID(w.nodes) {
			want := uint8(0)
			if i == busy {
				want = uint8(len(w.wants[i]) - 1) // the demand for the entire budget
			}
			w.start = append(w.start, move{kind: publish, node: i, arg: want})
			for j := range NodeID(w.nodes) {
				if j != i {
					w.start = append(w.start, move{kind: hear, node: i, to: j, arg: newestMail})
				}
			}
		}
	}
}

// smallWorlds returns the worlds to explore, each with its own mix of faults. Their depths keep the
// short test within seconds and the long test within minutes.
func smallWorlds() []*smallWorld {
	return []*smallWorld{
		worldOfLoans(), worldOfReplays(), worldOfPauses(), worldOfDrift(), worldOfTerms(), worldOfThree(),
		worldOfCrashes(), worldOfTrio(), worldOfForgetting(), worldOfAnEdit(), worldOfRivals(), worldOfJoining(), worldOfForce(),
		worldOfResuming(), worldOfATie(), worldOfVotes(), worldOfAHandover(), worldOfNewVoters(), worldOfALoweredLimit(),
		worldOfScaling(), worldOfScaledVotes(), worldOfQuickRestarts(),
		worldOfMaintenance(), worldOfRetiring(), worldOfAStuckChange(),
	}
}

func worldOfLoans() *smallWorld {
	w := newSmallWorld("loans", 2, "two nodes lend, release and recall; rows are lost, late, doubled and reordered")
	w.epoch(1, 1, -1, 1, 1)
	w.wants[b] = []allocator.Rate{0, share / 2, 2 * share}
	w.meet(2, a)
	return w.depths(6, 20)
}

func worldOfReplays() *smallWorld {
	w := newSmallWorld("replays", 2, "the same, and rows that were overtaken may come again")
	w.epoch(1, 1, -1, 1, 1)
	w.replays = true
	w.meet(2, a)
	return w.depths(5, 18)
}

func worldOfPauses() *smallWorld {
	w := newSmallWorld("pauses", 2, "the same, and a process may stop between hearing a row and acting on it")
	w.epoch(1, 1, -1, 1, 1)
	w.pauses = true
	w.meet(2, a)
	return w.depths(5, 18)
}

func worldOfDrift() *smallWorld {
	w := newSmallWorld("drift", 2, "a's lease clock runs half as fast again as b's, as much as eps allows for")
	w.epoch(1, 1, -1, 1, 1)
	w.rates = [maxNodes]int64{3, 2}
	w.terms = [maxNodes]time.Duration{6, 6} // two time steps on a's clock, three on b's
	w.epsPPM = 500_000
	w.meet(2, b)
	return w.depths(6, 20)
}

func worldOfTerms() *smallWorld {
	w := newSmallWorld("terms", 2, "a lends for two steps, b for four")
	w.epoch(1, 1, -1, 1, 1)
	w.terms = [maxNodes]time.Duration{2, 4}
	w.meet(2, b)
	return w.depths(6, 20)
}

func worldOfThree() *smallWorld {
	w := newSmallWorld("three", 3, "three nodes lend, release and recall")
	w.epoch(1, 1, -1, 1, 1, 1)
	w.mail = 1
	w.meet(2, a)
	return w.depths(5, 14)
}

func worldOfCrashes() *smallWorld {
	w := newSmallWorld("crashes", 2, "two nodes with disks, two crashes")
	w.epoch(1, 1, -1, 1, 1)
	w.disks = [maxNodes]bool{true, true}
	w.crashes = 2
	w.meet(2, a)
	return w.depths(5, 16)
}

func worldOfTrio() *smallWorld {
	w := newSmallWorld("trio", 3, "three nodes with disks, one crash; a and b lend to c; an edit gives b's base to a")
	w.epoch(1, 1, -1, 1, 1, 1)
	w.epoch(2, 7, 0, 2, 0, 1)
	w.edit(a)
	w.copies = true
	w.disks = [maxNodes]bool{true, true, true}
	w.crashes = 1
	w.steady(c)
	w.meet(2, c)
	return w.depths(5, 14)
}

func worldOfForgetting() *smallWorld {
	w := newSmallWorld("forgetful", 3, "three nodes without disks, one crash, an edit that gives b's base to a")
	w.epoch(1, 1, -1, 1, 1, 1)
	w.epoch(2, 7, 0, 2, 0, 1)
	w.edit(a)
	w.crashes = 1
	w.steady(c)
	w.meet(2, c)
	return w.depths(5, 14)
}

func worldOfAnEdit() *smallWorld {
	w := newSmallWorld("edit", 2, "two nodes with disks; a cut that gives b's base to a, then a raise that gives all to b; one crash")
	w.epoch(1, 1, -1, 1, 1)
	w.epoch(2, 7, 0, 1, 0)
	w.edit(b)
	w.epoch(3, 7, 1, 0, 2)
	w.edit(a)
	w.disks = [maxNodes]bool{true, true}
	w.crashes = 1
	w.activates = true
	w.meet(2, b)
	return w.depths(5, 16)
}

func worldOfRivals() *smallWorld {
	w := newSmallWorld("rivals", 3, "a and b edit at the same time: a takes all, b gives a's base to c, which is new; then a shares again")
	w.epoch(1, 1, -1, 1, 1, -1)
	w.epoch(2, 3, 0, 2, 0, -1)
	w.edit(a)
	w.epoch(2, 5, 0, 0, 1, 1)
	w.edit(b)
	w.epoch(3, 5, 1, 1, 1, -1)
	w.edit(a)
	w.trials = true
	w.steady(b)
	w.activates = true
	w.meet(2, b)
	return w.depths(6, 14)
}

func worldOfJoining() *smallWorld {
	w := newSmallWorld("joining", 3, "c takes over b's base and b leaves; one crash, disks")
	w.epoch(1, 1, -1, 1, 1, -1)
	w.epoch(2, 7, 0, 1, -1, 1)
	w.edit(a)
	w.disks = [maxNodes]bool{true, true, true}
	w.crashes = 1
	w.steady(a)
	w.meet(2, a)
	return w.depths(5, 14)
}

func worldOfForce() *smallWorld {
	w := newSmallWorld("force", 3, "c has died with loans of its own out; the operator says so at a, which gets its base; c may come back")
	w.epoch(1, 1, -1, 1, 1, 1)
	w.epoch(2, 7, 0, 2, 1, 0).Forced = map[NodeID]uint64{c: 1}
	w.edit(a)
	w.disks = [maxNodes]bool{true, true, true}
	w.steady(b)
	w.crashes = 1
	w.activates = true
	w.meet(2, b)
	w.start = append(w.start, move{kind: crash, node: c}, move{kind: operate, node: a})
	return w.depths(6, 14)
}

func worldOfResuming() *smallWorld {
	w := newSmallWorld("resuming", 3, "c has died during its own edit; a forces it out with a lower epoch; c may come back under its edit")
	w.epoch(1, 1, -1, 1, 1, 1)
	w.epoch(2, 3, 0, 2, 1, 0).Forced = map[NodeID]uint64{c: 1}
	w.edit(a)
	w.epoch(2, 7, 0, 1, 1, 1)
	w.edit(c)
	w.disks = [maxNodes]bool{true, true, true}
	w.steady(b)
	w.meet(2, b)
	w.start = append(w.start, move{kind: operate, node: c, arg: 1}, move{kind: crash, node: c}, move{kind: operate, node: a})
	w.crashes = 1
	return w.depths(5, 14)
}

func worldOfScaling() *smallWorld {
	w := newSmallWorld("scaling", 3, "a gives c's base to b, and then doubles the old bases; c halves them; one quick restart")
	w.epoch(1, 1, -1, 2, 2, 2)
	w.epoch(2, 3, 0, 2, 4, 0).Scales = true
	w.edit(a)
	w.epoch(2, 7, 0, 1, 1, 1).Scales = true
	w.edit(c)
	w.epoch(3, 7, 0, 4, 4, 4).Scales = true
	w.edit(a)
	w.disks = [maxNodes]bool{true, true, true}
	w.amends, w.quickRestarts = true, true
	w.crashes = 1
	w.steady(b)
	w.wants[b] = []allocator.Rate{12 * share}
	w.meet(2, b)
	return w.depths(4, 11)
}

func worldOfScaledVotes() *smallWorld {
	w := votingTrio("scaled", "a and b use c's soft part, and both sides double the limit; one quick restart", 500_000)
	w.epoch(2, 3, 0, 2, 2, 2).Scales = true
	w.edit(a)
	w.epoch(2, 7, 0, 2, 2, 2).Scales = true
	w.edit(c)
	w.withTakeover(500_000)
	w.wants[a] = []allocator.Rate{6 * share}
	w.quickRestarts = true
	w.crashes = 1
	w.withoutC(3)
	return w.depths(4, 12)
}

func worldOfQuickRestarts() *smallWorld {
	w := newSmallWorld("quick", 3, "c has died with loans out; it restarts quickly, or the operator gives its base to a first; one more crash")
	w.epoch(1, 1, -1, 1, 1, 1)
	w.epoch(2, 7, 0, 2, 1, 0).Forced = map[NodeID]uint64{c: 1}
	w.edit(a)
	w.disks = [maxNodes]bool{true, true, true}
	w.quickRestarts = true
	w.steady(b)
	w.crashes = 2
	w.meet(2, b)
	w.start = append(w.start, move{kind: crash, node: c})
	return w.depths(5, 14)
}
