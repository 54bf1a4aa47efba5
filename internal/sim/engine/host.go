package engine

import (
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
	"github.com/subak-io/subak/internal/sim"
)

// Host is a machine that runs one node: its clocks, its disk, its process and its load.
type Host struct {
	Hooks
	ID    int // index in World.Hosts
	Name  string
	Rand  sim.Rand // each host has its own random source, so that a change at one host leaves most of a run the same
	Clock sim.Clock
	Wall  int64     // wall clock minus true time, ms
	Load  [][]int64 // milli-units/s, by budget and class; call Feed before changing it
	Proxy *Proxy    // may be nil; it outlives the node's process

	Durable  bool // it has a disk
	DiskFull bool
	Disk     *ledger.Stored

	Up        bool
	StartedAt int64 // true time at which the current process started
	Core      *core.Core
	Ledger    *ledger.Ledger
	Paused    int   // above 0, the whole process is stopped
	Stalled   int   // above 0, the loop is stopped while requests are still decided
	Slow      int64 // the loop acts up to this many ns late

	w           *World
	dir         *ledger.Directory
	wholeBursts *sharedbucket.WholeBursts
	ids         []ledger.NodeID // by host index: that host's ID in dir, or -1 while unknown
	wakeGen     uint32          // incremented to cancel all wake-ups that are already scheduled
	hasInput    bool            // a packet has been received since the core's last Turn
	received    bool            // like hasInput, but set before the packet is read
	pendingLoad [][]int64       // nano-units of load not yet offered
	fedAt       int64
	lanes       []*lane        // requests that wait for fetched tokens
	last        []ledger.Heard // newest gossip row delivered, by publisher

	// The node's ledger state and config epochs as of the last call to Check.
	standing      ledger.Standing
	epoch, active ledger.EpochID
	floor         []windowMin // state of the starvation check, by budget
}

// Hooks let a simulation observe and disturb one host. The functions may be nil.
type Hooks struct {
	// Outbox receives the packets that the core sends and the state that it persists. The default
	// is the host itself.
	Outbox core.Outbox
	// Configure may change the core's configuration before each start of the process.
	Configure func(*core.Config)
	// Intercept is called for each packet before the node's process receives it, and for each timer
	// with the zero Packet. If it returns true, the event is not delivered.
	Intercept func(Packet) bool
	// Receiving is called just before the core reads a packet.
	Receiving func(Packet)
	// Died is called as soon as an iteration of the control loop (Core.Turn) returns, so that a
	// simulation can crash the node there. It must return true if it has killed the process.
	Died func() bool
	// Turned is called after each iteration of the control loop (Core.Turn), once the invariants
	// have been checked.
	Turned func()
	// Expired is called when a share has dropped because a loan (capacity lease) expired.
	Expired func()
}

// Reading returns the current reading of the monotonic clock by which the host times its leases, in
// ns.
func (h *Host) Reading() int64 { return h.Clock.At(h.w.Now) }

// WallMillis returns the host's wall clock.
func (h *Host) WallMillis() uint64 { return uint64(max(h.w.Now/1e6+h.Wall, 1)) }

// Runs reports whether the node's loop is running.
func (h *Host) Runs() bool { return h.Up && h.Paused == 0 && h.Stalled == 0 }

// Start starts a new incarnation of the node. Set bootstrap for the first start of a cluster.
func (h *Host) Start(bootstrap bool) {
	dir := ledger.NewDirectory()
	e, doc := h.config(dir)
	h.Begin(dir, e, doc, bootstrap)
}

// Begin is like Start, but uses the config epoch that the caller supplies. dir must contain the
// epoch's node names.
func (h *Host) Begin(dir *ledger.Directory, e *ledger.Epoch, doc *epoch.Document, bootstrap bool) {
	w := h.w
	now := h.Reading()
	cfg := core.Config{
		Self: h.Name, Tick: w.Setup.Tick, GapMin: w.Setup.GapMin, FirstTick: now + h.Rand.Int64N(int64(w.Setup.Tick)),
		Term: w.Setup.Term, Live: w.Setup.Term, EpsPPM: w.Setup.EpsPPM, Guard: w.Setup.Guard,
		Bootstrap: bootstrap, Durable: h.Durable, Stored: h.Disk,
		NewIncarnation: h.newIncarnation,
		File:           epoch.File{Sizes: w.sizes},
		CountDrop:      func(reason string) { h.Logf("drops: %s", reason) },
	}
	cfg.Wake = func() { w.queue.add(event{at: w.Now, kind: timerWakeup, to: int16(h.ID), gen: h.wakeGen}) }
	cfg.Installed = func([]*core.Budget) { w.recordEpoch(h.Core.Epoch(), h.Core.Document()) }
	var above uint64
	var err error
	if h.Disk != nil {
		above = h.Disk.Incarnation
	}
	if cfg.Inc, err = h.newIncarnation(above); err != nil {
		panic(err)
	}
	h.wholeBursts = &sharedbucket.WholeBursts{}
	cfg.WholeBursts = h.wholeBursts
	if h.Proxy != nil {
		cfg.DelegatedBefore = quotaReserved
	}
	if h.Configure != nil {
		h.Configure(&cfg)
	}
	if h.Core, err = core.New(cfg, h.Outbox, dir, e, doc, now); err != nil {
		panic(err)
	}
	h.Ledger, h.dir = h.Core.Ledger(), dir
	for i := range h.ids {
		h.ids[i] = -1
	}
	h.Up = true
	h.StartedAt = w.Now
	h.hasInput = false
	h.standing = ledger.Standing{}
	h.active = ledger.EpochID{}
	h.epoch = ledger.EpochID{}
	clear(h.last)
	h.ResetStarvationCheck()
	h.fedAt = w.Now
	h.Logf("starts as %d, disk %v", cfg.Inc, h.Disk != nil)
	h.Turn(now, false)
}

