package accounts

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/usage"
)

// loggedEach is how many CSV rows are written in one log line. With a line per row, the system
// journal would drop lines.
const loggedEach = 50

// totals holds this node's totals of each tenant's usage. It is safe for concurrent use.
type totals struct {
	deps     Deps
	store    *usage.Store
	flushErr atomic.Pointer[error] // the result of the last flush
	// The numbers of client requests whose usage counts were received from peers (taken), sent to
	// peers (given), or written to the log (logged).
	taken, given, logged atomic.Int64
}

func (t *totals) failure() error {
	if err := t.flushErr.Load(); err != nil {
		return *err
	}
	return nil
}

// unsavedRequests returns the number of requests whose counts are only in memory because saving has
// failed.
func (t *totals) unsavedRequests() int64 {
	if t.failure() == nil {
		return 0
	}
	return t.store.Unsaved()
}

func newTotals(deps Deps, u *usageKind) *totals {
	cfg := deps.Config
	return &totals{deps: deps, store: usage.NewStore(usage.Config{
		Dir: cfg.Cluster.DataDir, Volume: deps.Volume, Node: cfg.Node.Name, MaxTenants: cfg.Usage.Tenants, Names: cfg.Usage.Names, Import: u.addImport, Process: rand.Uint64() | 1,
		Notify: func(x usage.Notice) {
			deps.Log.Warn("usage files", "what", x.Text)
			if x.Loss {
				u.reportLoss(x.Month, "at "+cfg.Node.Name+", "+x.Text)
			}
		},
	}, time.Now())}
}

// reportLoss records that some of a month's totals are missing, for as long as that month is kept.
func (k *usageKind) reportLoss(month, cause string) {
	start, end := k.parts.Window(month)
	g := durable.Gap{
		ID: fmt.Sprintf("%s-%08x", durable.Usage, uint32(xxhash.Sum64String(cause))), Kind: durable.Usage, Cause: cause,
		From: start, Expires: end.AddDate(1, 0, 0),
	}
	if end.Before(time.Now()) {
		g.To = end.Add(-time.Second)
	}
	k.accounts.deps.Gaps.Report(g)
}

func (t *totals) flush() error {
	err := t.store.Flush(time.Now())
	t.flushErr.Store(&err)
	return err
}

// close saves the totals for the last time, and logs any that would otherwise be lost with the
// process.
func (t *totals) close() error {
	err := t.flush()
	level, why := slog.LevelWarn, "no other node has taken this usage; add it to the bill"
	switch {
	case err != nil:
		level, why = slog.LevelError, "this usage could not be saved; add it to the bill"
	case t.deps.hasDisk():
		why = "no other node has taken this usage; add it to the bill, unless this node starts again with its files"
	}
	for _, month := range t.store.Months(t.volatile()) {
		t.log(level, why, t.store.Detach(month, t.volatile()))
	}
	if err != nil {
		return config.DataDirError(fmt.Errorf("cannot save the tenants' usage; the counts of %d requests went to other nodes, and those of %d to the log: %w",
			t.given.Load(), t.logged.Load(), err))
	}
	return nil
}

// lostOnStop reports whether stopping the node would lose some totals.
func (t *totals) lostOnStop() bool {
	return t.failure() != nil || !t.deps.hasDisk() || t.deps.Config.DataDirMayVanish()
}

// volatile returns the scope that selects those of the totals that would be lost when the node
// stops: all of them if its data directory may vanish, and otherwise the unsaved ones.
func (t *totals) volatile() usage.Scope {
	if t.deps.Config.DataDirMayVanish() {
		return usage.AllCounts
	}
	return usage.UnsavedCounts
}

// log writes the totals to the log as CSV rows, separated by spaces.
func (t *totals) log(level slog.Level, why string, b *usage.Totals, args ...any) {
	t.logged.Add(b.Requests())
	for lines := range slices.Chunk(strings.Fields(string(b.CSV(t.deps.Config.Node.Name)))[1:], loggedEach) {
		t.deps.Log.Log(context.Background(), level, why, append(slices.Clone(args), "csv", strings.Join(lines, " "))...)
	}
}
