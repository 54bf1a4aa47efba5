// Package keylimits runs the key limit counter of internal/keylimit inside a node.
//
//   - keylimits.go, run.go: starting, reconfiguring and stopping the counter, and its packets
//   - inforce.go: which limits apply while a configuration change is pending
//   - keysfiles.go: the contents of the limits' files of keys
//   - secret*.go: agreeing on the secrets of the key hash, and saving them
//   - tags.go, clearance.go: the keys that listeners derive from those secrets
//   - counts.go, disk.go, file.go: the counts on disk and in snapshots
//   - corrections.go: the corrections of jobs' estimates that wait for other nodes, on disk
//   - conserved.go, parts.go: the members' parts of conserved limits, and what a restart must keep of them
//   - voter.go, marker.go: this node's vote on strict counts after a restart
//   - outdated.go: refusing requests while most members are too old
//   - status.go: status, alarms and metrics
//
// The counter starts only once this node or another member has key limits. So a canary that is the
// first to get limits finds owners for its keys, and a canary that is the first to drop them
// remains an owner. Package keyadmin adds the overrides.
//
// A node whose file of counts is damaged or deleted still starts, and reports a loss unless another
// node has a copy. A node that starts without state, and reaches no node with the hash secret, refuses
// the requests that key limits match until the members confirm its restart.
//
// Requests and packets bypass the node's event loop. Everything is safe for concurrent use.
package keylimits

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Deps holds the dependencies that the node provides.
type Deps struct {
	Cluster, Name string
	DataDir       string // "" if the node has no disk
	Volume        *volume.Volume
	GossipKey     []byte // the first gossip key at startup, or nil
	Log           *slog.Logger
	Now           func() int64 // the monotonic clock that also times capacity leases, in nanoseconds
	Mux           *peer.Mux
	Gaps          durable.Gaps
	Recovery      Recovery

	// These may be nil.
	Wall           func() time.Time     // the clock of calendar days and months
	ClockSpread    func() time.Duration // the largest offset of a peer's wall clock
	Awake          func()               // see node.Host
	LivePeers      func() []string      // see gossip.Gossip.LivePeers
	RefuseOutdated func(peer string)    // see gossip.Gossip.RefuseOutdated
}

// Setting is the node's current configuration and membership, as far as key limits depend on them.
type Setting struct {
	Limits []policy.Limit
	// Outgoing has the former versions of the limits whose change is pending. See [InForce].
	Outgoing []policy.Limit
	// Countings has the ways in which the limits have counted before.
	Countings []policy.FormerCounting
	// Foreign names the limits of other programs. This node counts for them, but applies them to no request.
	Foreign  []string
	Calendar calendar.Spec
	// Tags is set if a listener of this node may tag the IDs of objects, which needs the hash secret.
	// Such a listener also keeps the notes of its jobs in the counter.
	Tags bool
	// Clearance is set if a listener of this node has clearances, whose keys need the hash secret.
	Clearance bool
	// Sums is set if a frontend of this node applies its own limits with keylimit.Sums.
	Sums bool
	// Stated is set if this node serves the limit API, whose callers may state their own limits.
	Stated bool
	// Members is the membership roster, or nil until the node has first joined a cluster. Every
	// request that a key limit applies to is then refused.
	Members []string
	// Parts has the members' parts of the conserved limits; see [replication.Parts]. It is nil while this node
	// may have been removed.
	Parts map[string]int64
	// Lineage identifies the cluster that Members belongs to, and changes when the cluster is
	// founded anew. Regroups is the number of times that this node has founded it anew after losing
	// its majority.
	Lineage  uint64
	Regroups int
	// Group lists the nodes that regrouped with this one, if this node has founded the lineage.
	Group []string
	// Merges is the number of times that this node has left its cluster to join another one.
	Merges int
	// Unconfirmed is set if the node has started without persisted state, and the members have not
	// confirmed its restart yet.
	Unconfirmed bool
	// Bootstrapped is set if the operator started this node with the confirmation that the cluster
	// is new.
	Bootstrapped bool
	// QuickRestart is set if the previous process ran a moment ago; see [replication.Core.UsePartRecord].
	QuickRestart bool
	replication.Tuning
}

