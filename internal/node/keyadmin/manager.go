// Package keyadmin implements the admin operations on individual keys: showing a key's usage,
// overriding, blocking and resetting it, and listing the most refused keys.
//
// The [Manager] runs the replication of package keylimit/overrides inside a node. Package keylimits
// starts it together with the counter.
//
//   - manager.go: the exchange of overrides with peers
//   - handlers.go, subject.go, amounts.go: the admin API, and resolving the key that a request
//     names
//   - catalog.go, ratelimit.go: the rules of ratelimit listeners, which are managed like key limits
//   - stated.go: the limits that callers of the limit API have stated at any node
//   - kind.go, file.go: overrides on disk and in snapshots
//   - resets.go, void.go: ending resets, and reporting overrides that have no effect
//   - period.go: resetting one period
//   - moves.go: moving overrides from former hash secrets to the current one
//   - refused.go, top.go: the most refused keys, on one node and across the cluster
//   - floods.go: the current traffic of flooded keys, by class and by node
//   - traffic.go, used.go, usage.go: the requests of each limit, the usage of one key, and a month's
//     usage of many keys, which query.go fetches from other nodes
//   - recent.go: the input of the cluster's overview
//   - shortfall.go: the times that a month's usage may lack
//   - unclaimed.go: the usage that the listed keys do not account for
//
// A plaintext key is hashed immediately. It is stored, sent or shown only if it is known not to be
// a secret.
//
// Each node measures the lifetime of an override by its own wall clock. A node that is not a member
// rejects changes. The report of a key counts tokens that other nodes have leased neither as used nor
// as left, and does not include what model calls hold. For a host, it describes the count that the
// host uses, under that count's name. After all nodes have restarted, the name of a limit that callers
// state is unknown until its next call.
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
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/ratelimit"
)

const (
	// maxInbox is the maximum number of queued packets. It is enough for one batch of pulled
	// records, even if they have notes.
	maxInbox = 1024
	// peersEvery is the interval at which the list of live peers is refreshed. A long interval is
	// harmless, because a joining node fetches the override records itself.
	peersEvery = 250 * time.Millisecond
)

// Deps holds the dependencies that the node provides to the Manager.
type Deps struct {
	Cluster, Name string
	DataDir       string // "" if the node has no disk
	Volume        *volume.Volume
	Log           *slog.Logger
	Gaps          durable.Gaps

	Limits     func() *keylimit.Limits
	NoLimits   func() *keylimit.Limits // see keylimits.Keys.NoLimits; called only if Limits returns nil
	Sums       func() *keylimit.Sums
	RateLimits func() []*ratelimit.Service
	Tenants    func() config.KnownTenants
	Settled    func() bool     // whether the cluster has agreed on the secret of the key hash
	InUse      func() bool     // whether the counter runs
	Served     func() bool     // whether the node has been ready
	Members    func() []string // the roster
	Peers      func() []string // the other nodes that are live, in the roster or not
	// Send sends a datagram, which may be lost.
	Send func(peer string, packet []byte)
	RPC  *peer.RPC
}

// Manager holds the key overrides and the refusal statistics of one node, and serves the admin API
// for keys.
type Manager struct {
	RefusalTracker
	deps     Deps
	began    time.Time
	inbox    chan inbound
	dirty    chan struct{} // capacity 1
	moves    chan move
	topQuery topQuery
	stored   atomic.Pointer[durable.Extent] // nil if there is no file
	problem  atomic.Pointer[fault.Fault]    // why overrides are not being saved, or nil
	saving   volume.Mutex                   // guards file
	file     file

	traffic    traffic
	floods     floods
	stated     statedUses
	monthQuery query[monthRequest, monthResponse]
	usedQuery  query[[]replication.Request, []int64]

	// running makes a new Run wait until the previous one has returned.
	running sync.Mutex

	mu       sync.Mutex // guards the fields below, except for the methods of set that are safe for concurrent use
	set      overrides.Set
	node     *overrides.Node // nil unless Run is active
	stopping bool            // the node is shutting down, so a further change might reach no peer
	unsaved  []*overrides.Record
	changes  int64         // the number of changes to the set so far
	tried    int64         // the value of changes at the last attempt to save
	saved    int64         // the value of changes at the last successful save
	progress chan struct{} // closed and replaced to make waiters recheck their conditions
}

type inbound struct {
	from   string
	packet []byte
}

// New returns a Manager without overrides. [Manager.Kind] loads the saved ones.
func New(deps Deps) *Manager {
	d := &Manager{
		deps: deps, began: time.Now(), inbox: make(chan inbound, maxInbox), dirty: make(chan struct{}, 1), progress: make(chan struct{}),
		file: newFile(deps.Volume, deps.DataDir, deps.Cluster), moves: make(chan move, movesMax),
	}
	d.initTopQuery()
	d.initFloods()
	d.traffic.query = newQuery(&d.deps, trafficMethod, topTimeout, d.ownTraffic)
	d.stated.query = newQuery(&d.deps, statedMethod, topTimeout, d.ownUses)
	d.monthQuery = newQuery(&d.deps, monthMethod, monthTimeout, d.ownMonth)
	d.usedQuery = newQuery(&d.deps, usedMethod, usedTimeout, d.ownUsed)
	return d
}

