package core

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/drift"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/core/rows"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/core/steering"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Aliases for the types of subpackages that most callers need.
type (
	// Budget is one budget's working state.
	Budget = share.Budget
	// Change is an operator's request to change the configuration.
	Change = change.Change
	// Plan describes the effect of a Change.
	Plan = change.Plan
	// Stowed holds the unspent bucket tokens that a stopping node passes to its next incarnation.
	Stowed = share.Stowed
	// EachOutbox is an Outbox that can send each peer a different packet.
	EachOutbox = rows.EachNetwork
)

// ErrNotSaved is the only error after which a configuration change may still take effect.
var ErrNotSaved = change.ErrNotSaved

// Outbox performs a core's I/O: sending packets and saving state.
type Outbox interface {
	rows.Network
	// Save returns when the state is durable.
	Save(ledger.Stored) error
}

// Config configures a core.
type Config struct {
	Self string // the node's name; a node outside the roster admits nothing
	Inc  uint64 // the incarnation (run) of this process; above Stored.Incarnation
	// Weight is the weight that the node requests under automatic membership; 0 for the default.
	Weight int64
	// Tick is the usual interval between two gossip rows, and GapMin is the minimum interval.
	Tick, GapMin time.Duration
	// FirstTick is the time of the first gossip row; 0 means immediately.
	FirstTick int64
	// These fields are passed to [ledger.Config].
	Term, Live time.Duration
	EpsPPM     int64
	Guard      time.Duration
	Bootstrap  bool
	Durable    bool
	Stored     *ledger.Stored
	// QuickRestart is passed to [ledger.Config] too.
	QuickRestart bool
	// Stowed holds the bucket tokens that the previous process saved with [Core.Stow]. The same
	// value must not be given to a second core. It is ignored unless it comes from the incarnation
	// that saved Stored.
	Stowed Stowed
	// KeepsBase lets a node whose membership lease has expired keep using its own part of each
	// budget (its base) until it reaches its peers again.
	KeepsBase bool
	// NewIncarnation returns an incarnation above floor that no other process with this name uses.
	NewIncarnation func(floor uint64) (uint64, error)
	// DelegatedBefore is how long Envoys may still spend the quotas that this node's previous
	// incarnation delegated. The node does not use its base share during that time.
	DelegatedBefore time.Duration
	// SizesByRate makes the node's buckets always follow their rate, as Envoy's quotas need. Otherwise they
	// do so only while a proxy has a claim in WholeBursts, which may be nil.
	SizesByRate bool
	WholeBursts *sharedbucket.WholeBursts
	// Baseline replaces the loan protocol with a simpler one, for comparisons (baseline.go). It
	// must be empty unless the build has the tag baseline.
	Baseline string
	// File is this node's own configuration file. The budgets' periods and request costs are taken
	// from File if the cluster's config epoch does not specify them.
	File epoch.File
	// CoarseClock and Now are passed to the limiters. Nothing else in the core reads a clock.
	CoarseClock bool
	Now         func() int64
	Usage       Usage
	// Wake, if set, is called on any goroutine to request an early Turn. It must not block.
	Wake func()
	// CountDrop counts unusable packets and failed actions by reason.
	CountDrop func(reason string)
	// Installed, if set, is called on the core's goroutine after the budgets have been replaced.
	// The old limiters admit nothing by then, so frontends must look up the new ones. The slice,
	// and each budget's name, configuration, Limiter and Plane, are immutable.
	Installed func(budgets []*Budget)
}

// Core connects the components of the control loop and decides when each runs.
type Core struct {
	cfg       Config
	node      *local.Node
	shares    share.Components
	quotas    *quotaGuard
	agreement *agreementTracker
	steering  *steering.Set
	adapting  *AdaptiveBudgets
	rows      *rows.Exchange
	chunks    *chunked.Transport
	disk      *local.Disk
	identity  *local.Identity
	lineage   *change.Lineage
	changes   *change.Tracker
	members   *membership.Manager
	clocks    clockMonitor
	accounts  *Accounts
	timing    timing

	leaving   bool
	concerned bool // a row has arrived that this node must act on before its next tick
	wakeDue   int64
}

