package node

import (
	"errors"
	"hash/maphash"
	"net"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/buildinfo"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/accounts"
	"github.com/subak-io/subak/internal/node/changes"
	"github.com/subak-io/subak/internal/node/clocks"
	"github.com/subak-io/subak/internal/node/joining"
	"github.com/subak-io/subak/internal/node/keyfiles"
	"github.com/subak-io/subak/internal/node/netcheck"
)

// open acquires all resources, and releases them again if it fails.
func open(cfg *config.Config, opts Options) (*Node, error) {
	if err := cfg.CheckDataDir(); err != nil {
		return nil, err
	}
	secrets, err := cfg.Secrets()
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, opts: opts, log: opts.Log, started: time.Now(), clock: opts.Host.leaseClock(), reg: prometheus.NewRegistry(),
		calls: make(loop.Calls), wake: make(chan struct{}, 1), owned: loopState{board: status.NewReporter(opts.Log)}, watchdog: watchdog{stallMax: max(time.Second, 5*cfg.Gossip.Tick)},
	}
	n.owned.setConfig(cfg)
	if err := n.openParts(secrets); err != nil {
		return nil, errors.Join(err, n.close())
	}
	return n, nil
}

// wire creates the components that need no files or sockets yet. The argument tenant is the hash
// function for tenant names, which all frontends share.
func (n *Node) wire(secrets config.Secrets, tenant func(string) uint64) {
	cfg, opts := n.cfg, n.opts
	n.volume = volume.New(cfg.Cluster.DataDir, opts.Host.Disk)
	n.incidents = status.NewIncidents(n.clock.Now)
	n.outbox = &outbox{log: n.log, drops: &n.drops}
	n.durable = n.newDriver()
	n.clocks = clocks.New(&n.mux, n.opts.Host.wall)
	n.keys = n.newKeys(secrets)
	n.keyFiles = keyfiles.New(keyfiles.Deps{Log: n.log, Publish: n.keys.SetFiles, Limits: n.keys.Service().Limits})
	n.wireKeyAdmin()
	n.overload = n.newOverload()
	n.digests.comparison.grace = fileGrace
	n.bills = accounts.NewBills(accounts.BillsDeps{Config: cfg, Volume: n.volume, Log: n.log, Calls: n.calls, Drops: &n.drops, RPC: &n.rpc, Gaps: n.durable, Cluster: n.partsCluster()})
	n.accounts = accounts.New(accounts.Deps{
		Config: cfg, Volume: n.volume, Log: n.log, Now: n.clock.Now, Calls: n.calls, Drops: &n.drops, RPC: &n.rpc, Gaps: n.durable, Cluster: n.partsCluster(),
		File: func() *config.Config { return n.owned.loadedConfig }, Core: func() *core.Core { return n.owned.core },
		Peers: func() []gossip.Member { return n.gossip.Members() }, Calendar: n.bills.Spending.SetCalendar,
	})
	n.forecasts = n.newForecasts()
	n.frontends = frontend.New(cfg, frontend.Deps{
		Keys: n.keys.Service(), CountsKeys: n.keys.CanCount, Spending: n.bills.Spending, Forecasts: n.forecasts, TagKeys: n.keys.TagKeys(), ClearanceKeys: n.keys.ClearanceKeys(),
		GossipKeys: func() [][]byte { return n.gossip.Keys() }, Recovering: func() bool { return n.watchdog.isRecovering(n.clock.Now()) },
		Listen: opts.Host.Listen, Backends: opts.Host.Backends, Volume: n.volume,
		Log: n.log, Now: n.clock.Now, Relaxed: n.clock.Relaxed, Tenant: tenant, Ready: n.Ready, RecentlyReady: n.recentlyReady, DrainMax: opts.DrainMax,
		OnCut: n.incidents.Cut, OnQuotasFull: n.incidents.QuotasFull, WholeBursts: &n.wholeBursts,
		Budgets:  func() gate.Budgets { return n.inForce.Load().budgets },
		Limit:    func(budget string) allocator.Rate { return n.inForce.Load().limits[budget] },
		Document: func() *epoch.Document { return n.inForce.Load().doc }, Source: opts.source(),
	})
	n.refusals = n.newRefusals()
	n.changes = changes.New(changes.Deps{
		Config: cfg, Source: opts.source(), Log: n.log, Calls: n.calls, CheckFrontends: n.frontends.CheckChange,
		ClockSkew:         n.clocks.SpreadWithLostPeers,
		CheckKeysFiles:    n.keyFiles.CheckChange,
		HasFrontendLimits: func() bool { return len(n.RateLimits()) > 0 || n.frontends.HasLimitAPI() },
	})
	n.reloader = changes.NewReloader(changes.ReloadDeps{
		Config: cfg, Secrets: secrets, Log: n.log, Level: opts.Level, Calls: n.calls, Load: opts.Load, Files: opts.Files, Signals: opts.Reload,
		Changes: n.changes, ReloadTLS: n.frontends.ReloadTLS, LoadKeysFiles: n.keyFiles.Load, SetSecrets: n.setSecrets, Swap: n.swapFile, Done: n.refreshStatus,
		CheckSeeds: n.checkSeeds, SetSeeds: n.setSeeds,
	})
	if opts.Replica == nil {
		n.rollout = changes.NewRollout(changes.RolloutDeps{
			Log: n.log, Changes: n.changes, File: n.reloader, Tick: cfg.Gossip.Tick, Term: cfg.Gossip.Term,
			Inviting: func(now int64) bool { return n.joining.Inviting(now) }, Resumed: func() bool { return n.resumed },
		})
	}
	n.network = netcheck.New()
	n.joining = joining.New(joining.Deps{
		Config: cfg, Log: n.log, Now: n.clock.Now, Calls: n.calls, Drops: &n.drops, Gaps: n.durable, BootstrapFile: opts.BootstrapFile, Witness: opts.Host.Witness,
		File: n.reloader.Document, Core: func() *core.Core { return n.owned.core }, Leaving: n.leaving.Load, Network: n.network.Finding,
		Begin: func(s lineage.Start, provisional bool) error {
			n.changes.ResetForIncarnation(provisional)
			return n.begin(s, provisional)
		},
	})
}

