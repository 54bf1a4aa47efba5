// Package keylimits runs the counter of key limits inside a node: its packets, the secrets of its
// hash (secret*.go), its counts as durable state (counts.go, disk.go) and its status (status.go).
//
// It starts nothing until the node has key limits, or a member has them. So a canary that tries the
// first ones finds homes for its keys, and one that tries to do without them remains a home.
//
// Neither requests nor packets pass the node's loop. Everything is safe for concurrent use.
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
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Deps is what key limits need of their node.
type Deps struct {
	Cluster, Name string
	DataDir       string // "" without a disk
	GossipKey     []byte // the first one at the start, or nil
	Log           *slog.Logger
	Now           func() int64 // lease clock
	Mux           *peer.Mux
	Gaps          durable.Gaps
	Recovery      Recovery
}

// Setting is what the node has in force.
type Setting struct {
	Limits []policy.Limit
	// Outgoing has the versions in force of the limits whose change is pending. See [InForce].
	Outgoing []policy.Limit
	Calendar calendar.Spec
	// Sums says that a door of this node brings its own limits.
	Sums bool
	// Members is nil while the node does not know its cluster. Whatever a limit applies to is then
	// refused.
	Members []string
	// Lineage is that of the members. Regroups is how often this node has founded one without a majority.
	Lineage  uint64
	Regroups int
	// Bootstrapped says that the operator has declared the cluster new at this node's start.
	Bootstrapped bool
	replication.Tuning
}

func (s *Setting) needsCounter() bool { return len(s.Limits) > 0 || s.Sums }

// Admin keeps what support staff have set for single keys.
type Admin interface {
	keylimit.SumsAdmin
	keylimit.OverrideHistory
	// UsesSecret reports whether any override was made under a secret. It must not call the Keys.
	UsesSecret(keylimit.Secret) bool
	// Receive gets the packets of the channel Overrides. It must be brief, and not keep the bytes.
	Receive(from string, packet []byte)
	// Run is called whenever the counter starts, and ctx ends when that stops.
	Run(ctx context.Context)
	// Ready reports whether a node that starts has the overrides.
	Ready() bool
	// DiskProblem says why the overrides are not being saved, or is empty. It must not call the Keys.
	DiskProblem() string
	// EachOverride calls visit with the amounts of each key that has its own under a limit.
	EachOverride(limit string, visit func(policy.Allowed))
}

// Keys is the key limits of one node.
type Keys struct {
	// InForce makes the limits of a Setting from the epochs. Only the node's loop uses it.
	InForce *InForce

	deps     Deps
	service  keylimit.Service
	registry keylimit.Registry
	admin    Admin               // may be nil
	running  atomic.Pointer[run] // nil while nothing runs; written under mu
	wg       sync.WaitGroup
	disk     disk

	secretFile secretFile

	mu         sync.Mutex // guards the rest
	setting    Setting
	secrets    secretSet
	published  []secretUse // of the secrets, as in force; it is replaced as a whole
	neededAt   int64       // when this node or a member was last known to have limits
	served     bool        // the node has been ready, and stays so
	leaving    bool
	closed     bool
	suspended  bool // see Suspend
	alarmState alarmState
}

// New returns key limits that do nothing until Follow.
func New(deps Deps) *Keys {
	k := &Keys{InForce: NewInForce(deps), deps: deps, disk: disk{deps: deps}, secretFile: secretFile{deps: deps}}
	deps.Mux.Handle(peer.Counts, k.receiveCounts)
	deps.Mux.Handle(peer.Secrets, k.receiveSecrets)
	deps.Mux.Handle(peer.Overrides, k.receiveOverrides)
	return k
}

// Attach adds the overrides. Call it before Follow, and before packets arrive.
func (k *Keys) Attach(s Admin) { k.admin = s }

// Service returns what the doors ask.
func (k *Keys) Service() *keylimit.Service { return &k.service }

// InUse reports whether the counter runs.
func (k *Keys) InUse() bool { return k.running.Load() != nil }

// Members returns the roster, which the caller must not change.
func (k *Keys) Members() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.setting.Members
}