func (s *Setting) needsCounter() bool {
	return len(s.Limits) > 0 || s.Tags || s.Clearance || s.Sums || s.Stated
}

// Admin manages the overrides that operators set for individual keys. keyadmin.Manager implements
// it.
type Admin interface {
	keylimit.SumsAdmin
	keylimit.OverrideHistory
	// UsesSecret reports whether any override was created under the given hash secret. It must not
	// call Keys.
	UsesSecret(keylimit.Secret) bool
	// Receive handles a packet on the Overrides channel. It must return quickly, and must not
	// retain the bytes.
	Receive(from string, packet []byte)
	// Run is called whenever the counter starts. ctx is cancelled when the counter stops.
	Run(ctx context.Context)
	// Ready reports whether a starting node has fetched the overrides from its peers.
	Ready() bool
	// DiskProblem says why the overrides are not being saved, or is empty. It must not call the Keys.
	DiskProblem() fault.Fault
	// EachOverride calls visit with the amounts of each override of the named limit.
	EachOverride(limit string, visit func(policy.Allowed))
}

// Keys runs the key limits of one node.
type Keys struct {
	// InForce derives the limits of a Setting from config epochs. Only the node's event loop may
	// use it.
	InForce *InForce

	deps     Deps
	service  keylimit.Service
	registry keylimit.Registry
	admin    Admin               // may be nil
	running  atomic.Pointer[run] // nil while the counter is stopped; written under mu
	wg       sync.WaitGroup
	disk     disk

	secretFile secretFile

	// See Isolate.
	isolated, paused atomic.Bool
	pausedUntil      int64

	mu         sync.Mutex // guards the fields below
	setting    Setting
	files      []*keyfile.List
	days       calendar.Calendar // caches setting.Calendar
	secrets    secretSet
	tags       tagState
	clearance  clearanceState
	gossipKeys func() [][]byte // nil until FollowGossipKeys
	published  []secretUse     // the snapshot of secrets that requests use; copy-on-write
	neededAt   int64           // when this node or another member was last known to have key limits
	meetsUntil int64           // until then, a node that serves may still be meeting its peers, with a new counter or lineage
	served     bool            // set once the node has been ready, and never cleared
	leaving    bool
	closed     bool
	suspended  bool // see Suspend
	alarmState alarmState
}

// New returns a Keys that is inactive until Apply is called.
func New(deps Deps) *Keys {
	if deps.Wall == nil {
		deps.Wall = time.Now
	}
	k := &Keys{InForce: NewInForce(deps), deps: deps, disk: disk{deps: deps, writes: deps.Volume.Lane(volume.Background)}, secretFile: secretFile{deps: deps}}
	deps.Mux.Handle(peer.Counts, k.receiveCounts)
	deps.Mux.Handle(peer.Secrets, k.receiveSecrets)
	deps.Mux.Handle(peer.Overrides, k.receiveOverrides)
	return k
}

// Attach sets the manager of overrides. Call it before Apply, and before any packet arrives.
func (k *Keys) Attach(s Admin) { k.admin = s }

// Service returns the handle through which frontends get the current limits.
func (k *Keys) Service() *keylimit.Service { return &k.service }

// InUse reports whether the counter runs.
func (k *Keys) InUse() bool { return k.running.Load() != nil }

// Members returns the roster, which the caller must not change.
func (k *Keys) Members() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.setting.Members
}

// Secret returns the current secret of the key hash, and whether it is settled, as opposed to being
// this node's unconfirmed proposal. Even a settled secret may be replaced, for example when two
// clusters merge.
func (k *Keys) Secret() (s keylimit.Secret, settled bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.secrets.current().Value, k.secrets.current().settled()
}

