package durable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/volume"
)

// The deadlines of the life cycle.
const (
	// CatchUpMax is how long a starting node may spend fetching one kind of state from its peers.
	// After that, the node serves with the state that it has.
	CatchUpMax = time.Minute
	// HandOverMax is how long a stopping node waits for its peers to confirm that they have its
	// state.
	HandOverMax = 5 * time.Second
	// discoveryTime is how long a starting node allows for finding its peers.
	discoveryTime = 3 * time.Second

	// Large state is saved less often: the pause after a save is savePauseFactor times the duration
	// of a save, up to SaveEveryMax. The shorter of the last two saves counts, because a single slow one
	// shows only that the disk hung or the process was paused.
	savePauseFactor = 100
	SaveEveryMax    = 5 * time.Minute

	// Facts that have moved here from another node are saved early, after a shorter pause.
	earlySavePauseFactor = 10

	stepEvery = 500 * time.Millisecond
	// quickStep replaces stepEvery for discoveryTime after the start and after each stage of the
	// shutdown, when the peers need to know of changes at once.
	quickStep           = 100 * time.Millisecond
	stepDistancePerPeer = 5 * time.Millisecond
)

// ErrNobodyStays is the result of a handover when all other nodes are down, or are leaving too.
var ErrNobodyStays = errors.New("no other node stays")

// View is the node's current view of its peers.
type View struct {
	// Live lists the other nodes of this cluster that gossip considers alive.
	Live []string
	// Members lists the nodes of the cluster, alive or not. It is nil while they are unknown.
	Members []string
	// Alone is true if the cluster has no other member, alive or not.
	Alone bool
}

// Config holds the driver's settings and its dependencies on the node.
type Config struct {
	Cluster, Node string
	Dir           string // the data directory, or "" without one
	Volume        *volume.Volume
	Log           *slog.Logger
	View          func() View
	// Send sends a datagram to the [Driver.Receive] of a peer. It may be lost.
	Send func(peer string, packet []byte)
	// SaveOutside, if set, is called after the handover to the peers, with the handover's result.
	// It reports whether it has saved the node's state in external storage that outlives all nodes.
	SaveOutside func(handedOver bool) (saved bool)
}

// Driver loads, saves and hands over all kinds of durable state at one node. Call Load, Start, Run,
// Leave, StopAdmitting, HandOver and Close, in that order. The other methods are safe for concurrent
// use at any time.
type Driver struct {
	cfg   Config
	kinds []Kind // fixed after Load
	// saveTurns has a semaphore for each kind. It holds a token while the kind is not being saved.
	saveTurns []chan struct{}
	saveSoon  []chan struct{} // for each kind; capacity 1
	inbox     chan inbound
	wake      chan struct{} // capacity 1

	wasUnready atomic.Bool
	stepping   sync.Mutex // held during a step, so that reports are sent in order

	mu         sync.Mutex // guards the fields of this group
	tracker    *tracker
	logged     map[string]bool // by gap ID: whether the gap was open when it was last logged
	reportAt   time.Time
	lastReport *report
	lastLive   int // the number of live peers at the last step
	quickUntil time.Time

	saving volume.Mutex // held while the manifest is written; guards saved
	saved  savedManifest
	writes *volume.Lane
}

// New returns a driver without any kinds of state. [Driver.Report] may be called on it even before
// Load.
func New(cfg Config) *Driver {
	return &Driver{
		cfg: cfg, writes: cfg.Volume.Lane(volume.Background), inbox: make(chan inbound, inboxSize), wake: make(chan struct{}, 1),
		tracker: newTracker(time.Now(), cfg.Node, &manifest{}), logged: map[string]bool{},
	}
}

// Load loads each kind from disk, in the given order, and compares the results with the manifest to
// detect lost files. The data directory must be locked.
func (d *Driver) Load(kinds ...Kind) error {
	m, damaged := readManifest(d.cfg.Dir, d.cfg.Cluster)
	found := make([]Loaded, len(kinds))
	for i, k := range kinds {
		var err error
		if found[i], err = k.Load(); err != nil {
			return err
		}
	}
	now := time.Now()
	t := newTracker(now, d.cfg.Node, &m)
	for i, kind := range kinds {
		d.saveTurns, d.saveSoon = append(d.saveTurns, make(chan struct{}, 1)), append(d.saveSoon, make(chan struct{}, 1))
		signal(d.saveTurns[i])
		about := kind.Describe()
		if k := t.addKind(about, m.Kinds[about.Name], found[i], rand.Uint64()|2); k.damage != nil {
			d.cfg.Log.Warn("cluster.data_dir: cannot read all of "+about.Noun+"; the rest comes from the other nodes, if they have it", "err", k.damage)
		}
	}
	d.update(func(before *tracker) {
		for _, g := range before.gaps {
			t.gaps.add(g)
		}
		d.tracker = t
		d.kinds = kinds
		d.quickUntil = now.Add(discoveryTime)
	})
	if damaged != nil {
		d.Report(Gap{
			ID: fmt.Sprintf("%s-%08x", GapLog, rand.Uint32()), Kind: GapLog, Expires: now.Add(time.Hour),
			Cause: fmt.Sprintf("at %s, %v: the node cannot detect whether other files are missing, and its record of earlier losses is gone", d.cfg.Node, damaged),
		})
	}
	return nil
}