func (n *Node) openParts(secrets config.Secrets) error {
	seed := maphash.MakeSeed()
	tenant := func(name string) uint64 { return keyed.Hash(seed, name) }
	n.wire(secrets, tenant)
	if err := n.keyFiles.Load(n.cfg); err != nil {
		return err
	}
	if err := n.openCore(); err != nil {
		return err
	}
	n.handles = limit.NewSet(limit.Config{Limits: n.handleLimits(), Now: n.clock.Relaxed, Tenant: tenant})
	if err := n.openGossip(secrets.Keys); err != nil {
		return err
	}
	if n.resumed || !n.opts.source().IsProgram() { // a single node applies or records its file before its first request
		n.rollout.Turn(n.turn())
	}
	if err := n.setFrontends(n.cfg); err != nil {
		return err
	}
	n.durable.Start()
	n.backups = n.newBackups()
	n.checkpointer = n.newCheckpointer()
	n.refreshStatus(n.turn()) // provides the status until the main loop runs
	metrics, err := n.withProcessMetrics()
	if err != nil {
		return err
	}
	if !n.opts.NoAdmin {
		server, err := web.New(web.Config{
			Listen: n.cfg.Admin.Listen.String(), Tokens: adminTokens(secrets), Hosts: n.cfg.Admin.Hosts, Open: n.opts.Host.Listen,
			GossipKeys: n.gossip.Keys, Names: n.hostNames(),
			Gatherer: metrics, Registerer: n.reg, Log: n.log, Brief: n.cachedStatus, Keys: n.keyAdmin.Manager, Overload: n.overload.Collect,
			Overview: n.refusals.Overview, KeyRefusals: n.refusals.OfKey, Matches: n.refusals.Matches, Usage: n.usage, Losses: losses{n}, Snapshots: n.backups,
		}, admin{n, n.changes, n.accounts})
		if err != nil {
			return config.ListenError("admin.listen", err)
		}
		n.web = server
	}
	if err := n.setSecrets(secrets); err != nil {
		return err
	}
	for _, c := range append(n.frontends.Collectors(), status.NewCollector(n.scrape), n.accounts.Collector(), n.keys.Collector(), buildinfo.Collector()) {
		if err := n.reg.Register(c); err != nil {
			return err
		}
	}
	// Connect last, because a peer's RPC that arrives before its handler is registered fails as
	// unsupported.
	n.rpc.Connect(n.gossip)
	return nil
}