func (mgr *Manager) now() overrides.Time {
	return overrides.Time{Wall: time.Now().UnixMilli(), Monotonic: time.Since(mgr.began).Milliseconds()}
}

// Find implements keylimit.Overrides.
func (mgr *Manager) Find(key uint64) (keylimit.Override, bool) { return mgr.set.Find(key) }

// HasOverrides implements keylimit.SumsAdmin.
func (mgr *Manager) HasOverrides() bool { return mgr.set.HasAny() }

// EachOverride calls visit with the amounts of each override of the named limit. visit runs under
// the manager's lock.
func (mgr *Manager) EachOverride(limit string, visit func(policy.Allowed)) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	now := time.Now().UnixMilli()
	for r := range mgr.set.From(0) {
		if r.Limit == limit && r.Applies(now) {
			visit(r.Allowed)
		}
	}
}

// Receive queues a packet from a peer. It does not retain the bytes.
func (mgr *Manager) Receive(from string, packet []byte) {
	select {
	case mgr.inbox <- inbound{from, slices.Clone(packet)}:
	default: // the inbox is full: drop the packet, as the network might
	}
}

// Ready reports whether the node has the overrides of its peers, or has waited long enough.
func (mgr *Manager) Ready() bool {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.node != nil && mgr.node.CaughtUp()
}

// Run exchanges and saves overrides until ctx is cancelled. It may be called again afterwards.
func (mgr *Manager) Run(ctx context.Context) {
	mgr.running.Lock()
	defer mgr.running.Unlock()
	mgr.mu.Lock()
	mgr.node = overrides.NewNode(overrides.Config{Send: mgr.deps.Send, Changed: mgr.changedLocked, FirstPushNumber: rand.Uint64() >> 1}, &mgr.set, mgr.now())
	mgr.mu.Unlock()
	var helpers sync.WaitGroup
	helpers.Go(func() { mgr.saveLoop(ctx) })
	helpers.Go(func() { mgr.endResetsLoop(ctx) })
	helpers.Go(func() { mgr.moveLoop(ctx) })
	mgr.exchange(ctx)
	helpers.Wait()
	mgr.mu.Lock()
	mgr.node = nil
	mgr.mu.Unlock()
	_ = mgr.save() // save logs its own errors
}

func (mgr *Manager) exchange(ctx context.Context) {
	const every = overrides.Tick * time.Millisecond
	tick, minute := time.NewTimer(clock.UntilBeat(every)), time.NewTicker(time.Minute)
	defer tick.Stop()
	defer minute.Stop()
	sample := time.NewTicker(trafficStep)
	defer sample.Stop()
	var peers []string
	var peersAt time.Time
	turn := func() {
		if time.Since(peersAt) >= peersEvery || !mgr.Ready() {
			peers, peersAt = mgr.deps.Peers(), time.Now()
		}
		alone := slices.Equal(mgr.deps.Members(), []string{mgr.deps.Name}) && len(peers) == 0
		mgr.withLock(func() { mgr.node.Turn(mgr.now(), peers, alone) })
	}
	for turn(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(clock.UntilBeat(every))
			turn()
		case <-minute.C:
			mgr.NextMinute()
		case <-sample.C:
			mgr.traffic.sample(mgr.deps.Limits())
			mgr.sampleFloods(time.Now())
		case in := <-mgr.inbox:
			// A node outside the membership roster may fetch records, but not supply any.
			if !overrides.CarriesState(in.packet) || mgr.inRoster(in.from) {
				mgr.withLock(func() { mgr.node.Receive(mgr.now(), in.from, in.packet) })
			}
		}
	}
}

func (mgr *Manager) inRoster(name string) bool { return slices.Contains(mgr.deps.Members(), name) }

// Leave makes a stopping node refuse further changes, unless it is the only member. The others may
// remove it from the roster before it learns of that, and then take no records from it.
func (mgr *Manager) Leave() {
	if len(mgr.deps.Members()) > 1 {
		mgr.withLock(func() { mgr.stopping = true })
	}
}

// withLock calls f under the lock, and then wakes the callers of await.
func (mgr *Manager) withLock(f func()) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	f()
	close(mgr.progress)
	mgr.progress = make(chan struct{})
}

// await blocks until holds returns true, the timeout passes, or ctx is cancelled. It calls holds
// under the lock.
func (mgr *Manager) await(ctx context.Context, timeout time.Duration, holds func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		mgr.mu.Lock()
		ok, progress := holds(), mgr.progress
		mgr.mu.Unlock()
		if ok || ctx.Err() != nil {
			return
		}
		select {
		case <-progress:
		case <-ctx.Done():
		}
	}
}

func (mgr *Manager) changedLocked(r *overrides.Record) {
	mgr.changes++
	if !mgr.file.enabled() {
		mgr.tried = mgr.changes
		return
	}
	mgr.unsaved = append(mgr.unsaved, r)
	select {
	case mgr.dirty <- struct{}{}:
	default:
	}
}

// missingNodes returns the other members and live nodes that have not responded.
func (mgr *Manager) missingNodes(responded []string) []string {
	all := slices.Concat(mgr.deps.Members(), mgr.deps.Peers())
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(name string) bool { return name == mgr.deps.Name || slices.Contains(responded, name) })
}
