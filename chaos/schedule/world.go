package schedule

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/sim"
)

// message is a sent gossip row. It stays deliverable forever, to any node and any number of times.
type message struct {
	id    int32 // the ID of the action that published the row
	row   *ledger.Row
	epoch *ledger.Epoch
}

// world is the global state of a simulation. It makes no random choices: only actions change it.
type world struct {
	Options
	setup
	seed    uint64
	mode    chaos.Mode
	profile string

	nextID int32
	record bool
	done   []Action // the executed actions, if record is set
	step   int64
	acted  int64
	hash   sim.Hash

	t      int64              // simulated real time in ns, as opposed to the nodes' drifting clocks
	dir    *ledger.Directory  // shared by all processes, because the set of node names is fixed
	procs  [maxNodes]*process // by node; nil if the node is stopped
	ghosts []*process
	disks  [maxNodes]*ledger.Stored
	full   uint64 // disks that refuse writes
	calm   bool   // all faults are over
	lastIn [maxNodes]uint64
	gone   [maxNodes]uint64 // highest incarnation that an operator declared dead
	incs   uint64
	series [maxNodes]series

	list     madeEpochs
	longest  [maxNodes]time.Duration    // the longest loan term that each node ever had
	greatest *ledger.Epoch              // the greatest epoch that was ever activated
	limits   [maxBudgets]allocator.Rate // the budgets of greatest
	bounds   [maxBudgets]allocator.Rate // limits, and the budgets that pending epochs add; see limit

	pool []message

	sum          [maxBudgets]allocator.Rate // the sum of enforced rates, by budget
	committed    [maxBudgets]allocator.Rate // the rate used or lent from the nodes' own bases; see Ledger.Claim
	peak         int64
	failed       *sim.Violation
	seen         seen
	seenTakeover seenTakeover

	// enc and dec are nil unless rows are encoded as packets. All nodes share them, because their
	// state does not affect the protocol's decisions.
	enc *wire.Encoder
	dec *wire.Decoder

	exact   map[exactKey]*allocator.Allocator
	view    ledger.View
	targets []allocator.Rate
	cells   []allocator.Rate
	parts   [maxClasses]allocator.Rate
	log     *chaos.LogTail // the log of the run; nil unless logging is enabled
}

// injectedBug is a bug in the simulated I/O layer, which tests inject to verify the checkers.
type injectedBug uint8

const (
	noBug      injectedBug = iota
	lowersLate             // the data plane's rate is lowered only after the row was sent
	skipsSave              // state is not written
	jumpsClock             // a pause stops the lease clock
)

// setup holds the parameters that a seed selects before the first action.
type setup struct {
	nodes   int
	budgets int
	classes [maxBudgets]int
	eps     int64
	terms   [maxNodes]time.Duration
	hasDisk [maxNodes]bool
	members uint64
	doubt   bool // even a node's first start has a start-up quarantine; see ledger.Config.Doubt
	exactly bool // the product's allocator computes the targets
}

// newWorld returns a world without an epoch or a process. log may be nil.
func (o Options) newWorld(seed uint64, mode chaos.Mode, profile string, s setup, log *chaos.LogTail) *world {
	w := &world{
		Options: o, setup: s, seed: seed, mode: mode, profile: profile,
		dir: ledger.NewDirectory(), exact: map[exactKey]*allocator.Allocator{}, log: log,
	}
	for i := range w.nodes {
		w.dir.Intern(fmt.Sprintf("n%d", i))
	}
	if mode == chaos.MixedVersions {
		vectors := wire.NewVectors()
		w.enc, w.dec = wire.NewEncoder(1, w.dir, vectors), wire.NewDecoder(1, w.dir, vectors, w.list.epochOf)
	}
	return w
}

// running yields the running processes, in node order.
func (w *world) running(yield func(*process) bool) {
	for i := range w.nodes {
		if p := w.procs[i]; p != nil && !yield(p) {
			return
		}
	}
}

func chooseSetup(rng *sim.Rand, p *Profile, mode chaos.Mode) setup {
	s := setup{nodes: sim.Pick(rng, p.Nodes...), budgets: sim.Pick(rng, p.Budgets...)}
	s.eps = sim.Pick(rng, int64(ledger.MinEpsPPM), 50_000)
	disks, members := sim.Pick(rng, p.Disks...), sim.Pick(rng, p.Members...)
	switch mode {
	case chaos.NoDurable:
		disks = 0
	case chaos.FastQuarantine:
		disks = 100
	case chaos.MajorityProof, chaos.ForcedRemoval:
		disks = max(disks, 50)
	}
	for i := range s.nodes {
		s.terms[i] = sim.Pick(rng, 2*time.Second, 2*time.Second, 3*time.Second)
		s.hasDisk[i] = rng.Chance(disks)
		if i < 2 || rng.Chance(members) {
			s.members |= 1 << i
		}
	}
	s.exactly = rng.Chance(sim.Pick(rng, p.Exact...))
	for u := range s.budgets {
		s.classes[u] = 1
		if s.exactly {
			s.classes[u] = 1 + rng.IntN(maxClasses)
		}
	}
	s.doubt = rng.Chance(25)
	return s
}