// New returns the core of a node under epoch e, whose document is doc. The initial
// shares are in force when it returns.
func New(cfg Config, out Outbox, dir *ledger.Directory, e *ledger.Epoch, doc *epoch.Document, now int64) (*Core, error) {
	rec, err := epoch.Decode(e.ID, e.Body, dir)
	if err != nil {
		return nil, fmt.Errorf("core: %w", err)
	}
	rec.Epoch, rec.Doc = e, doc // keep the caller's pointers to e and doc valid
	self := dir.Intern(cfg.Self)
	node := &local.Node{
		Name: cfg.Self, ID: self, Dir: dir, Epoch: e, Pos: e.Position(self),
		Tick: cfg.Tick, Term: cfg.Term, Live: cfg.Live, CountDrop: cfg.CountDrop, KeepsBase: cfg.KeepsBase, File: cfg.File,
		Founds: cfg.Bootstrap && cfg.Stored == nil,
	}
	node.Ledger, err = ledger.New(ledger.Config{
		Self: self, Inc: cfg.Inc, Term: cfg.Term, Live: cfg.Live, EpsPPM: cfg.EpsPPM, Guard: cfg.Guard,
		Bootstrap: cfg.Bootstrap && node.Pos >= 0, Doubt: len(e.Roster) > 1, Durable: cfg.Durable, Stored: cfg.Stored, Directory: dir,
		QuickRestart: cfg.QuickRestart,
	}, e, now)
	if err != nil {
		return nil, fmt.Errorf("core: ledger: %w", err)
	}
	source, err := newSource(node, cfg.Baseline)
	if err != nil {
		return nil, err
	}

	c := &Core{cfg: cfg, node: node, lineage: change.NewLineage(rec), clocks: clockMonitor{node, drift.New(cfg.EpsPPM)}}
	c.rememberActive(dir)
	c.quotas = newQuotaGuard(node, source, now+cfg.DelegatedBefore.Nanoseconds())
	c.shares = share.New(node, share.Clock{Coarse: cfg.CoarseClock, Now: cfg.Now}, source, c.quotas)
	c.shares.Sampler.Wakeup.Wake = cfg.Wake
	c.shares.Sampler.Used.Wake = cfg.Wake
	c.shares.Sizing.Begin(now, cfg.initialClaims(now))
	c.agreement = newAgreementTracker(node, c.shares.Set, c.shares.Planner)
	c.steering = steering.New(node, c.shares.Set)
	c.adapting = newAdaptiveBudgets(node, c.shares.Set, func(id ledger.EpochID) *epoch.Record { return c.changes.Record(id) })
	c.rows = rows.New(node, out, c.lineage)
	c.chunks = chunked.New(c.rows.SendChunk)
	c.shares.Exchange.SendMessage = func(to string, note []byte) { c.chunks.SendNow(to, chunked.SharedBucket, note) }
	c.chunks.Handle(chunked.SharedBucket, c.shares.Exchange.ReceiveMessage)
	c.accounts = newAccounts(&c.cfg, node, c.shares, c.chunks)
	c.timing = timing{node: node, shares: c.shares.Set, sampler: c.shares.Sampler, rows: c.rows, gapMin: cfg.GapMin, tickDue: cfg.FirstTick}
	c.disk = local.NewDisk(node, out.Save)
	c.identity = local.NewIdentity(node, cfg.NewIncarnation)
	c.changes = change.New(node, c.lineage, c.disk, c.rows, c.prepare)
	c.members = membership.New(now, node, c.changes, membership.Config{
		Weight: cfg.Weight, EpsPPM: cfg.EpsPPM, Guard: cfg.Guard, MayLeave: c.accounts.allowances.MayBeRemoved,
		SavesFail: c.disk.Failing, ProbeDisk: c.disk.Probe,
	})

	budgets, err := c.shares.Builder.Draft(now, rec)
	if err != nil {
		return nil, err
	}
	if cfg.Stored != nil && cfg.Stored.Incarnation == cfg.Stowed.Incarnation {
		c.shares.Exchange.Unstow(budgets, cfg.Stowed)
	}
	if cfg.Stored != nil {
		c.timing.listenEnd = now + 2*cfg.Tick.Nanoseconds()
		node.Urgent = true
	}
	node.Ledger.Control(now)
	c.replaceBudgets(now, rec, budgets)
	c.timing.stage = c.timing.currentStage()
	return c, nil
}

// rememberActive caches the active epoch of a node that restarts during a change. Without it, the node could
// not tell what the pending change has changed, should that lose against a rival.
func (c *Core) rememberActive(dir *ledger.Directory) {
	s := c.cfg.Stored
	if s == nil || s.ActiveBody == nil {
		return
	}
	// A cached epoch is never requested from peers, so the ledger must learn it here. It could otherwise not
	// read the rows of a peer that has not adopted the change.
	if active, err := epoch.Decode(s.Active, s.ActiveBody, dir); err == nil && c.node.Ledger.Learn(active.Epoch) == nil {
		c.lineage.Remember(active)
	}
}

func (c *Core) replaceBudgets(now int64, rec *epoch.Record, budgets []*Budget) {
	c.adapting.replace(now, rec, budgets, func() { c.accounts.replaceBudgets(now, rec.Doc, budgets) })
}

// prepare implements [change.Prepare]: it drafts the budgets of the epoch rec, and returns a
// function that puts them in force.
func (c *Core) prepare(now int64, rec *epoch.Record) (install func(), err error) {
	budgets, err := c.shares.Builder.Draft(now, rec)
	return func() {
		c.members.Adopted(now)
		c.replaceBudgets(now, rec, budgets)
		if c.cfg.Installed != nil {
			c.cfg.Installed(budgets)
		}
	}, err
}
