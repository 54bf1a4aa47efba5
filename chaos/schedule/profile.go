package schedule

import "slices"

// Move is one kind of step of the adversary: a single action, or a short scripted sequence.
type Move uint8

// The kinds of move that the adversary chooses from.
const (
	publishes    Move = iota // one process runs a cycle and publishes a row
	rounds                   // all processes publish, and connected peers receive the rows
	delivers                 // one row arrives somewhere
	waits                    // a short time passes
	waitsLong                // about one loan term passes
	wakes                    // a process acts exactly at its next deadline
	demands                  // a demand changes
	rewires                  // the set of working links changes
	skews                    // a clock changes its rate
	pauses                   // a process pauses or resumes
	fills                    // a disk becomes full, or writable again
	freezes                  // an operator turns the kill switch for lending on or off
	crashes                  // a process crashes, or a stopped node starts
	bounces                  // a process crashes and restarts immediately
	edits                    // operators change the config
	echoes                   // a node receives a row with its own name
	replays                  // old rows arrive, preferably from ended incarnations
	amnesias                 // a node restarts with the bootstrap flag
	loses                    // a disk is lost
	scenes                   // a partition with restarts and edits in it, which then heals
	shuffles                 // all restart within a short time
	races                    // two edits, whose acknowledgements reach few nodes
	lenderDeaths             // a lender dies with its loans in use, and an operator acts
	earlyEdits               // a restart and an edit while a loan of the previous incarnation is in use
	namesakes                // a dead incarnation is forced out while its successor runs
	leavers                  // a borrower leaves, and its lender restarts
	lapses                   // a node acknowledges an edit, and then crashes and loses its state
	oblivions                // nearly all nodes lose their state, and with it the active config epoch
	comebacks                // a forced-out node is added again
	replaces                 // a process that hangs is replaced by another of its name
	pairs                    // two nodes exchange rows
	recovers                 // a node loses its state and exchanges rows with some peers
	hides                    // a node restarts, the peers that confirmed the restart are lost, and an edit follows

	moveCount
)

// Profile holds the probabilities that control the adversary. Each list is a set of choices, from
// which a seed picks one; a value that is listed twice is twice as likely.
type Profile struct {
	Name string
	// Share is the relative weight with which seeds select this profile. With 0, the weighted
	// choice never selects it.
	Share int
	// Weights are the relative frequencies of the moves.
	Weights [moveCount]int
	// Nodes is the number of nodes. Members is the chance (%) that each node after the first two is
	// in the first roster.
	Nodes   []int
	Members []int
	// Budgets is the number of budgets.
	Budgets []int
	// Disks is the chance (%) that a node has a disk.
	Disks []int
	// Old is the chance (%) that a single delivery picks from all rows ever sent, rather than from
	// the recent ones.
	Old []int
	// Links is the chance (%) that a link is up after rewiring.
	Links []int
	// PassMax is the maximum duration of a short wait, in ms.
	PassMax []int
	// Idle is the chance (%) that a new demand is 0.
	Idle []int
	// These are the chances (%) that an edit changes the roster, changes the list of budgets,
	// forces nodes out, and coincides with a second edit at another node.
	Roster, Budget, Force, ConcurrentEdit []int
	// Heavy is the chance (%) that an edit gives one member, preferably a new one, nearly the
	// entire budget. Violations are then too large to hide in small shares.
	Heavy []int
	// Rush is the maximum number of gossip rounds that follow an edit or a restart.
	Rush []int
	// Back is the chance (%) that a crashed node restarts immediately.
	Back []int
	// Regress is the chance (%) that a node starts with its wall clock set back.
	Regress []int
	// Unsent is the chance (per mille) that a publishing process crashes before its gossip row is
	// sent.
	Unsent []int
	// Exact is the chance (%) that the product's allocator computes targets.
	Exact []int
	// Heal is the chance (%) that the run ends with a recovery check.
	Heal []int
	// Opening is a scripted sequence that starts the run. It may be nil.
	Opening func(*adversary)
}

// base returns the default values on which the profiles build.
func base() Profile {
	return Profile{
		Share: 10,
		Weights: [moveCount]int{publishes: 240, rounds: 50, delivers: 400, waits: 80, waitsLong: 6, wakes: 30, demands: 40,
			rewires: 20, skews: 8, pauses: 12, freezes: 2, echoes: 2, replays: 4},
		Nodes:   []int{3, 3, 4, 4, 5, 5, 6},
		Members: []int{100, 66},
		Budgets: []int{1, 1, 1, 2, 2, 3},
		Disks:   []int{0, 50, 100},
		Old:     []int{0, 5, 20},
		Links:   []int{30, 60, 80, 100},
		PassMax: []int{30, 100, 300},
		Idle:    []int{50},
		Roster:  []int{50}, Budget: []int{0, 0, 10}, Force: []int{0, 20}, ConcurrentEdit: []int{0, 50},
		Heavy:   []int{0, 20, 60},
		Rush:    []int{4},
		Back:    []int{66},
		Regress: []int{0, 25},
		Unsent:  []int{0, 1, 5},
		Exact:   []int{0, 0, 0, 0, 0, 0, 0, 100},
		Heal:    []int{0, 0, 0, 0, 0, 0, 0, 100},
	}
}

func (p Profile) with(name string, share int, change func(*Profile)) Profile {
	p.Name, p.Share = name, share
	change(&p)
	return p
}