// Start runs the first check for losses, so that the node's first status already reports them.
// It also records on disk that a process is running. Call it before the first request is admitted.
func (d *Driver) Start() {
	d.step()
	_ = d.saveManifest(false)
}

// Kinds returns the kinds of state in the order in which they were passed to Load. Snapshots
// restore them in the same order.
func (d *Driver) Kinds() []Kind { return d.kinds }

// Unready describes the state that a starting node must still fetch from its peers, or returns "".
func (d *Driver) Unready() string {
	for _, k := range d.kinds {
		if p := k.Progress(); p.Waiting != "" && !p.Background {
			d.wasUnready.Store(true)
			return p.Waiting
		}
	}
	if d.wasUnready.Swap(false) {
		signal(d.wake) // a deploy may now stop the next node, so the peers must know at once
	}
	return ""
}

// Run saves the kinds regularly and exchanges reports with the peers, until ctx ends.
func (d *Driver) Run(ctx context.Context) error {
	var savers sync.WaitGroup
	defer savers.Wait()
	dirty := make(chan struct{}, 1)
	if d.cfg.Dir != "" {
		savers.Go(func() { d.keepManifest(ctx, dirty) })
	}
	for i := range d.kinds {
		savers.Go(func() { d.keepSaving(ctx, i) })
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for steppedAt := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case in := <-d.inbox:
			d.receive(in)
			continue
		case <-d.wake:
			if wait := d.stepDistance() - time.Since(steppedAt); wait > 0 {
				timer.Reset(wait)
				continue
			}
		case <-timer.C:
		}
		steppedAt = time.Now()
		timer.Reset(max(d.untilNextStep(), d.stepDistance()))
		if d.step() {
			signal(dirty)
		}
	}
}

// stepDistance returns the shortest time between two steps of Run. A step may send a report to every peer, and the
// first report of each peer asks for a step. Without this pause, n nodes that begin to report together would send n³.
func (d *Driver) stepDistance() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return min(time.Duration(d.lastLive)*stepDistancePerPeer, stepEvery/2)
}

func (d *Driver) untilNextStep() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().Before(d.quickUntil) {
		return clock.UntilBeat(quickStep)
	}
	return clock.UntilBeat(stepEvery)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// keepSaving saves one kind periodically until ctx ends. It ignores errors, because each kind
// raises its own alarm for a failing disk.
func (d *Driver) keepSaving(ctx context.Context, kind int) {
	every := d.kinds[kind].Describe().SaveEvery
	var tookBefore time.Duration
	for rest := every; every > 0; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(rest):
		case <-d.saveSoon[kind]:
		}
		start := time.Now()
		_ = d.save(ctx, kind, false)
		took := time.Since(start)
		// In virtual time a save is instant, and timers that are due at once can crash Go's race detector.
		if took > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(min(earlySavePauseFactor*took, every)):
			}
		}
		rest = min(max(every, savePauseFactor*min(took, tookBefore)), SaveEveryMax) - (time.Since(start) - took)
		tookBefore = took
	}
}

// step passes each kind's progress to the tracker, ends catch-ups that have timed out, and sends a
// report to the peers if one is due. It reports whether any node has unexpired data or records of
// loss (gaps).
func (d *Driver) step() (active bool) {
	d.stepping.Lock()
	defer d.stepping.Unlock()
	progress, view := d.progress(), d.cfg.View()
	var overdue []int
	var packet []byte
	d.update(func(t *tracker) {
		now := time.Now()
		overdue, active = t.step(now, view, progress), t.active(now)
		for i, k := range t.kinds {
			if k.CopyDelay > 0 && k.savedAt.Before(k.movedAt) && !k.progress.SaveFails {
				signal(d.saveSoon[i])
			}
		}
		hasNewPeer := len(view.Live) > d.lastLive
		d.lastLive = len(view.Live)
		if !t.shouldReport(now) {
			return
		}
		// Send up to half a step early, since timers are not exact.
		if r := t.report(now); d.reportAt.Sub(now) < stepEvery/2 || r.differs(d.lastReport) || hasNewPeer {
			d.reportAt = now.Add(reportEvery(len(view.Live)))
			d.lastReport = r
			packet = encode(reportMessage, r)
		}
	})
	for _, i := range overdue {
		d.kinds[i].StopWaiting()
	}
	if packet != nil {
		for _, name := range view.Live {
			d.cfg.Send(name, packet)
		}
	}
	return active
}

