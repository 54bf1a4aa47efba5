// Package core makes all decisions of a node. It has no clocks, sockets, files or
// goroutines: its caller supplies the time and the packets. Package node runs one core
// in real time, and the simulators run many in virtual time.
//
// Start with order.go, which lists the steps and the reason for their order. The work
// is done by these packages, each of which imports only ones listed after it:
//
//	member  nodes that join, leave and crash, where no operator lists them
//	change  changes of configuration: making, adopting and spreading epochs
//	life    the state file, and other processes with this node's name
//	rows    packets in and out
//	parcel  values of any size, for one peer
//	agree   whether peers see the same facts (for display)
//	adapting  how much of a limit its origin takes
//	steering  which backend gets the admitted requests
//	quota   capacity assigned to Envoys (a hook of share)
//	tenants one part for a tenant over all nodes (usage.go, with packages allowance and credits)
//	share   demand -> targets -> loans -> the limiter's schedule
//	joint   saved tokens that move between the buckets of nodes
//	demand  the limiter's counters -> demand
//	local   the node's name, ledger and epoch
//
// Instants are nanoseconds of the lease clock (package clock). The wall clock only
// keeps the sequence numbers of all nodes close together, and dates allowances.
//
// One goroutine owns a Core. Only the limiters and planes of its budgets are shared.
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
)

// Types of the parts that every caller needs.
type (
	// Budget is one budget's working state.
	Budget = share.Budget
	// Change is an operator's request.
	Change = change.Change
	// Plan says what a change does.
	Plan = change.Plan
	// Stowed is the saved tokens that a life leaves to the next one.
	Stowed = share.Stowed
	// EachOutbox is an Outbox that can send each peer a different packet.
	EachOutbox = rows.EachNetwork
)

// ErrNotSaved is the one error of a change after which it may still come into force.
var ErrNotSaved = change.ErrNotSaved

// Outbox is how a core acts on the world.
type Outbox interface {
	rows.Network
	// Save returns when the state is durable.
	Save(ledger.Stored) error
}

// Config configures a core.
type Config struct {
	Self string // a node outside the roster is an observer and enforces 0
	Inc  uint64 // this life's incarnation, above Stored.Incarnation
	// Weight is what the node asks for under automatic membership; 0 for the default.
	Weight int64
	// Tick is the usual time between two rows, and GapMin the shortest.
	Tick, GapMin time.Duration
	// FirstTick is the instant of the first row; 0 means at once.
	FirstTick int64
	// These fields are passed to [ledger.Config].
	Term, Live time.Duration
	EpsPPM     int64
	Guard      time.Duration
	Bootstrap  bool
	Durable    bool
	Stored     *ledger.Stored
	// Stowed is a result of [Core.Stow] that no other core is given. It counts only if it is of
	// the life that saved Stored.
	Stowed Stowed
	// KeepsBase lets a node that has lost its lease use its base until it hears the others again.
	KeepsBase bool
	// NewIncarnation returns an incarnation above floor that no other process of this name uses.
	NewIncarnation func(floor uint64) (uint64, error)
	// DelegatedBefore is how long Envoys may still spend quotas of a former life. The
	// node does not use its base during that time.
	DelegatedBefore time.Duration
	// Baseline replaces the protocol by one that it is compared with (baseline.go).
	// It must be empty unless the build has the tag baseline.
	Baseline string
	// File is what this node's own file says. Its sizes count where the epoch has none.
	File epoch.File
	// CoarseClock is passed to the limiters.
	CoarseClock bool
	Usage       Usage
	// CountDrop counts unusable packets and failed actions by reason.
	CountDrop func(reason string)
	// Installed, if set, is called on the owner's goroutine after the budgets were
	// replaced. Replaced limiters admit nothing by then, so doors must look them up again.
	// The slice and the budgets' names, documents, limiters and planes never change.
	Installed func(budgets []*Budget)
}

// Core connects the parts and decides when they run.
type Core struct {
	cfg       Config
	node      *local.Node
	shares    *share.Set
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

	leaving bool
	wakeDue int64
}

