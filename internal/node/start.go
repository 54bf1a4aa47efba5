package node

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/parcel"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/lineage"
	"github.com/subak-io/subak/internal/state"
)

// At startup the saved state wins over the file, because the cluster agreed on it. Without
// saved state the file counts only when the operator bootstraps the cluster. Otherwise the
// node asks its peers (join.go).

// openCore reads the durable state and builds the deciding part.
func (n *Node) openCore() error {
	n.doc, n.costs, n.periods = document(n.cfg), largestCosts(n.cfg), n.cfg.Periods()
	n.typical = n.cfg.TypicalCosts()
	n.doc.Canonical()
	stored, err := n.openState()
	if err != nil {
		return err
	}
	if err := n.openUsage(); err != nil {
		return err
	}
	if stored != nil || n.hadMemory || n.cfg.Membership.WithoutMajority == config.Witness {
		n.bootstrap.file = ""
	}
	n.watchdog.stallMax = max(time.Second, 5*n.cfg.Gossip.Tick)
	n.watchdog.beat(n.clock.Now())
	dir := ledger.NewDirectory()
	if stored != nil {
		r, err := epoch.Load(stored, dir)
		switch {
		case err == nil:
			return n.begin(lineage.Start{Record: r, Directory: dir, Stored: stored}, sender{n})
		case errors.Is(err, epoch.ErrNewer):
			return fieldError("cluster.data_dir", err, "start the version that wrote it, or a later one")
		}
		n.hadMemory = true
		n.log.Error("starting without memory: the stored epoch cannot be read", "err", err)
	}
	if !n.mayBootstrap() {
		return n.beginProvisional()
	}
	s, err := rootStart(n.doc)
	if err != nil {
		return err
	}
	s.Bootstrap = true
	return n.begin(s, sender{n})
}

// beginProvisional leaves the node without an epoch. Its core is only for the status, and for
// limiters that admit nothing.
func (n *Node) beginProvisional() error {
	n.joiner = newJoiner(n.cfg.Cluster.Name)
	n.joiner.bootstrapFile = n.bootstrap.file
	s, err := rootStart(n.doc)
	if err != nil {
		return err
	}
	return n.begin(s, mute{})
}

// mayBootstrap reports the operator's word that no memory can be missing. A file
// that cannot be read shows that it is wrong: there was a memory.
func (n *Node) mayBootstrap() bool {
	return n.cfg.Cluster.State == config.New && !n.hadMemory && !n.cfg.Nodes.Auto() || n.cfg.Cluster.Single
}

// begin makes the core of a life and puts it in force.
func (n *Node) begin(s lineage.Start, out core.Outbox) error {
	floor := s.Above
	if s.Stored != nil {
		floor = max(floor, s.Stored.Incarnation)
	}
	usage := n.coreUsage()
	usage.Inherited = s.Inherited
	inc, err := newIncarnation(floor)
	if err != nil {
		return err
	}
	tick := n.cfg.Gossip.Tick
	c, err := core.New(core.Config{
		Self: n.cfg.Node.Name, Weight: n.cfg.Node.Weight, Inc: inc, Tick: tick, GapMin: min(gapMin, tick), Term: n.cfg.Gossip.Term,
		Live: n.liveFor(), EpsPPM: int64(n.cfg.Protocol.Eps), Guard: n.cfg.Protocol.Guard,
		Bootstrap: s.Bootstrap, Durable: n.state != nil, Stored: s.Stored, KeepsBase: n.cfg.Membership.WithoutMajority == config.Regroup,
		NewLife: newIncarnation, Baseline: n.baseline, LargestCost: n.costs, TypicalCost: n.typical, Period: n.periods, CarvedBefore: carvedBefore(n.cfg),
		CoarseClock: n.cfg.Node.CoarseClock, CountDrop: n.drops.count, Installed: n.installed, Usage: usage,
	}, out, s.Directory, s.Record.Epoch, s.Record.Doc, n.clock.Now())
	if err != nil {
		return err
	}
	n.core, n.namesMost = c, c.Names()+namesToMeet()
	c.Parcels().Handle(parcel.Usage, n.accounts.courier.receive)
	c.Steering().Configure(n.clock.Now(), n.steered.listeners)
	n.putInForce()
	if n.joiner == nil {
		n.warnOfFile()
	}
	return nil
}