// Secret returns the current secret of the hash, and whether the members have had their say on it. Even
// then it may change if the node meets another one, as when two clusters merge.
func (k *Keys) Secret() (s keylimit.Secret, settled bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.secrets.current().Value, k.secrets.current().settled()
}

// Apply puts a setting in force. The first one with limits reads the saved counts.
func (k *Keys) Apply(s Setting) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.setting
	if k.setting = s; before.needsCounter() {
		k.neededAt = k.deps.Now()
	}
	// Limits that come to a running cluster must not make all its nodes unready at once.
	k.served = k.served || !s.needsCounter() && slices.Contains(s.Members, k.deps.Name)
	switch r := k.running.Load(); {
	case s.Members == nil:
	case r != nil:
		if !slices.Equal(s.Members, before.Members) {
			r.scheduleBroadcast() // counts that are handed to a new member are of no use without the secret
		}
		r.counter.With(func(core *replication.Core, now int64) { core.Tune(s.Tuning); r.followRosterLocked(core, now, &s) })
	case s.needsCounter():
		k.startLocked()
	}
	if (s.Members == nil) != (before.Members == nil) || !reflect.DeepEqual(s.Limits, before.Limits) || s.Calendar != before.Calendar ||
		!reflect.DeepEqual(s.Outgoing, before.Outgoing) || s.Sums != before.Sums || s.Sums && s.Wait != before.Wait {
		k.publishLocked()
	}
}

// CanCount reports whether the node knows its cluster, and can count for the limits that it has.
// One that starts also needs the overrides, or a blocked key would pass.
func (k *Keys) CanCount() bool {
	k.mu.Lock()
	counts, starts := k.canCountLocked(), !k.served && len(k.setting.Limits) > 0
	k.mu.Unlock()
	return counts && (!starts || k.admin == nil || k.admin.Ready())
}

// Suspend makes the limits act as at a node that has not joined, while their state is being restored.
func (k *Keys) Suspend(on bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.suspended = on
	k.publishLocked()
}

// canCountLocked trusts a proposal only at a node that has served without limits. The cluster then
// has no counts yet. At one that starts, a spent key would pass as a new one.
func (k *Keys) canCountLocked() bool {
	return !k.suspended && k.setting.Members != nil && (!k.setting.needsCounter() || k.secrets.current().settled() || k.served)
}

// publishLocked gives the doors the limits.
func (k *Keys) publishLocked() {
	var sums *keylimit.Sums
	current, former := k.secrets.current().Value, k.formerLocked()
	if r := k.running.Load(); r != nil && k.setting.Sums && k.canCountLocked() {
		sums = keylimit.NewSums(r.counter, current, k.setting.Wait)
		sums.Attach(k.admin)
		sums.SetFormer(former)
	}
	k.service.SetSums(sums)
	days, _ := k.setting.Calendar.Load() // the epoch was validated
	s := keylimit.Environment{Secret: current, Former: former, Calendar: days, Wall: time.Now, Registry: &k.registry}
	switch r := k.running.Load(); {
	case len(k.setting.Limits) == 0:
		k.service.Set(nil)
		return
	case r == nil || !k.canCountLocked(): // a counter without members refuses
		s.Counter = keylimit.NewCounter(keylimit.Config{Name: k.deps.Name, Now: k.deps.Now})
	default:
		s.Counter = r.counter
	}
	if k.admin != nil {
		s.Overrides, s.Refusals = k.admin, k.admin
	}
	k.service.Set(keylimit.NewLimits(k.setting.Limits, s).AddOutgoing(k.setting.Outgoing))
}

func (k *Keys) receiveCounts(from string, packet []byte) {
	if r := k.running.Load(); r != nil {
		r.counter.Receive(from, packet)
	}
}

func (k *Keys) receiveOverrides(from string, packet []byte) {
	if k.InUse() && k.admin != nil {
		k.admin.Receive(from, packet)
	}
}

// Served reports whether the node has been ready. From then on it catches up in the background, or
// limits that come to a running cluster would make all its nodes unready at once.
func (k *Keys) Served() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.served
}