// New returns the core of a node under epoch e, whose document is doc. The initial
// shares are in force when it returns.
func New(cfg Config, out Outbox, dir *ledger.Directory, e *ledger.Epoch, doc *epoch.Document, now int64) (*Core, error) {
	rec, err := epoch.Decode(e.ID, e.Body, dir)
	if err != nil {
		return nil, fmt.Errorf("core: %w", err)
	}
	rec.Epoch, rec.Doc = e, doc // the caller may have pointers to these
	self := dir.Intern(cfg.Self)
	node := &local.Node{
		Name: cfg.Self, ID: self, Dir: dir, Epoch: e, Pos: e.Position(self),
		Tick: cfg.Tick, Term: cfg.Term, Live: cfg.Live, CountDrop: cfg.CountDrop, KeepsBase: cfg.KeepsBase, File: cfg.File,
		Founds: cfg.Bootstrap && cfg.Stored == nil,
	}
	node.Ledger, err = ledger.New(ledger.Config{
		Self: self, Inc: cfg.Inc, Term: cfg.Term, Live: cfg.Live, EpsPPM: cfg.EpsPPM, Guard: cfg.Guard,
		Bootstrap: cfg.Bootstrap && node.Pos >= 0, Doubt: len(e.Roster) > 1, Durable: cfg.Durable, Stored: cfg.Stored, Directory: dir,
	}, e, now)
	if err != nil {
		return nil, fmt.Errorf("core: ledger: %w", err)
	}
	source, err := newSource(node, cfg.Baseline)
	if err != nil {
		return nil, err
	}

	c := &Core{cfg: cfg, node: node, lineage: change.NewLineage(rec), clocks: clockMonitor{node, drift.New(cfg.EpsPPM)}}
	c.quotas = newQuotaGuard(node, source, now+cfg.DelegatedBefore.Nanoseconds())
	c.shares = share.New(node, cfg.CoarseClock, source, c.quotas)
	c.agreement = newAgreementTracker(node, c.shares)
	c.steering = steering.New(node, c.shares)
	c.adapting = newAdaptiveBudgets(node, c.shares, func(id ledger.EpochID) *epoch.Record { return c.changes.Record(id) })
	c.rows = rows.New(node, out, c.lineage)
	c.chunks = chunked.New(c.rows.SendChunk)
	c.shares.SendMessage = func(to string, note []byte) { c.chunks.SendNow(to, chunked.SharedBucket, note) }
	c.chunks.Handle(chunked.SharedBucket, c.shares.ReceiveMessage)
	c.accounts = newAccounts(&c.cfg, node, c.shares, c.chunks)
	c.timing = timing{node: node, shares: c.shares, rows: c.rows, gapMin: cfg.GapMin, tickDue: cfg.FirstTick}
	c.disk = local.NewDisk(node, out.Save)
	c.identity = local.NewIdentity(node, cfg.NewIncarnation)
	c.changes = change.New(node, c.lineage, c.disk, c.rows, c.prepare)
	c.members = membership.New(now, node, c.changes, membership.Config{Weight: cfg.Weight, EpsPPM: cfg.EpsPPM, Guard: cfg.Guard, MayLeave: c.accounts.allowances.MayBeRemoved})

	budgets, err := c.shares.Draft(now, rec)
	if err != nil {
		return nil, err
	}
	if cfg.Stored != nil && cfg.Stored.Incarnation == cfg.Stowed.Incarnation {
		c.shares.Unstow(budgets, cfg.Stowed)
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

func (c *Core) replaceBudgets(now int64, rec *epoch.Record, budgets []*Budget) {
	c.adapting.replace(now, rec, budgets, func() { c.accounts.replaceBudgets(now, rec.Doc, budgets) })
}

// prepare is the core's [change.Prepare].
func (c *Core) prepare(now int64, rec *epoch.Record) (install func(), err error) {
	budgets, err := c.shares.Draft(now, rec)
	return func() {
		c.members.Adopted(now)
		c.replaceBudgets(now, rec, budgets)
		if c.cfg.Installed != nil {
			c.cfg.Installed(budgets)
		}
	}, err
}