// adopt begins a life in a lineage, which ends the provisional stage.
func (n *Node) adopt(s lineage.Start) error {
	before, j := n.core, n.joiner
	n.joiner = nil
	if err := n.begin(s, sender{n}); err != nil {
		n.joiner = j
		return err
	}
	n.replaced(before)
	e, what := s.Record.Epoch, "joined: received the epoch in force from the cluster"
	switch n.noted = (noted{}); {
	case s.Bootstrap:
		what = "founding a new cluster: no other was found"
	case s.Stored != nil:
		what = "continuing with what this node remembers of its lineage"
	}
	n.gossip.SetFingerprint(e.Root)
	n.log.Info(what, "epoch", e.ID.String(), "lineage", fmt.Sprintf("%016x", e.Root))
	return nil
}

// replaced switches the doors from an earlier core to the present one.
func (n *Node) replaced(before *core.Core) {
	n.renewGates()
	if before.Frozen() {
		n.core.Freeze(n.clock.Now(), wallMillis(), true)
	}
}

// openState locks the data directory and reads what it remembers. A damaged
// file means a start without memory.
func (n *Node) openState() (*ledger.Stored, error) {
	if n.cfg.Cluster.DataDir == "" {
		n.log.Warn("no cluster.data_dir: a restart of this node will not remember its base")
		return nil, nil
	}
	dir, err := state.Open(n.cfg.Cluster.DataDir, n.cfg.Cluster.Name, n.cfg.Node.Name)
	if err != nil {
		return nil, stateError(err)
	}
	n.state = dir
	var stored ledger.Stored
	found, err := dir.Load(&stored)
	switch {
	case errors.Is(err, state.ErrTorn):
		n.hadMemory = true
		n.log.Error("cluster.data_dir: starting without memory; the base comes back once a majority of the other nodes has heard of this restart; "+
			"fix: check that peers are running; only if every node lost its memory, empty all data directories and start all with --bootstrap", "err", err)
		return nil, nil
	case err != nil:
		return nil, stateError(err)
	case !found:
		return nil, nil
	}
	return &stored, nil
}

// fileDiffers says in words what the file would change in the epoch that this
// node works under. Loop only, or before it runs.
func (n *Node) fileDiffers() []string {
	if n.joiner != nil {
		return nil // unknown yet
	}
	if d := n.core.Document(); n.compared.inForce != d || n.compared.file != n.doc {
		n.compared = compared{inForce: d, file: n.doc}
		for _, x := range epoch.Diff(d, n.doc.Over(d)) {
			n.compared.words = append(n.compared.words, x.String())
		}
	}
	return n.compared.words
}

// compared caches the difference between two immutable documents.
type compared struct {
	inForce, file *epoch.Document
	words         []string // read only
}

// warnOfFile says once that the file is not what is in force.
func (n *Node) warnOfFile() {
	words := api.Few(n.fileDiffers(), 5)
	if len(words) == 0 {
		return
	}
	n.log.Warn("the file differs from the epoch in force and is not applied; `subak apply -f FILE` or SIGHUP puts the file in force",
		"epoch", n.core.Epoch().ID.String(), "differs", strings.Join(words, "; "))
}

// newIncarnation returns an incarnation above floor that no process of this name
// had or will have (rule "unique-life").
func newIncarnation(floor uint64) (uint64, error) {
	return ledger.IncarnationAbove(floor, uint64(time.Now().UnixMilli()), rand.Uint32())
}

// carvedBefore returns how long after a start proxies may use quotas of a former life. It
// cannot know of quota doors that were removed from the file in between.
func carvedBefore(cfg *config.Config) (longest time.Duration) {
	for i := range cfg.Envoy {
		if e := &cfg.Envoy[i]; e.Quota.Enabled {
			longest = max(longest, quota.Config{TTL: e.Quota.TTL}.Hold())
		}
	}
	if ttl, err := cfg.ProxyTTL(); err == nil && slices.ContainsFunc(cfg.Listeners, assignsQuotas) {
		longest = max(longest, quota.Config{TTL: ttl}.Hold())
	}
	return longest
}

// largestCosts is the cost of the most expensive request that rules name, by budget.
func largestCosts(cfg *config.Config) map[string]int64 {
	costs := map[string]int64{}
	note := func(budget string, cost int64) { costs[budget] = max(costs[budget], cost) }
	for _, l := range cfg.Listeners {
		for _, r := range l.Rules {
			note(r.Budget, r.Cost)
		}
	}
	for _, e := range cfg.Envoy {
		for _, d := range e.Domains {
			for _, r := range d.Rules {
				note(cmp.Or(r.Budget, d.Budget), r.Cost)
			}
		}
	}
	return costs
}
