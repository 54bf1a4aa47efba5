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

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/usage"
)

const (
	// usageMethod takes a parts.Request and returns a parts.Response, both as JSON.
	usageMethod = "usage.exchange"
	// usageRequestTimeout is how long a question waits for its answer, or twice that if parts travel.
	usageRequestTimeout = 2 * time.Second

	// The most bytes of parts that a node keeps for a month.
	monthBytesInMemory = 32 << 20
	monthBytesOnDisk   = 256 << 20
)

// usageKind is the tenants' usage as a [durable.Kind]. It has two forms: the parts of all processes,
// which add up to the cluster's usage, and this node's own totals, for its files and metrics.
// internal/usage/older.go explains how they relate.
type usageKind struct {
	*parts.Replicator
	accounts *Accounts
	parts    *parts.Store
}

// UsageKind returns the tenants' usage for the driver.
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
	request, _ := json.Marshal(q) // strings, bytes and integers
	reply, err := k.accounts.deps.RPC.Call(ctx, to, usageMethod, request)
	if errors.Is(err, peer.ErrUnsupported) {
		return nil, parts.ErrUnsupported
	} else if err != nil {
		return nil, err
	}
	a := &parts.Response{}
	return a, json.Unmarshal(reply, a)
}

func (k *usageKind) handle(_ context.Context, _ string, request []byte) ([]byte, error) {
	var q parts.Request
	if json.Unmarshal(request, &q) != nil || !parts.IsMonth(q.Month) {
		k.accounts.deps.Drops.Count("usage-malformed")
		return nil, errors.New("the question about usage is malformed")
	}
	if q.Fresh {
		k.accounts.collect()
	}
	return json.Marshal(k.Respond(&q))
}

// count runs on the loop.
func (k *usageKind) count(c usage.Class, id epoch.TenantID, use usage.Account) {
	if use.Empty() {
		return
	}
	now, totals := time.Now(), k.accounts.totals.store
	totals.Advance(now)
	totals.Add(c, id, use)
	k.parts.Update(now, func(own parts.Content) { own.(*usage.Totals).Add(c, id, use) })
}

// addImport enters what an older release has done to the totals.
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

// Load leaves an error of the totals' files to the next save, which raises an alarm.
func (k *usageKind) Load() (durable.Loaded, error) {
	found, err := k.Replicator.Load()
	if err != nil {
		return found, config.DataDirError(err)
	}
	if a := k.accounts; a.deps.hasDisk() {
		if err := a.totals.store.ImportFiles(); err != nil {
			a.deps.Log.Warn("cluster.data_dir: `subak usage` may lack the totals of an older release until the next start", "err", err)
		}
	}
	_ = k.accounts.totals.flush()
	return found, nil
}

func (k *usageKind) Save(final bool) error {
	a := k.accounts
	if final {
		if c := a.deps.Core(); c != nil && a.InUse() { // the loop has ended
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
	// A node that is draining passes its totals on early, in case it is killed before its last request ends.
	if a.totals.flush() != nil || a.deps.Cluster.Leaving() && a.totals.lostOnStop() {
		a.transfer.scheduleTransfer()
	}
	return errors.Join(err, a.totals.failure())
}

// HandOver gives the parts to peers that stay, and also the totals if they would end with the node.
func (k *usageKind) HandOver(ctx context.Context) error {
	a := k.accounts
	a.collect()
	imports := a.totals.imports.Load()
	var passing sync.WaitGroup
	// Totals that are under way must get their answer, so they keep their own deadlines.
	passing.Go(func() {
		a.transfer.stopTaking()
		if _ = a.totals.flush(); a.totals.lostOnStop() {
			a.transfer.transferMonths(context.WithoutCancel(ctx), a.totals.volatile(), false)
		}
	})
	err := k.Replicator.HandOver(ctx)
	if passing.Wait(); a.totals.imports.Load() != imports {
		err = k.Replicator.HandOver(ctx)
	}
	if a.totals.givenToOlder.Load() && len(a.totals.store.Months(a.totals.volatile())) == 0 {
		return nil // in a rollback, the totals are all that the nodes which stay can use
	}
	return err
}

// collect records the requests so far, without waiting for a tick.
func (a *Accounts) collect() {
	if a.InUse() {
		a.deps.Calls.Do(func(t loop.Turn) { t.Core.Accounts().Collect(t.Now) })
	}
}