// limit sets the world's limits to the budgets of the greatest activated epoch. A later epoch that
// scales raises the bound of those budgets once a member has adopted it. Any other budget is bounded
// by the later epochs that a majority of their members has adopted. If those restore a budget of their
// parent, it scales again (rule "restored-by-majority").
func (w *world) limit() {
	w.limits = [maxBudgets]allocator.Rate{}
	for b := range w.greatest.Budgets {
		w.limits[budgetOf(w.greatest, b)] = sumOf(w.greatest.Budgets[b].Base)
	}
	w.bounds = w.limits
	for _, x := range w.list {
		if !w.greatest.ID.Less(x.epoch.ID) {
			continue
		}
		scaled := x.epoch.Scales && x.adopters != 0
		for b := range x.epoch.Budgets {
			u := budgetOf(x.epoch, b)
			addsBudget := w.limits[u] == 0 && x.hasMajority()
			scalesBudget := scaled && (w.limits[u] > 0 || w.isRestored(x.epoch.Parent, u))
			if addsBudget || scalesBudget {
				w.bounds[u] = max(w.bounds[u], sumOf(x.epoch.Budgets[b].Base))
			}
		}
	}
}

// isRestored reports whether a majority has adopted a pending child of parent that has one of parent's budgets.
func (w *world) isRestored(parent ledger.EpochID, budget int) bool {
	return hasBudget(w.list.epochOf(parent), budget) && slices.ContainsFunc(w.list, func(x madeEpoch) bool {
		return x.epoch.Parent == parent && w.greatest.ID.Less(x.epoch.ID) && x.hasMajority() && hasBudget(x.epoch, budget)
	})
}

func hasBudget(e *ledger.Epoch, budget int) bool {
	for b := range e.Budgets {
		if budgetOf(e, b) == budget {
			return true
		}
	}
	return false
}

// pass advances simulated time by d ns.
func (w *world) pass(d int64) {
	w.t += d
	for p := range w.running {
		w.advance(p)
	}
	w.advanceGhosts()
}

// fail records a checker's violation, unless the run already has one.
func (w *world) fail(checker, format string, args ...any) {
	if w.failed == nil {
		w.failed = &sim.Violation{Checker: checker, At: time.Duration(w.t), Step: w.step, Detail: fmt.Sprintf(format, args...)}
	}
}

// logf adds a line to the run's log, if logging is enabled.
func (w *world) logf(format string, args ...any) {
	if w.log != nil {
		w.log.Add(fmt.Sprintf("%9.3fs #%d ", float64(w.t)/1e9, w.nextID) + fmt.Sprintf(format, args...))
	}
}

// check compares the sums of rates with the budgets. It must be called wherever a sum can rise or a
// limit can fall.
func (w *world) check() {
	for u := range w.budgets {
		sum := w.sum[u]
		if limit := w.bounds[u]; limit > 0 {
			w.peak = max(w.peak, int64(sum)*1_000_000/int64(limit))
		}
		if sum > w.bounds[u] {
			w.fail("budget", "budget b%d: enforced %d over %d of epoch %v", u, sum, w.bounds[u], w.greatest.ID)
		} else if sum == w.bounds[u] {
			w.seen.Whole++
		}
		if w.Takeover && w.committed[u] > w.bounds[u] {
			w.expireCommitments(u)
		}
		if w.committed[u] > w.bounds[u] {
			w.fail("claims", "budget b%d: nodes claim %d of their own bases, over %d of epoch %v", u, w.committed[u], w.bounds[u], w.greatest.ID)
		}
	}
}

// cover checks that the borrower uses no more borrowed capacity than the lender has recorded as
// lent to it.
func (w *world) cover(lender, borrower *process) {
	if lender == nil || borrower == nil {
		return
	}
	if s := lender.l.Standing(); s.Quarantine || s.Superseded {
		return // the loans belong to a previous incarnation, and the quarantine waits for them to expire
	}
	there, here := lender.clock.At(w.t), borrower.clock.At(w.t)
	for u := range w.budgets {
		x, y := lender.place(u), borrower.place(u)
		if x < 0 || y < 0 {
			continue
		}
		used := borrower.l.Borrowed(here, y, lender.name)
		if used == 0 {
			continue
		}
		if lent := lender.l.Lent(there, x, borrower.name); used > lent {
			w.fail("cover", "budget b%d: n%d uses %d of n%d, which counts %d as lent", u, borrower.name, used, lender.name, lent)
		}
	}
}

// coverAll checks that no running node uses more capacity borrowed from p than p has recorded as
// lent to that node.
func (w *world) coverAll(p *process) {
	for q := range w.running {
		if q != p {
			w.cover(p, q)
		}
	}
}
