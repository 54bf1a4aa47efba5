// Package engine is a discrete-event simulator that runs complete Subak nodes on a simulated
// network, in virtual time.
//
// A [World] (world.go) has a [Host] (host.go) for each node. A host runs the product's own core
// (codec, ledger, allocator, limiters) on a drifting clock. Packets, timers and groups of requests
// are events in one queue, ordered by true (simulation) time in ns. The same [Setup] and the same
// calls give the same run. A World is not safe for concurrent use.
//
// The engine injects no faults itself. Its users, such as the campaigns in chaos/, do so by
// changing the exported fields between events, or through [Hooks].
//
// # Checks
//
// After every event, check.go verifies these invariants on the global state. The first violation
// stops the run, and is reported under the name given here.
//
//   - budget: the shares of all live nodes add up to at most the limit of the newest config epoch
//     that was ever activated.
//   - buckets: the token buckets of all live nodes hold at most the limit times the burst (stores.go).
//   - shares: no share rises between two events.
//   - cover: no node uses more of a loan (capacity lease) than the lender has recorded.
//   - agreement: nodes with the same view compute the same target shares.
//   - exact: the target shares add up to the sum of the nodes' ceilings.
//   - starved: a node enforces at least x once both its target and its base share have been at
//     least x for as long as a loan can last.
//
// [World.CheckAdmissions] additionally checks the window bound of package bound.
package engine

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
)

// World is the state of one simulation run. The zero value has no hosts and runs only the events
// given to At.
type World struct {
	Setup   Setup
	Now     int64 // ns of true time
	Hosts   []*Host
	Net     Network
	Budgets []*Budget
	Epochs  map[ledger.EpochID]*epoch.Document // every config epoch that any node has adopted

	Log     func(line string)   // receives a line for each decision of a node; may be nil
	OnEpoch func(*ledger.Epoch) // is called once for each new config epoch; may be nil
	// CustomCheck, if not nil, replaces the checks of Host.Check, which assume that all hosts
	// descend from the same bootstrap of the cluster (one lineage).
	CustomCheck func(*Host)

	Events    int64
	Hash      sim.Hash // of all events and changes of shares
	Seen      Counts
	Violation *sim.Violation

	queue        queue
	latestActive ledger.EpochID // newest config epoch that any node has activated
	adoptions    Adoptions
	views        map[uint64]uint64 // hash of the targets, by hash of the view
	sizes        epoch.Sizes       // request sizes, the same in every node's configuration file
	transfers    map[transfer]moved
}

// Counts records how often notable events occurred in a run. The struct tags define the coverage
// counters of the campaigns in chaos/.
type Counts struct {
	Lost        int64 `must:"packets lost"`
	CutOff      int64 `must:"packets between nodes that are cut off"`
	Duplicated  int64 `must:"packets doubled"`
	CameLate    int64 `must:"packets late"`
	StaleRow    int64 `must:"rows after a newer one"`
	Relayed     int64 `must:"rows by a detour"`
	Synced      int64 `must:"states by push/pull"`
	Resent      int64 `must:"changed rows sent twice"`
	Shortened   int64 `must:"quarantines ended early" not:"no-durable"`
	Unproved    int64 `must:"quarantines over before the proof" not:"fast-quarantine"`
	Deposited   int64 `must:"grants of stored tokens deposited"`
	AdoptedLent int64 `may:"epochs adopted with loans out"`
	Activated   int64 `may:"epochs activated"`
}

// New returns a world whose nodes have not started.
func New(s Setup) *World {
	w := &World{
		Setup: s, Net: Network{Loss: s.LossPPM, Duplicates: s.DuplicatePPM, Jitter: s.Jitter},
		Epochs: map[ledger.EpochID]*epoch.Document{}, views: map[uint64]uint64{}, sizes: epoch.Sizes{},
		transfers: map[transfer]moved{},
	}
	d := s.Document()
	for i := range d.Budgets {
		b := newBudget(&s, &d.Budgets[i])
		w.Budgets = append(w.Budgets, b)
		w.sizes[b.Name] = epoch.Size{Largest: s.MaxCost}
		if s.SingleRequest {
			w.sizes[b.Name] = epoch.Size{Largest: s.Limits[i]}
		}
	}
	r := sim.NewRand(s.Seed ^ 0xc10c)
	for i, n := range d.Nodes {
		h := w.newHost(n.Name)
		h.Durable, h.Clock = s.Disk[i], sim.NewClock(0, r.Int64N(int64(time.Hour)))
		h.Wall += r.Int64N(2000) - 1000
		h.Clock.SetRate(0, s.DrawRate(&r))
	}
	return w
}