// hostNames returns the names and addresses under which other machines probably reach this one.
func (n *Node) hostNames() []string {
	advertised, _, _ := net.SplitHostPort(n.cfg.Gossip.Advertise) // empty if none is configured
	address, _, _ := net.SplitHostPort(n.gossip.Addr())
	return []string{n.cfg.Node.Name, advertised, address}
}

// withProcessMetrics registers the metrics of the process, and returns the source of the admin interface's
// /metrics. An embedded node keeps them out of its own registry, because its program already exports them.
func (n *Node) withProcessMetrics() (all prometheus.Gatherer, err error) {
	all, process := n.reg, n.reg
	if n.opts.Program != "" {
		process = prometheus.NewRegistry()
		all = prometheus.Gatherers{n.reg, process}
	}
	return all, errors.Join(process.Register(collectors.NewGoCollector()), process.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})))
}

// openGossip starts the gossip transport. A node that has not joined a cluster announces 0 as its
// lineage (cluster identity).
func (n *Node) openGossip(keys [][]byte) error {
	c := n.cfg.Gossip
	profile, err := gossip.ParseProfile(string(c.Profile))
	if err != nil {
		return err
	}
	root := n.owned.core.Epoch().Root
	if n.joining.Provisional() {
		root = 0
	}
	gc := gossip.Config{
		Cluster: n.cfg.Cluster.Name, Name: n.cfg.Node.Name, Listen: c.Listen.String(), Advertise: c.Advertise,
		Seeds: c.Seeds, Keys: keys, Profile: profile, Fingerprint: root, Key: rowKey, Transport: n.opts.Host.Gossip, Lookup: n.opts.Host.Lookup,
		Plaintext: gossip.Plaintext(n.cfg.GossipPlaintext()),
	}
	if r := n.opts.Replica; r != nil {
		gc.Fingerprint, gc.Lookup = replicaLineage, r.Lookup
		n.outbox.muted.Store(true)
	}
	if n.gossip, err = gossip.New(gc, n.log, n.reg); err != nil {
		return config.ListenError("gossip.listen", err)
	}
	n.outbox.gossip = n.gossip
	n.keys.FollowGossipKeys(n.gossip.Keys)
	n.gossip.OnTLS(n.frontends.RemoteProxies())
	n.mux.Connect(n.gossip)
	n.keyAdmin.gossip.Store(n.gossip)
	n.joining.Connect(n.gossip)
	return nil
}

// rowKey returns a key that identifies the sender of a row (a node's periodic gossip message), and
// the row's position in that sender's sequence. The gossip layer replaces an earlier row with a
// later one that has the same key.
func rowKey(packet []byte) (key string, order [2]uint64, ok bool) {
	h, err := wire.Peek(packet)
	if err != nil || !h.Kind.ForAll() {
		return "", order, false
	}
	b := strconv.AppendUint(make([]byte, 0, 48), h.Epoch.Hash, 16)
	b = strconv.AppendUint(append(b, '/'), uint64(h.Ref), 10)
	// Include the sender's incarnation number, because Ref identifies a sender uniquely only if the
	// sender is on the roster.
	b = strconv.AppendUint(append(b, '/'), h.Inc, 36)
	return string(b), [2]uint64{h.Inc, h.Seq}, true
}

// close releases the resources that open acquired, even if open failed partway.
func (n *Node) close() error {
	var errs []error
	if n.handles != nil {
		n.handles.Close()
	}
	errs = append(errs, n.frontends.Close())
	if n.web != nil {
		errs = append(errs, n.web.Close())
	}
	if n.gossip != nil {
		errs = append(errs, n.gossip.Close())
	}
	if n.backups != nil {
		n.backups.Close()
	}
	n.joining.Close()
	n.keys.Stop()
	errs = append(errs, n.durable.Close())
	n.keys.Close()
	if n.state != nil {
		errs = append(errs, n.state.Close())
	}
	return errors.Join(errs...)
}