// config returns the config epoch to start with: the one on disk, else that of a random peer, else
// the cluster's initial one.
func (h *Host) config(dir *ledger.Directory) (*ledger.Epoch, *epoch.Document) {
	var r *epoch.Record
	var err error
	peer := h.w.Hosts[h.Rand.IntN(len(h.w.Hosts))]
	switch {
	case h.Disk != nil:
		r, err = epoch.Load(h.Disk, dir)
	case peer.Up && peer != h:
		e := peer.Core.Epoch()
		r, err = epoch.Decode(e.ID, e.Body, dir)
	default:
		doc := h.w.Setup.Document()
		e, err := epoch.Root(doc, dir)
		if err != nil {
			panic(err)
		}
		return e, doc
	}
	if err != nil {
		panic(err)
	}
	return r.Epoch, r.Doc
}

func (h *Host) newIncarnation(floor uint64) (uint64, error) {
	return ledger.IncarnationAbove(floor, h.WallMillis(), uint32(h.Rand.Uint64()))
}

// Kill ends the process at once.
func (h *Host) Kill() {
	h.Up = false
	h.Paused = 0
	h.Stalled = 0
	h.wakeGen++
	h.Logf("dies")
	h.Check()
}

// Deliver hands a packet to the process. It is lost if the loop is not running.
func (h *Host) Deliver(p Packet) {
	if h.accepts(p) {
		h.Receive(p, h.Reading())
		h.scheduleTurn()
	}
}

func (h *Host) accepts(p Packet) bool {
	if !h.Up {
		return false
	}
	// Intercept sees the events of a paused or stalled node too.
	intercepted := h.Intercept != nil && h.Intercept(p)
	return !intercepted && h.Runs()
}

// Receive passes a packet to the core with the given clock reading, which may be stale.
func (h *Host) Receive(p Packet, reading int64) {
	h.received = true
	if p.State {
		h.Core.ReceiveState(reading, p.From.Name, p.Data)
		return
	}
	if h.Receiving != nil {
		h.Receiving(p)
	}
	if h.w.Setup.CountTokens {
		h.receiveCounted(p, reading)
		return
	}
	h.Core.Receive(reading, p.From.Name, p.Data)
}

// scheduleTurn schedules an iteration of the control loop after a packet was received. That one
// iteration also handles any packets that arrive before it runs.
func (h *Host) scheduleTurn() {
	lag := h.w.Setup.TurnLag
	if h.Slow > 0 {
		lag += h.Rand.Int64N(h.Slow)
	}
	switch {
	case h.hasInput:
		h.w.checkIfChanged(h)
	case lag == 0:
		h.Turn(h.Reading(), true)
	default:
		h.w.checkIfChanged(h)
		h.hasInput = true
		h.w.queue.add(event{at: h.w.Now + lag, kind: timerWakeup, to: int16(h.ID), gen: h.wakeGen})
	}
}

// Turn runs one iteration of the core's loop with the given clock reading, which may be stale, and
// schedules the next wake-up.
func (h *Host) Turn(reading int64, hasInput bool) {
	w := h.w
	h.hasInput, h.received = false, false
	h.wakeGen++
	h.Feed() // bring the counted demand up to date
	next := h.Core.Turn(reading, h.WallMillis(), hasInput)
	if h.Died != nil && h.Died() {
		return
	}
	at := max(h.Clock.When(w.Now, next), w.Now+int64(w.Setup.TimerMin))
	if h.Slow > 0 {
		at += h.Rand.Int64N(h.Slow)
	}
	w.queue.add(event{at: at, kind: timerWakeup, to: int16(h.ID), gen: h.wakeGen})
	h.Check()
	if h.Turned != nil {
		h.Turned()
	}
}

// Share returns the rate of a budget that the process enforces now, by its own clock.
func (h *Host) Share(budget string) allocator.Rate {
	if !h.Up {
		return 0
	}
	if b := h.Budget(budget); b != nil {
		return b.Limiter.Schedule().Share(h.Reading(), nil)
	}
	return 0
}

// Budget returns the running core's budget with that name, or nil.
func (h *Host) Budget(name string) *core.Budget {
	for _, b := range h.Core.Budgets() {
		if b.Name == name {
			return b
		}
	}
	return nil
}

// idOf returns o's ID in this process's directory.
func (h *Host) idOf(o *Host) (ledger.NodeID, bool) {
	if h.ids[o.ID] < 0 {
		id, ok := h.dir.Lookup(o.Name)
		if !ok {
			return 0, false
		}
		h.ids[o.ID] = id
	}
	return h.ids[o.ID], true
}

// Save writes the state to the disk, if the host has one.
func (h *Host) Save(s ledger.Stored) error {
	if h.Durable {
		if h.DiskFull {
			return errors.New("disk full")
		}
		h.Disk = &s
	}
	return nil
}

// Logf adds a line about the host to the world's log, if there is one.
func (h *Host) Logf(format string, args ...any) {
	if w := h.w; w.Log != nil {
		w.Log(fmt.Sprintf("%s %s at %d %s", time.Duration(w.Now), h.Name, h.Reading(), fmt.Sprintf(format, args...)))
	}
}

// Loans reports whether the node lends and whether it borrows anything now.
func (h *Host) Loans() (lends, borrows bool) {
	now := h.Reading()
	for b := range h.Core.Budgets() {
		for _, o := range h.w.Hosts {
			if id, ok := h.idOf(o); ok {
				lends = lends || h.Ledger.Lent(now, b, id) > 0
				borrows = borrows || h.Ledger.Borrowed(now, b, id) > 0
			}
		}
	}
	return lends, borrows
}