func (d *Driver) progress() []Progress {
	all := make([]Progress, len(d.kinds))
	for i, k := range d.kinds {
		all[i] = k.Progress()
	}
	return all
}

// update calls f under the lock, and logs the losses that f began or ended.
func (d *Driver) update(f func(*tracker)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(d.tracker)
	now, logged := time.Now(), d.logged
	d.logged = make(map[string]bool, len(logged))
	for _, g := range d.tracker.gaps {
		_, awaited := d.tracker.awaited(now, g)
		open := g.Open(now) && !awaited
		d.logged[g.ID] = open
		switch {
		case open && !logged[g.ID]:
			d.cfg.Log.Error("loss: "+g.Cause, "gap", g.ID)
		case !open && logged[g.ID]:
			d.cfg.Log.Info("a loss has ended", "gap", g.ID, "recovered", g.Closed(), "accepted", !g.Accepted.Before(g.To))
		}
	}
}

// Leave announces to the peers that this node will stop, so that they do not rely on it for their
// own handover.
func (d *Driver) Leave() {
	d.step()
	d.enter(func(t *tracker) { t.leave(time.Now()) })
}

// StopAdmitting records that the frontends admit no more requests. From then on, a process whose
// handover is complete can be killed without leaving a gap.
func (d *Driver) StopAdmitting() {
	d.enter(func(t *tracker) { t.stage = draining })
}

// enter begins a stage of the shutdown, and announces it.
func (d *Driver) enter(stage func(*tracker)) {
	d.update(func(t *tracker) {
		stage(t)
		d.reportAt, d.quickUntil = time.Time{}, time.Now().Add(discoveryTime)
	})
	d.step()
	signal(d.wake)
}

// InUse reports whether any node has unexpired durable data or records of loss (gaps).
func (d *Driver) InUse() (active bool) {
	d.step()
	d.update(func(t *tracker) { active = t.active(time.Now()) })
	return active
}

// HandOver waits up to HandOverMax for the peers to have all of this node's state. Call it after
// the last request has ended, and before leaving the gossip cluster.
func (d *Driver) HandOver() {
	ctx, cancel := context.WithTimeout(context.Background(), HandOverMax)
	defer cancel()
	errs := make([]error, len(d.kinds))
	var all sync.WaitGroup
	for i, k := range d.kinds {
		all.Go(func() { errs[i] = k.HandOver(ctx) })
	}
	all.Wait()
	d.step()
	live := d.cfg.View().Live
	d.update(func(t *tracker) {
		for i := range errs {
			if errs[i] == nil && !t.anyPeerStays(live) {
				errs[i] = ErrNobodyStays
			}
		}
	})
	saved := d.cfg.SaveOutside != nil && d.cfg.SaveOutside(errors.Join(errs...) == nil)
	var gaps gapLog
	d.enter(func(t *tracker) {
		for i, k := range t.kinds {
			d.handedOver(t, k, errs[i], saved)
		}
		t.stage = left
		gaps = slices.Clone(t.gaps)
	})
	for _, name := range live {
		d.sendGaps(name, gaps)
	}
	_ = d.saveManifest(false)
	d.enter(func(*tracker) {}) // the last report may be lost, and no periodic one follows
}

// handedOver records the result of handing one kind of state over to the peers at shutdown. A
// failed handover is not a loss if the node has a disk. The peers then keep the node on their lists
// of nodes with a copy, and report a loss only if that copy turns out to be needed.
func (d *Driver) handedOver(t *tracker, k *trackedKind, err error, savedOutside bool) {
	now := time.Now()
	k.handedOver, k.finished = err == nil, err == nil
	if err == nil && len(k.reported) == 0 {
		t.recordCrashes(now, k, now.Add(-t.silence/4)) // the successors may never have known those writers
	}
	var from time.Time
	if k.CopyDelay > 0 && !errors.Is(err, ErrNobodyStays) && len(k.list) > 1 {
		from = k.copied // the older facts have replicas
	}
	switch {
	case err == nil || !now.Before(k.progress.Until):
	case d.cfg.Dir == "" && !savedOutside:
		t.timedOut(now, k, from, fmt.Sprintf("%s had no data directory, and stopped before another node had them all (%v)", t.self, err))
	case !errors.Is(err, ErrNobodyStays):
		d.cfg.Log.Warn("leaving: the other nodes have not confirmed all of "+k.Noun+"; they go on from their copies", "err", err)
	}
}

// Close saves everything for the last time. Run must have returned.
func (d *Driver) Close() error {
	var errs []error
	for i := range d.kinds {
		errs = append(errs, d.save(context.Background(), i, true))
	}
	progress := d.progress()
	d.update(func(t *tracker) {
		for i, k := range t.kinds {
			k.progress, k.until = progress[i], later(k.until, progress[i].Until)
		}
		t.stage = closed
		t.listSelfAtStop(time.Now())
	})
	if len(d.kinds) > 0 {
		_ = d.saveManifest(true)
	}
	return errors.Join(errs...)
}
