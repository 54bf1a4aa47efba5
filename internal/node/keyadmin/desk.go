// Package keyadmin is the part of a node that support staff talk to about single keys: it runs
// the overrides (desk.go), makes them durable (kind.go, file.go), ends resets (resets.go), moves those
// of former secrets (moves.go), answers the admin interface (answers.go, with subject.go for the key that a request means) and gathers the most
// refused keys (top.go). The limits of ratelimit are among its limits (catalog.go).
//
// A key's text is hashed at once. It is kept, sent or shown only if it is known to be no secret.
//
// Everything is safe for concurrent use.
package keyadmin

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/ratelimit"
)

const (
	// maxInbox is how many packets may wait. It holds what a pull asks for at once, notes included.
	maxInbox = 1024
	// peersEvery is the time between two looks at the live nodes. One that joins asks by itself.
	peersEvery = 250 * time.Millisecond
)

// Deps is what the desk needs of its node.
type Deps struct {
	Cluster, Name string
	DataDir       string // "" without a disk
	Log           *slog.Logger
	Gaps          durable.Gaps

	Limits     func() *keylimit.Limits
	Sums       func() *keylimit.Sums
	RateLimits func() []*ratelimit.Service
	Tenants    func() config.KnownTenants
	Settled    func() bool     // whether the secret of the hash is the cluster's
	InUse      func() bool     // whether the counter runs
	Served     func() bool     // whether the node has been ready
	Members    func() []string // the roster
	Peers      func() []string // the other nodes that are live, in the roster or not
	// Send sends a datagram, which may be lost.
	Send func(peer string, packet []byte)
	RPC  *peer.RPC
}

// Manager has the overrides and the refusals of one node.
type Manager struct {
	RefusalTracker
	deps     Deps
	began    time.Time
	inbox    chan inbound
	dirty    chan struct{} // capacity 1
	moves    chan move
	topQuery topQuery
	stored   atomic.Pointer[durable.Extent] // nil without a file
	problem  atomic.Pointer[string]         // why overrides are not being saved, or nil
	saving   sync.Mutex                     // guards file
	file     file
	// running keeps a new Run waiting until the one before has ended.
	running sync.Mutex

	mu       sync.Mutex // guards the rest, but for the methods of set that are safe for concurrent use
	set      overrides.Set
	node     *overrides.Node // nil unless Run runs
	unsaved  []*overrides.Record
	changes  int64         // of the set, so far
	tried    int64         // the changes that a save has tried to write
	saved    int64         // and those that are on the disk
	progress chan struct{} // closed and replaced when a waiter should look again
}

type inbound struct {
	from   string
	packet []byte
}

// New returns a desk without overrides. Its [Manager.Kind] loads them.
func New(deps Deps) *Manager {
	d := &Manager{
		deps: deps, began: time.Now(), inbox: make(chan inbound, maxInbox), dirty: make(chan struct{}, 1), progress: make(chan struct{}),
		file: newFile(deps.DataDir, deps.Cluster), moves: make(chan move, movesMax),
	}
	d.initTopQuery()
	return d
}

func (d *Manager) now() overrides.Time {
	return overrides.Time{Wall: time.Now().UnixMilli(), Monotonic: time.Since(d.began).Milliseconds()}
}

// Find implements keylimit.Overrides.
func (d *Manager) Find(key uint64) (keylimit.Override, bool) { return d.set.Find(key) }

// HasOverrides implements keylimit.SumsAdmin.
func (d *Manager) HasOverrides() bool { return d.set.HasAny() }

// EachOverride calls visit with the amounts of each key that has its own under a limit. visit runs
// under the desk's lock.
func (d *Manager) EachOverride(limit string, visit func(policy.Allowed)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now().UnixMilli()
	for r := range d.set.From(0) {
		if r.Limit == limit && r.Applies(now) {
			visit(r.Allowed)
		}
	}
}

// Receive takes a packet, and does not keep it.
func (d *Manager) Receive(from string, packet []byte) {
	select {
	case d.inbox <- inbound{from, slices.Clone(packet)}:
	default: // as if the network had lost it
	}
}

// Ready reports whether the node has the overrides of its peers, or has waited long enough.
func (d *Manager) Ready() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.node != nil && d.node.CaughtUp()
}

// Run exchanges and saves overrides until ctx ends. It may be called again then.
func (d *Manager) Run(ctx context.Context) {
	d.running.Lock()
	defer d.running.Unlock()
	d.mu.Lock()
	d.node = overrides.NewNode(overrides.Config{Send: d.deps.Send, Changed: d.changedLocked, FirstPushNumber: rand.Uint64() >> 1}, &d.set, d.now())
	d.mu.Unlock()
	var helpers sync.WaitGroup
	helpers.Go(func() { d.saveLoop(ctx) })
	helpers.Go(func() { d.endResetsLoop(ctx) })
	helpers.Go(func() { d.moveLoop(ctx) })
	d.exchange(ctx)
	helpers.Wait()
	d.mu.Lock()
	d.node = nil
	d.mu.Unlock()
	_ = d.save() // it has reported the failure
}

func (d *Manager) exchange(ctx context.Context) {
	const every = overrides.Tick * time.Millisecond
	tick, minute := time.NewTimer(clock.UntilBeat(every)), time.NewTicker(time.Minute)
	defer tick.Stop()
	defer minute.Stop()
	var peers []string
	var peersAt time.Time
	turn := func() {
		if time.Since(peersAt) >= peersEvery || !d.Ready() {
			peers, peersAt = d.deps.Peers(), time.Now()
		}
		alone := slices.Equal(d.deps.Members(), []string{d.deps.Name}) && len(peers) == 0
		d.withLock(func() { d.node.Turn(d.now(), peers, alone) })
	}
	for turn(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(clock.UntilBeat(every))
			turn()
		case <-minute.C:
			d.NextMinute()
		case in := <-d.inbox:
			switch {
			case len(in.packet) > 0 && in.packet[0] >= overrides.Kinds:
				d.receiveTop(in.from, in.packet)
			case overrides.CarriesState(in.packet) && !d.inRoster(in.from): // a node that is joining may only fetch
			default:
				d.withLock(func() { d.node.Receive(d.now(), in.from, in.packet) })
			}
		}
	}
}

func (d *Manager) inRoster(name string) bool { return slices.Contains(d.deps.Members(), name) }

// withLock calls f under the lock, and lets those who wait look again.
func (d *Manager) withLock(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
	close(d.progress)
	d.progress = make(chan struct{})
}

// await waits for a condition, which is called under the lock.
func (d *Manager) await(ctx context.Context, timeout time.Duration, holds func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		d.mu.Lock()
		ok, progress := holds(), d.progress
		d.mu.Unlock()
		if ok || ctx.Err() != nil {
			return
		}
		select {
		case <-progress:
		case <-ctx.Done():
		}
	}
}

func (d *Manager) changedLocked(r *overrides.Record) {
	if d.changes++; !d.file.enabled() {
		d.tried = d.changes
		return
	}
	d.unsaved = append(d.unsaved, r)
	select {
	case d.dirty <- struct{}{}:
	default:
	}
}

// missingNodes returns the members and live nodes that are not among those who have answered.
func (d *Manager) missingNodes(responded []string) []string {
	all := slices.Concat(d.deps.Members(), d.deps.Peers())
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(name string) bool { return name == d.deps.Name || slices.Contains(responded, name) })
}
