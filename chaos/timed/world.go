package timed

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

// oldMax is the maximum number of requests that read the clock just before a pause and are decided
// after it. It models one request per worker thread.
const oldMax = 8

// The states of a fault.
const (
	waiting = uint8(iota)
	armed   // the fault has begun, and takes effect at the next suitable moment
	inForce
	over
)

// The kinds of engine event that this package schedules.
const (
	edge    = engine.Custom + iota // a time within 1 ns of a loan's expiry
	watches                        // a watchdog checks a stalled loop
	begins                         // a fault begins
	ends                           // a fault ends
	poisons                        // a corrupted packet arrives
	probes                         // the recovery after a Heal is checked
	visits                         // a request of a page arrives
)

// world is one run of the engine under a schedule of faults.
type world struct {
	*engine.World
	drawn    Setup
	hosts    []*host
	schedule []Fault
	state    []uint8 // the state of each fault in schedule
	active   []int   // faults that have begun and are not over
	cuts     []Fault // the active faults that cut links

	healedAt    int64
	unhealed    int64  // when a probe last found a problem
	wrong       string // the description of the last problem found
	healLimit   int64
	recoveryEnd int64
	sums        []recentRates // recent sums of shares, by budget
	idleBefore  [][]int64     // by budget: idleTokens at the start of the check window

	rng          sim.Rand // used for corrupting packets
	samples      [][]byte // sent rows, as input for corrupted packets
	guard        *guard
	seen         seen
	seenRecovery seenRecovery
	seenTakeover seenTakeover
	seenFetching seenFetching
	reader       *guard        // decodes rows for the log, so that logging does not change the run; nil without a log
	steps        []ledger.Step // reusable buffer
}

func newWorld(s Setup, schedule []Fault) *world {
	w := &world{
		World: engine.New(s.Setup), drawn: s, schedule: schedule, state: make([]uint8, len(schedule)),
		rng: sim.NewRand(s.Seed ^ 0xa77ac), sums: make([]recentRates, s.Budgets), healedAt: -1,
	}
	for _, h := range w.Hosts {
		w.hosts = append(w.hosts, newHost(w, h))
	}
	w.guard = newGuard(w)
	w.OnEpoch = func(e *ledger.Epoch) {
		w.countBurstChange(w.Epochs[e.ID])
		w.guard.know(e)
		if w.reader != nil {
			w.reader.know(e)
		}
	}
	return w
}

// launch starts the nodes, schedules the faults, and returns the time at which the last fault ends.
func (w *world) launch() (end int64) {
	w.Start()
	for i, f := range w.schedule {
		w.At(f.At, begins, func() { w.begin(i) })
		end = max(end, f.At+f.For)
	}
	return end
}

// run executes the schedule to its end, or to the first violation.
func (w *world) run() {
	w.RunUntil(w.launch())
	w.CheckAdmissions()
}

// finishAfter ends fault i after d ns.
func (w *world) finishAfter(d int64, i int) { w.At(w.Now+d, ends, func() { w.finish(i) }) }

// edge probes the moment at which a loan expires: it offers requests to h, and may run an iteration
// of its control loop. side is the offset from the expiry: -1, 0 or 1 ns.
func (w *world) edge(h *host, side int64) {
	if !h.Up || h.Paused > 0 {
		return
	}
	w.seen.EdgeUsed++
	h.CheckExpiry()
	if w.Now >= w.recoveryEnd { // a recovery period gets no extra requests
		for b := range h.Load {
			h.Offer(b, h.Rand.IntN(len(h.Load[b])), 1+h.Rand.Int64N(8))
		}
	}
	if h.Stalled == 0 && h.Rand.IntN(2) == 0 {
		h.Turn(h.Reading(), side < 0)
	}
	h.Check()
}

// watch runs the watchdog of a stalled host.
func (w *world) watch(h *host, i int) {
	if !h.Up || h.Stalled == 0 || w.state[i] != inForce {
		return
	}
	w.At(w.Now+int64(200*time.Millisecond), watches, func() { w.watch(h, i) })
	if h.Paused > 0 {
		return
	}
	h.CheckExpiry()
	for _, s := range w.Budgets {
		if b := h.Budget(s.Name); b != nil {
			before := b.Limiter.Schedule().Share(h.Reading(), nil)
			b.Plane.TakeOver(h.Reading(), func() bool { return true })
			if b.Limiter.Schedule().Share(h.Reading(), nil) > before {
				w.seen.TookOver++
				h.Logf("the watchdog gives back the base of %s", s.Name)
			}
		}
	}
	h.Check()
}