// Apply activates a setting. The first setting with limits starts the counter and loads the saved
// counts.
func (k *Keys) Apply(s Setting) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.setting
	k.setting = s
	if before.needsCounter() {
		k.neededAt = k.deps.Now()
	}
	// A member that runs without key limits counts as having been ready. Otherwise, adding the
	// first limits to a running cluster would make all its nodes unready at once.
	k.served = k.served || !s.needsCounter() && slices.Contains(s.Members, k.deps.Name)
	switch r := k.running.Load(); {
	case s.Members == nil:
	case r != nil:
		if !slices.Equal(s.Members, before.Members) {
			r.scheduleBroadcast() // a new member needs the hash secret in order to use the counts that it receives
		}
		if s.Lineage != before.Lineage && k.served {
			k.meetsUntil = k.deps.Now() + int64(timeToMeet)
		}
		r.counter.With(func(core *replication.Core, now int64) {
			core.Tune(s.Tuning)
			r.followRosterLocked(core, now, &s)
			s.setParts(core, now)
		})
		k.archiveMonthsLocked(r.counter)
	case s.needsCounter():
		if k.served {
			k.meetsUntil = k.deps.Now() + int64(timeToMeet)
		}
		k.startLocked()
	}
	k.publishTagKeysLocked()
	k.publishClearanceKeysLocked()
	if !s.publishesSameAs(&before) {
		k.publishLocked()
	}
}

// publishesSameAs reports whether [Keys.publishLocked] would give requests the same limits under both settings.
func (s *Setting) publishesSameAs(o *Setting) bool {
	sameJoined := (s.Members == nil) == (o.Members == nil)
	sameLimits := reflect.DeepEqual(s.Limits, o.Limits) && reflect.DeepEqual(s.Outgoing, o.Outgoing) &&
		slices.Equal(s.Countings, o.Countings) && slices.Equal(s.Foreign, o.Foreign) && s.Calendar == o.Calendar
	sameFeatures := s.Tags == o.Tags && s.Sums == o.Sums && s.Stated == o.Stated
	sameWait := !s.Sums || s.Wait == o.Wait // Wait is published only with Sums
	return sameJoined && sameLimits && sameFeatures && sameWait
}

// CanCount reports whether the node has joined a cluster and can enforce its key limits. A starting
// node must also have fetched the overrides, or it would admit blocked keys.
func (k *Keys) CanCount() bool {
	k.mu.Lock()
	counts, starts := k.canCountLocked(), !k.served && len(k.setting.Limits) > 0
	k.mu.Unlock()
	if !counts {
		return false
	}
	awaitsOverrides := starts && k.admin != nil && !k.admin.Ready()
	return !awaitsOverrides
}

// ServesAlone reports whether the node has been ready, has key limits that it enforces without a
// majority, and has a part of those that are conserved.
//
// Such a node stays ready while it regroups, and also while it is fenced if the cluster has no
// budgets. With budgets, a fenced node is not ready and its limit API responds with 503, but its
// listeners and middleware still decide key limits.
func (k *Keys) ServesAlone() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.served || !k.canCountLocked() {
		return false
	}
	if k.lacksPartLocked() { // as at a fenced node, which refuses all requests under conserved limits
		return false
	}
	enforcedWithoutMajority := func(l policy.Limit) bool { return !l.Strict && !l.Shadow }
	return k.setting.Sums || k.setting.Stated || slices.ContainsFunc(k.setting.Limits, enforcedWithoutMajority)
}

// Suspend makes the key limits refuse requests, as on a node that has not joined a cluster, while
// their state is being restored.
func (k *Keys) Suspend(on bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.suspended = on
	k.publishTagKeysLocked()
	k.publishLocked()
}

