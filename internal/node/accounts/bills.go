package accounts

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// BillsDeps holds the dependencies of Bills on the node.
type BillsDeps struct {
	Config *config.Config // the configuration at startup
	Volume *volume.Volume
	Log    *slog.Logger
	Calls  loop.Calls
	Drops  *status.Drops
	RPC    *peer.RPC
	Gaps   durable.Gaps
	// Cluster.Call need not be set.
	Cluster parts.Cluster
}

// Bills is the [durable.Kind] for the monthly bills of model calls. It connects two packages to the
// node: package spending, which counts the calls, and package parts, which stores and replicates
// the counts. It does nothing unless this node or a peer measures the model tokens of calls.
//
// Follow runs on the main loop. The other methods are safe for concurrent use, and must not be
// called on the main loop unless their documentation allows it.
type Bills struct {
	*parts.Replicator
	Spending *spending.Store

	deps      BillsDeps
	transport *billTransport
	roster    atomic.Pointer[[]string]
}

// NewBills returns empty bills. The durable driver loads their state from disk.
func NewBills(deps BillsDeps) *Bills {
	cfg := spending.Config{Node: deps.Config.Node.Name, Tenants: deps.Config.Usage.Tenants, Random: rand.Uint64}
	cfg.DisplayName = func(tenant string) string { return epoch.IDOf(tenant).String() }
	if deps.Config.Usage.Names {
		cfg.DisplayName = func(tenant string) string { return tenant }
	}
	if dir := deps.Config.Cluster.DataDir; dir != "" {
		cfg.Dir, cfg.Volume = filepath.Join(dir, "bills"), deps.Volume
	}
	b := &Bills{Spending: spending.New(cfg), deps: deps}
	b.transport = newBillTransport(deps, func(q *parts.Request) *parts.Response { return b.Respond(q) })
	deps.Cluster.Call = b.transport.request
	b.Replicator = parts.NewReplicator(b.Spending.Store, parts.Kind{Name: durable.Bill, Noun: "the bills", Gaps: deps.Gaps}, deps.Cluster)
	return b
}

// Load implements [durable.Kind].
func (b *Bills) Load() (durable.Loaded, error) {
	found, err := b.Replicator.Load()
	if err != nil {
		return found, config.DataDirError(err)
	}
	return found, nil
}

// Follow picks up the current transport and member list. Call it after the node's core has been
// replaced or the cluster's configuration has changed.
func (b *Bills) Follow(t loop.Turn) {
	b.transport.listen(t.Core.Chunked())
	var names []string
	for _, n := range t.Core.Document().Nodes {
		names = append(names, n.Name)
	}
	if t.Provisional { // the roster is unknown: with nodes: auto, the file names no other node
		names = nil
	}
	b.roster.Store(&names)
	if !t.Provisional && b.deps.Config.MeasuresTokens() && !b.deps.Cluster.Leaving() {
		b.Spending.Expect()
	}
}

// Run serves the peers' requests and replicates the bills, until ctx ends.
func (b *Bills) Run(ctx context.Context) error {
	var answering sync.WaitGroup
	defer answering.Wait()
	answering.Go(func() { b.transport.serveChunked(ctx) })
	return b.Replicator.Run(ctx)
}

// Save implements [durable.Kind]. The final save writes the bills to the log if they would
// otherwise be lost with the process.
func (b *Bills) Save(final bool) error {
	b.Spending.DropSettled(time.Now())
	cfg, err := b.deps.Config, b.Replicator.Save(final)
	if volatile := err != nil || cfg.Cluster.DataDir == "" || cfg.DataDirMayVanish(); final && volatile && !b.HandedOver() {
		b.log()
	}
	if err != nil {
		return config.DataDirError(fmt.Errorf("cannot save the bills: %w", err))
	}
	return nil
}

// log writes the two newest bills to the log as CSV, with many rows in each log line.
func (b *Bills) log() {
	const loggedEach = 50
	months := b.Spending.Counted()
	for _, month := range months[:min(len(months), 2)] {
		sum, _ := b.Spending.Sum(month) // on an error, log the lines that could be read
		bill := usageOf(month, sum.Lines)
		for rows := range slices.Chunk(bill.CSV()[1:], loggedEach) {
			b.deps.Log.Warn("no remaining node has confirmed this bill; it covers all nodes, so keep one node's copy and do not add the others to it", "csv", strings.Join(rows, " "))
		}
	}
}

// Alarms reports a failure to save the bills. It may be called on the main loop.
func (b *Bills) Alarms() []api.Alarm {
	err := b.SaveError()
	if err == nil {
		return nil
	}
	return api.AlarmOf(api.AlarmUsage, fault.New("cannot save the bills (%v): they are in memory and at other nodes", err).
		WithFix("free or replace the disk of cluster.data_dir").WithID("bills"))
}
