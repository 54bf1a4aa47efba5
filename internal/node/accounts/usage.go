package accounts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/usage"
)

const (
	// usageMethod is the RPC that takes a parts.Request and returns a parts.Response, both as JSON.
	usageMethod = "usage.exchange"
	// usageRequestTimeout is how long a request waits for its response. It is doubled for a request
	// that sends or fetches parts (replicated usage counts), which may be large.
	usageRequestTimeout = 2 * time.Second

	// The maximum size of the replicated usage counts that a node stores for one month, without and
	// with a data directory.
	monthBytesInMemory = 32 << 20
	monthBytesOnDisk   = 256 << 20
)

// usageKind implements [durable.Kind] for the tenants' usage. Usage is kept in two forms. A part
// holds the counts of one process and is replicated to other nodes; all parts add up to the
// cluster's usage. The totals are local to this node, and feed its usage files and metrics. Package
// usage explains how the two forms relate.
type usageKind struct {
	*parts.Replicator
	accounts *Accounts
	parts    *parts.Store
}

// UsageKind returns the tenants' usage as a kind of durable state.
func (a *Accounts) UsageKind() durable.Kind { return a.usage }

func newUsageKind(a *Accounts) *usageKind {
	node := a.deps.Config
	cfg := parts.Config{
		Node: node.Node.Name, Format: usage.PartFormat, MonthBytes: monthBytesInMemory, Random: rand.Uint64,
		New: func() parts.Content { return usage.New("", node.Usage.Tenants, node.Usage.Names) },
		Valid: func(body []byte) bool {
			return usage.DecodePart(body, func(usage.Class, epoch.TenantID, usage.Account) {})
		},
	}
	if a.deps.hasDisk() {
		cfg.Dir, cfg.MonthBytes = filepath.Join(node.Cluster.DataDir, "usage-parts"), monthBytesOnDisk
		cfg.Volume = a.deps.Volume
	}
	k, cluster := &usageKind{accounts: a, parts: parts.NewStore(cfg)}, a.deps.Cluster
	cluster.Call = k.request
	k.Replicator = parts.NewReplicator(k.parts, parts.Kind{Name: durable.Usage, Noun: "the tenants' totals", Gaps: a.deps.Gaps}, cluster)
	a.deps.RPC.Handle(usageMethod, k.handle)
	return k
}

func (k *usageKind) request(ctx context.Context, to string, q *parts.Request) (*parts.Response, error) {
	timeout := usageRequestTimeout
	if len(q.Want)+len(q.Parts) > 0 {
		timeout *= 2
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, _ := json.Marshal(q) // cannot fail: only strings, bytes and integers
	reply, err := k.accounts.deps.RPC.Call(ctx, to, usageMethod, request)
	if err != nil {
		return nil, err
	}
	a := &parts.Response{}
	return a, json.Unmarshal(reply, a)
}

func (k *usageKind) handle(_ context.Context, _ string, request []byte) ([]byte, error) {
	var q parts.Request
	if json.Unmarshal(request, &q) != nil || !parts.IsMonth(q.Month) {
		k.accounts.deps.Drops.Count("usage-malformed")
		return nil, errors.New("the request for usage is malformed")
	}
	if q.Fresh {
		k.accounts.collect()
	}
	return json.Marshal(k.Respond(&q))
}

// count adds a tenant's usage both to this node's local totals and to the counts that are
// replicated to peers. It runs on the main loop.
func (k *usageKind) count(c usage.Class, id epoch.TenantID, use usage.Account) {
	if use.Empty() {
		return
	}
	now, totals := time.Now(), k.accounts.totals.store
	totals.Advance(now)
	totals.Add(c, id, use)
	k.parts.Update(now, func(own parts.Content) { own.(*usage.Totals).Add(c, id, use) })
}

// addImport records counts in this node's files that no part includes. They are stored as a closed
// (final) replicated part, so that the cluster-wide sum is correct.
func (k *usageKind) addImport(x usage.Import) error {
	cfg := k.accounts.deps.Config
	counts := usage.New(x.Counts.Month, tenantsSummed, cfg.Usage.Names)
	for c, accounts := range x.Counts.Classes {
		for id, use := range accounts {
			counts.Add(c, id, use)
		}
	}
	k.parts.AddClosed(time.Now(), parts.Head{ID: x.ID, Version: x.Version, Month: counts.Month}, counts)
	return k.Replicator.Save(false)
}

// Load implements [durable.Kind]. An error in the files of the node's local totals does not prevent
// startup. The next save raises an alarm for such an error.
func (k *usageKind) Load() (durable.Loaded, error) {
	found, err := k.Replicator.Load()
	if err != nil {
		return found, config.DataDirError(err)
	}
	if a := k.accounts; a.deps.hasDisk() {
		if err := a.totals.store.ImportFiles(); err != nil {
			a.deps.Log.Warn("cluster.data_dir: `subak usage` may lack some counts of the usage files until the next start", "err", err)
		}
	}
	_ = k.accounts.totals.flush()
	return found, nil
}

func (k *usageKind) Save(final bool) error {
	a := k.accounts
	if final {
		if c := a.deps.Core(); c != nil && a.InUse() { // safe, because the main loop has ended
			c.Accounts().Collect(a.deps.Now())
		}
		partsErr := k.Replicator.Save(true)
		if err := a.totals.close(); err != nil || partsErr == nil {
			return err
		}
		return config.DataDirError(fmt.Errorf("cannot save the tenants' usage: %w", partsErr))
	}
	err := k.Replicator.Save(false)
	if !a.InUse() && !k.InUse() && a.totals.failure() == nil {
		return err
	}
	// A draining node transfers its usage totals to a peer early, in case the node is killed before
	// its last request ends.
	if a.totals.flush() != nil || a.deps.Cluster.Leaving() && a.totals.lostOnStop() {
		a.transfer.scheduleTransfer()
	}
	return errors.Join(err, a.totals.failure())
}

// HandOver sends the replicated usage counts to peers that keep running. It also transfers this
// node's local totals to a peer if they would otherwise be lost when the node stops.
func (k *usageKind) HandOver(ctx context.Context) error {
	a := k.accounts
	a.collect()
	var passing sync.WaitGroup
	// A transfer in progress must wait for its confirmation, so it uses its own deadlines and
	// ignores ctx.
	passing.Go(func() {
		a.transfer.stopTaking()
		_ = a.totals.flush()
		if a.totals.lostOnStop() {
			a.transfer.transferMonths(context.WithoutCancel(ctx), a.totals.volatile(), false)
		}
	})
	err := k.Replicator.HandOver(ctx)
	passing.Wait()
	return err
}

// collect records the usage of all requests so far, without waiting for the next tick.
func (a *Accounts) collect() {
	if a.InUse() {
		a.deps.Calls.Do(func(t loop.Turn) { t.Core.Accounts().Collect(t.Now) })
	}
}