func (w *World) newHost(name string) *Host {
	s, i := &w.Setup, len(w.Hosts)
	h := &Host{
		w: w, ID: i, Name: name, Rand: sim.NewRand(s.Seed<<8 + uint64(i) + 1), Durable: true, Wall: 1_700_000_000_000,
		ids: make([]ledger.NodeID, s.Nodes), last: make([]ledger.Heard, s.Nodes), floor: make([]windowMin, s.Budgets),
	}
	h.Outbox = h
	for range s.Limits {
		h.Load, h.pendingLoad = append(h.Load, make([]int64, s.Classes)), append(h.pendingLoad, make([]int64, s.Classes))
	}
	w.Hosts = append(w.Hosts, h)
	return h
}

// AddHost adds a machine that is not in the initial configuration, with a one-way delay of delay ns
// to all other hosts. Its name may duplicate that of another host. The caller must start it.
func (w *World) AddHost(name string, delay int64) *Host {
	added, before := w.newHost(name), w.Setup.Delay
	w.Setup.Delay = Matrix(len(w.Hosts), func(i, j int) int64 {
		if max(i, j) == added.ID {
			return delay
		}
		return before[i][j]
	})
	for _, h := range w.Hosts {
		for len(h.ids) < len(w.Hosts) {
			h.ids, h.last = append(h.ids, -1), append(h.last, ledger.Heard{})
		}
	}
	for _, b := range w.Budgets {
		b.shares = append(b.shares, 0)
	}
	return added
}

// Start bootstraps all nodes and starts their load.
func (w *World) Start() {
	for i, h := range w.Hosts {
		h.Start(true)
		w.queue.add(event{at: h.Rand.Int64N(int64(w.Setup.RequestInterval)), kind: requestGroup, to: int16(i)})
		if w.Setup.Pull > 0 {
			w.queue.add(event{at: h.Rand.Int64N(int64(w.Setup.Pull)), kind: pushPull, to: int16(i)})
		}
	}
}

// At schedules do for the true time t, or for now if t has passed. kind is at least Custom.
func (w *World) At(t int64, kind Kind, do func()) {
	w.queue.add(event{at: max(t, w.Now), kind: kind, do: do})
}

// Run advances the world by d.
func (w *World) Run(d time.Duration) { w.RunUntil(w.Now + int64(d)) }

// RunUntil handles all events up to the true time end.
func (w *World) RunUntil(end int64) {
	for w.Step(end) {
	}
}

// Step handles the next event. If none is due by end, or after a violation, it advances
// the time to end and returns false.
func (w *World) Step(end int64) bool {
	if w.Violation != nil || len(w.queue.heap) == 0 || w.queue.heap[0].at > end {
		w.Now = max(w.Now, end)
		return false
	}
	e := w.queue.next()
	w.Now = e.at
	w.Events++
	if e.do != nil {
		e.do()
	} else {
		w.handle(w.Hosts[e.to], &e)
	}
	w.Hash.Add(uint64(e.at)<<8 | uint64(e.kind))
	return true
}

func (w *World) handle(h *Host, e *event) {
	switch e.kind {
	case packetArrival:
		h.CheckExpiry()
		w.arrived(h, w.Hosts[e.from], e.data)
	case stateArrival:
		h.CheckExpiry()
		h.Deliver(Packet{From: w.Hosts[e.from], Data: e.data, State: true})
	case pushPull:
		w.pull(h)
	case timerWakeup:
		if h.Up && e.gen == h.wakeGen {
			h.CheckExpiry()
			if h.accepts(Packet{}) {
				h.Turn(h.Reading(), h.hasInput)
			}
		}
	case requestGroup:
		h.CheckExpiry()
		h.Feed()
		w.queue.add(event{at: w.Now + int64(w.Setup.RequestInterval), kind: requestGroup, to: e.to})
	}
}

// Err returns the violation as an error, or nil.
func (w *World) Err() error {
	if v := w.Violation; v != nil {
		return fmt.Errorf("%s at %s: %s", v.Checker, v.At, v.Detail)
	}
	return nil
}
