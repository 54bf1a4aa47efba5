package accounts

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
)

// syncTimeout is how long a restore waits for the node to receive its cluster's allowance counts.
const syncTimeout = 10 * time.Second

// allowanceKind implements [durable.Kind] for the spent amounts of allowances. Unlike other kinds,
// it is saved by the main loop, because an amount must be recorded on disk before it is spent. The
// durable driver triggers only the final save. The main loop also decides when a new node has
// received its peers' counts, since the node's capacity depends on that.
type allowanceKind struct{ *Accounts }

// AllowanceKind returns the allowance counts as a kind of durable state.
func (a *Accounts) AllowanceKind() durable.Kind { return allowanceKind{a} }

func (allowanceKind) Describe() durable.Description {
	return durable.Description{Name: durable.Allowances, Noun: "the counts of allowances"}
}

func (k allowanceKind) Load() (durable.Loaded, error) {
	if !k.deps.hasDisk() {
		return durable.Loaded{}, nil
	}
	return k.counts.load(k.deps.Log)
}

func (k allowanceKind) Save(final bool) error {
	if !final {
		return nil
	}
	if c := k.deps.Core(); c != nil && k.InUse() { // safe, because the main loop has ended
		c.Accounts().Close(k.deps.Now())
		k.Observe(loop.Turn{Now: k.deps.Now(), Core: c})
	}
	return k.counts.close()
}

// Observe records the end of the last allowance period (day or month) that has a nonzero count.
// Call it about once a second.
func (a *Accounts) Observe(t loop.Turn) {
	if t.Provisional {
		return
	}
	var until int64
	var granted bool
	for _, s := range t.Core.Accounts().Allowances(t.Now) {
		granted = granted || s.Here > 0
		if s.Used > 0 {
			until = max(until, s.Ends.Unix())
		}
	}
	a.counts.until.Store(until)
	a.counts.granted.Store(granted)
}

func (k allowanceKind) Progress() durable.Progress {
	p := durable.Progress{Stored: k.counts.onDisk.Load(), Expected: k.counts.granted.Load()}
	if until := k.counts.until.Load(); until != 0 {
		p.Until = time.Unix(until, 0).UTC()
	}
	return p
}

func (allowanceKind) StopWaiting() {}

// HandOver sends nothing, because the core of a leaving node sends its final allowance counts by
// itself. HandOver only waits for the peers to confirm them.
func (k allowanceKind) HandOver(ctx context.Context) error {
	for k.hasAllowances.Load() {
		live := len(k.deps.Cluster.Peers())
		if k.deps.Calls.Is(func(t loop.Turn) bool {
			k.Observe(t)
			return t.Core.Accounts().HandedOver() || live > 0 && t.Core.Accounts().CopiedTo(live)
		}) {
			break
		}
		if live == 0 {
			return durable.ErrNobodyStays
		}
		if err := pause(ctx, loop.HandoverPoll); err != nil {
			return fmt.Errorf("most members have not confirmed this node's usage: %w", err)
		}
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Export exports all counts regardless of the scope. They are small.
func (k allowanceKind) Export(context.Context, durable.Scope) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		chunks, err := loop.Query(k.deps.Calls, func(t loop.Turn) ([][]byte, error) {
			if t.Provisional {
				return nil, nil // a node that has not joined a cluster has admitted nothing
			}
			return t.Core.Accounts().Facts(t.Now, time.Now()), nil
		})
		if err != nil {
			yield(nil, err)
		}
		for _, chunk := range chunks {
			if !yield(chunk, nil) {
				return
			}
		}
	}
}

func (k allowanceKind) Merge(ctx context.Context, chunk []byte) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for {
		unused, err := loop.Query(k.deps.Calls, func(t loop.Turn) ([]allowance.Status, error) {
			if t.Provisional {
				return nil, allowance.ErrUnsynced
			}
			defer k.Observe(t)
			unused, err := t.Core.Accounts().MergeFacts(time.Now(), chunk)
			return unused, errors.Join(err, k.counts.saveErr)
		})
		for _, s := range unused {
			k.deps.Gaps.Report(durable.Gap{
				ID: unusedGap(s.Budget, s.Per), Kind: durable.Allowances, Expires: s.Ends,
				Cause: fmt.Sprintf("a snapshot has counts of the allowance per %s of %q, which is not configured here; "+
					"they count once you add it, unless the nodes have been replaced by then", s.Per, s.Budget),
			})
		}
		if !errors.Is(err, allowance.ErrUnsynced) || pause(ctx, loop.PollEvery) != nil {
			return err
		}
	}
}

// unusedGap returns the ID of the gap (loss record) that is reported when a snapshot has counts for
// an allowance that is not configured.
func unusedGap(budget string, per calendar.Period) string {
	return fmt.Sprintf("%s-%08x", durable.Allowances, uint32(xxhash.Sum64String(string(per)+" "+budget)))
}

// adoptUnused closes the gaps (loss records) that were reported because a snapshot had counts for
// an unconfigured allowance, if that allowance has since been configured.
func (a *Accounts) adoptUnused(t loop.Turn) {
	if t.Provisional || len(a.deps.Gaps.List(durable.Allowances)) == 0 {
		return
	}
	for _, b := range t.Core.Budgets() {
		for _, x := range b.Doc.Allowances {
			a.deps.Gaps.Recover(unusedGap(b.Name, x.Per))
		}
	}
}