// canCountLocked reports whether the node may count keys. That normally requires the secret of the
// key hash to be agreed with the peers, because under the wrong secret an exhausted key would look
// new. A node that has already served without key limits need not wait, because its cluster has no
// counts yet.
func (k *Keys) canCountLocked() bool {
	switch {
	case k.suspended || k.setting.Members == nil:
		return false
	case !k.setting.needsCounter(): // nothing uses the secret
		return true
	case k.paused.Load():
		return false
	}
	return k.secrets.current().settled() || k.served
}

// publishLocked makes the current limits and sums visible to the frontends.
func (k *Keys) publishLocked() {
	var sums *keylimit.Sums
	current, former := k.secrets.current().Value, k.formerLocked()
	if r := k.running.Load(); r != nil && k.setting.Sums && k.canCountLocked() {
		sums = keylimit.NewSums(r.counter, current, k.setting.Wait)
		sums.Attach(k.admin)
		sums.SetFormer(former)
	}
	k.service.SetSums(sums)
	var notes *keylimit.Counter
	if r := k.running.Load(); r != nil && k.setting.needsCounter() && k.canCountLocked() {
		notes = r.counter
	}
	k.service.SetNotes(notes)
	s := k.environmentLocked(former)
	k.service.SetStated(k.statedLocked(s))
	switch r := k.running.Load(); {
	case len(k.setting.Limits) == 0:
		k.service.Set(nil)
		return
	case r == nil || !k.canCountLocked(): // a counter without members refuses every request
		s.Counter = keylimit.NewCounter(keylimit.Config{Name: k.deps.Name, Now: k.deps.Now})
	default:
		s.Counter = r.counter
	}
	s.Files, s.Foreign, s.Countings = k.files, k.setting.Foreign, k.setting.Countings
	k.service.Set(keylimit.NewLimits(k.setting.Limits, s).AddOutgoing(k.setting.Outgoing))
}

// environmentLocked returns the environment of the limits, without a counter.
func (k *Keys) environmentLocked(former *keylimit.Former) keylimit.Environment {
	days, _ := k.setting.Calendar.Load() // the epoch was validated
	env := keylimit.Environment{Secret: k.secrets.current().Value, Former: former, Calendar: days, Wall: k.deps.Wall, Registry: &k.registry}
	if k.admin != nil {
		env.Overrides, env.Refusals = k.admin, k.admin
	}
	return env
}

// NoLimits returns an empty set of limits, with which a node that only helps to count can read the
// counts of its peers' callers. It returns nil while the node cannot count.
func (k *Keys) NoLimits() *keylimit.Limits {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := k.running.Load()
	if r == nil || !k.canCountLocked() {
		return nil
	}
	env := k.environmentLocked(k.formerLocked())
	env.Counter = r.counter
	return keylimit.NewLimits(nil, env)
}

// statedLocked returns the limits that callers state, or nil if the node has no limit API or cannot
// count yet.
func (k *Keys) statedLocked(env keylimit.Environment) *keylimit.Stated {
	r := k.running.Load()
	if r == nil || !k.setting.Stated || !k.canCountLocked() {
		return nil
	}
	env.Counter = r.counter
	return keylimit.NewStated(env, k.service.Stated())
}

func (k *Keys) receiveCounts(from string, packet []byte) {
	switch r := k.running.Load(); {
	case k.deps.RefuseOutdated != nil && wire.IsOutdated(packet):
		k.deps.RefuseOutdated(from)
	case r != nil && !k.isolated.Load():
		r.counter.Receive(from, packet)
	}
}

func (k *Keys) receiveOverrides(from string, packet []byte) {
	if k.InUse() && k.admin != nil {
		k.admin.Receive(from, packet)
	}
}

// Served reports whether the node has ever been ready. From then on, it stays ready while it
// fetches counts and overrides. Otherwise, adding the first key limits to a running cluster would
// make all its nodes unready at once.
func (k *Keys) Served() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.served
}