// Profiles returns the profiles from which seeds choose. Each exists because some mutant of the
// protocol was hard to catch without it.
func Profiles() []Profile {
	b := base()
	return slices.Concat([]Profile{
		// Most kinds of fault, each at a low frequency.
		b.with("mixed", 20, func(p *Profile) {
			w := &p.Weights
			w[crashes] = 8
			w[bounces] = 4
			w[edits] = 12
			w[scenes] = 2
			w[amnesias] = 1
			w[loses] = 1
			w[shuffles] = 1
			w[fills] = 6
		}),
		// Loans start and end, and rows arrive late and out of order. No node crashes.
		b.with("loans", 15, func(p *Profile) {
			w := &p.Weights
			w[demands] = 60
			w[edits] = 2
			w[replays] = 30
			w[waitsLong] = 8
			p.Nodes = []int{3, 3, 4, 5}
			p.Old = []int{0, 5, 20, 40}
			p.Idle = []int{30, 60}
		}),
		// Concurrent edits of rosters and budgets, few crashes.
		b.with("edits", 10, func(p *Profile) {
			w := &p.Weights
			w[edits] = 45
			w[crashes] = 2
			w[bounces] = 2
			w[wakes] = 30
			p.Members = []int{66, 40}
			p.Roster = []int{50, 90}
			p.Budget = []int{0, 20}
			p.ConcurrentEdit = []int{50, 90}
			p.Links = []int{40, 70, 100}
		}),
		// Immediate restarts, while the previous incarnation's loans are in use.
		b.with("bounces", 15, func(p *Profile) {
			w := &p.Weights
			w[bounces] = 40
			w[edits] = 12
			w[waits] = 60
			w[waitsLong] = 3
			w[loses] = 1
			w[fills] = 6
			p.PassMax = []int{30, 100}
			p.Back = []int{100}
			p.Disks = []int{50, 100, 100}
			p.Links = []int{60, 100}
		}),
		// Few or no disks, so restarted nodes depend on confirmation by their peers.
		b.with("memoryless", 10, func(p *Profile) {
			w := &p.Weights
			w[bounces] = 14
			w[crashes] = 8
			w[edits] = 20
			w[scenes] = 3
			p.Disks = []int{0, 0, 30}
			p.Roster, p.ConcurrentEdit = []int{50, 80}, []int{0, 50}
			p.Nodes = []int{3, 4, 5, 5, 6, 7}
		}),
		// Operators force out dead nodes, which later restart.
		b.with("forces", 15, func(p *Profile) {
			w := &p.Weights
			w[crashes] = 16
			w[edits] = 16
			w[scenes] = 4
			w[waitsLong] = 16
			p.Nodes = []int{3, 4, 5, 5, 6, 7}
			p.Disks = []int{50, 100, 100}
			p.Force = []int{60, 100}
			p.Back = []int{20, 60}
			p.Roster = []int{0, 50}
		}),
		// Partitions during which nodes restart and operators edit, and which then heal.
		b.with("scenes", 15, func(p *Profile) {
			w := &p.Weights
			w[scenes] = 30
			w[edits] = 6
			w[crashes] = 4
			w[bounces] = 4
			p.Nodes = []int{3, 4, 4, 5, 5, 6}
			p.Force = []int{0, 40}
		}),
		// Racing edits, restarts around those edits, and crashes of lenders.
		b.with("plots", 40, func(p *Profile) {
			w := &p.Weights
			w[races] = 12
			w[lenderDeaths] = 8
			w[earlyEdits] = 8
			w[lapses] = 8
			w[comebacks] = 6
			w[namesakes] = 6
			w[leavers] = 6
			w[rounds] = 20
			w[publishes], w[delivers] = 100, 150
			p.Nodes = []int{3, 4, 5, 5, 6}
			p.Members = []int{50, 66, 100}
			p.Disks = []int{50, 100, 100}
			p.Regress = []int{0}
		}),
		// Nodes lose their state, and with it config epochs and acknowledgements. Without disks,
		// these cases need at least five nodes.
		b.with("oblivion", 8, func(p *Profile) {
			w := &p.Weights
			w[lapses] = 12
			w[oblivions] = 4
			w[races] = 4
			w[publishes], w[delivers] = 100, 150
			p.Nodes = []int{5, 5, 6, 7}
			p.Members = []int{100}
			p.Disks = []int{0, 0, 20}
			p.Roster = []int{20}
			p.Regress = []int{0}
		}),
		// Restarts with the bootstrap flag, which are valid only before the first edit.
		b.with("amnesia", 3, func(p *Profile) {
			w := &p.Weights
			w[amnesias] = 20
			w[demands] = 40
			w[crashes] = 4
			p.Disks = []int{0}
			p.Force = []int{0}
		}),
		// Many nodes, with faults at a low frequency.
		b.with("wide", 1, func(p *Profile) {
			w := &p.Weights
			w[crashes] = 8
			w[bounces] = 8
			w[edits] = 10
			w[rounds] = 30
			w[scenes] = 0
			p.Nodes = []int{8, 8, 10, 12, 16, 24, 60}
			p.Budgets = []int{1, 2, 5}
			p.Links = []int{60, 100}
			p.Heal = []int{0}
		}),
		outageProfile(b),
	}, openings(b), witnessProfiles(b))
}

// ByName returns the profile of that name.
func ByName(name string) (Profile, bool) {
	all := Profiles()
	at := slices.IndexFunc(all, func(p Profile) bool { return p.Name == name })
	return all[max(at, 0)], at >= 0
}
