package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/model/state"
)

// gapMin is the minimum time between two state updates (rows) that one node gossips.
const gapMin = 40 * time.Millisecond

// openCore loads the persisted state and creates the first core.
func (n *Node) openCore() error {
	stored, torn, err := n.openState()
	if err != nil {
		return err
	}
	if err := n.durable.Load(n.kinds()...); err != nil {
		return err
	}
	n.reportReplicaCounts()
	n.resumed = stored != nil
	n.quickRestart = n.restartsQuickly(stored)
	n.watchdog.beat(n.clock.Now())
	if err := n.joining.Start(stored, torn); err != nil {
		return err
	}
	n.reportStateDamage()
	if err := n.joining.OpenAgent(); err != nil {
		return err
	}
	n.frontends.LoadQuotas(n.owned.core, n.joining.Provisional())
	return nil
}

// reportStateDamage reports a corrupt or missing node state file. The durable driver checks the
// other state files but not this one, because its contents (the current configuration and the
// node's exclusive rights to capacity) cannot be merged as a durable.Kind requires.
func (n *Node) reportStateDamage() {
	if n.state == nil {
		return
	}
	switch fault := n.state.Fault(); {
	case fault.Lost:
		id := fmt.Sprintf("%s-%08x", durable.Configuration, rand.Uint32())
		n.durable.Report(durable.Gap{
			ID: id, Kind: durable.Configuration, Expires: time.Now().Add(time.Hour),
			Cause: fmt.Sprintf("at %s, %v, and no intact backup copy is left: the node has lost the configuration in force. "+
				"Unless a peer still has it, the changes made with `subak apply` are undone", n.cfg.Node.Name, fault.Err),
		})
		if n.joining.Provisional() {
			n.owned.configGap = id
		}
	case fault.Err != nil:
		n.log.Warn("cluster.data_dir: a file was torn or missing; nothing is lost, because its backup copy was used", "err", fault.Err)
	}
}

// openState locks the data directory and loads the persisted state. If the file is corrupt, the
// node starts without state, and torn is true.
func (n *Node) openState() (stored *ledger.Stored, torn bool, err error) {
	if n.opts.Replica != nil {
		return nil, false, nil
	}
	if n.cfg.Cluster.DataDir == "" {
		return nil, false, nil
	}
	dir, err := state.OpenOn(n.volume, n.cfg.Cluster.DataDir, n.cfg.Cluster.Name, n.cfg.Node.Name)
	if err != nil {
		return nil, false, config.DataDirError(err)
	}
	n.state, n.outbox.state = dir, dir
	n.bootID = n.opts.Host.bootID()
	stored = &ledger.Stored{}
	found, err := dir.Load(stored)
	switch {
	case errors.Is(err, state.ErrTorn):
		n.log.Error("cluster.data_dir: starting without persisted state; the base comes back once a majority of the other nodes has seen this restart; "+
			"fix: check that peers are running; only if every node lost its persisted state, repeat the first start with new data directories, and keep the old ones for their counts and bills", "err", err)
		return nil, true, nil
	case err != nil:
		return nil, false, config.DataDirError(err)
	case !found:
		return nil, false, nil
	}
	return stored, false, nil
}

// begin creates the core for a new incarnation, and makes it the current core.
func (n *Node) begin(s lineage.Start, provisional bool) error {
	var out core.Outbox = n.outbox
	if provisional {
		out = discardOutbox{}
	}
	floor := s.Above
	if s.Stored != nil {
		floor = max(floor, s.Stored.Incarnation)
	}
	usage := n.accounts.ForCore(provisional)
	usage.Inherited = s.Inherited
	inc, err := newIncarnation(floor)
	if err != nil {
		return err
	}
	var stowed core.Stowed
	if !provisional {
		stowed = n.loadTokens()
	}
	tick := n.cfg.Gossip.Tick
	c, err := core.New(core.Config{
		Self: n.cfg.Node.Name, Weight: n.cfg.Node.Weight, Inc: inc, Tick: tick, GapMin: min(gapMin, tick), Term: n.cfg.Gossip.Term,
		Live: n.cfg.LiveFor(), EpsPPM: int64(n.cfg.Protocol.Eps), Guard: n.cfg.Protocol.Guard,
		Bootstrap: s.Bootstrap, Durable: n.state != nil, Stored: s.Stored, Stowed: stowed, KeepsBase: n.cfg.Membership.WithoutMajority == config.Regroup,
		NewIncarnation: newIncarnation, Wake: n.wakeLoop, Baseline: n.opts.Baseline, DelegatedBefore: frontend.DelegatedBefore(n.cfg),
		File: epoch.FileOf(n.owned.loadedConfig.Document()), CoarseClock: n.cfg.Node.CoarseClock, Now: n.clock.Now, CountDrop: func(reason string) { n.drops.Count(reason); n.incidents.Dropped(reason) },
		SizesByRate: frontend.DelegatesToEnvoy(n.cfg), WholeBursts: &n.wholeBursts,
		Installed: n.installed, Usage: usage, QuickRestart: n.restartsQuickly(s.Stored),
	}, out, s.Directory, s.Record.Epoch, s.Record.Doc, n.clock.Now())
	if err != nil {
		return err
	}
	if !provisional && n.owned.configGap != "" {
		if !s.Bootstrap { // the configuration was recovered from the peers
			n.durable.Recover(n.owned.configGap)
		}
		n.owned.configGap = ""
	}
	before := n.owned.setCore(c, s)
	c.Steering().Configure(n.clock.Now(), n.frontends.Steered())
	n.rollout.Announce(c)
	n.putInForce()
	n.changes.LogEpoch(n.turn())
	if !n.rollout.UnderWay(n.turn()) {
		n.reloader.WarnIfDiffers(n.turn())
	}
	if n.handles != nil { // else the node is still opening
		n.renewFrontends()
	}
	if before != nil && before.Frozen() {
		c.Freeze(n.clock.Now(), loop.WallMillis(), true)
	}
	return nil
}

// newIncarnation returns an incarnation number above floor that no other process with this node's
// name has used or will use (rule "unique-incarnation").
func newIncarnation(floor uint64) (uint64, error) {
	return ledger.IncarnationAbove(floor, uint64(time.Now().UnixMilli()), rand.Uint32())
}

// compactNames replaces the core once it has encountered too many node names, because a core never
// frees the memory for a name. To the peers, this looks like a restart with persisted state.
func (n *Node) compactNames(t loop.Turn) {
	old, now := t.Core, t.Now
	if !t.Automatic() || !n.owned.hasTooManyNames() || !old.Ledger().MayEdit() || n.leaving.Load() {
		return
	}
	stored, dir := old.Ledger().Stored(), ledger.NewDirectory()
	r, err := epoch.Load(&stored, dir)
	if err == nil {
		old.Accounts().Collect(now)
		old.Retire(now) // saves the old core's counts, so it must precede begin
		err = n.begin(lineage.Start{Record: r, Directory: dir, Stored: &stored, Inherited: [][]byte{old.Accounts().Counts()}}, false)
	}
	if err != nil {
		n.log.Error("cannot drop the names of former nodes; restart this node", "err", err)
		return
	}
	n.log.Info("dropped the names of former nodes; this node borrows for up to a term", "before", old.Names(), "now", n.owned.core.Names())
}
