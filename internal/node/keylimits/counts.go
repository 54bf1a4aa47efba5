package keylimits

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

var errNoCounter = errors.New("this node has no key limits, so it cannot take counts of keys; fix: apply the configuration with the key limits first")

// copyDelay is how long a count may exist only at the node that admitted the request. Counts are
// copied every 100 ms; the rest allows for a retransmission and for a busy machine.
const copyDelay = 2 * time.Second

// countsKind implements durable.Kind for the key counts. A chunk has the same format as the counts
// file.
type countsKind struct{ keys *Keys }

// CountsKind returns the key counts as a kind of persisted state, for the durable.Driver.
func (k *Keys) CountsKind() durable.Kind { return countsKind{k} }

func (countsKind) Describe() durable.Description {
	return durable.Description{Name: durable.KeyCounts, Noun: "the counts of keys", Copies: 2, SaveEvery: saveEvery, CopyDelay: copyDelay}
}

func (c countsKind) Load() (durable.Loaded, error) {
	found, damage := c.keys.disk.checkCounts()
	return durable.Loaded{Found: found, Damage: damage}, nil
}

// Save writes the persistent counts to disk, and the final save all others too. A failure of the final
// save is only logged, since the peers have the counts too.
func (c countsKind) Save(final bool) error {
	k := c.keys
	switch r := k.running.Load(); {
	case r == nil:
	case final:
		r.counter.With((*replication.Core).End)
		k.saveWith(r, (*replication.Core).ExportAll)
		k.saveStopMarker(r)
	default:
		k.save(r)
	}
	err := k.diskFailure()
	if err != nil && final {
		k.deps.Log.Error("cannot save the counts of keys; they last only if another node has them", "err", err)
		return nil
	}
	return err
}

func (c countsKind) Progress() durable.Progress {
	k := c.keys
	p, r := durable.Progress{Stored: k.disk.stored.Load(), SaveFails: k.disk.failed() != nil}, k.running.Load()
	if r == nil {
		return p
	}
	var caughtUp bool
	r.counter.With(func(core *replication.Core, now int64) {
		caughtUp = core.Ready()
		if core.Horizon() > now {
			p.Until = time.Now().Add(time.Duration(core.Horizon() - now))
		}
		p.Copied, p.HandedOver = core.Copied(), core.HandedOver()
		p.Flushed = p.HandedOver && core.Left()
	})
	hasOverrides := k.admin == nil || k.admin.Ready()
	k.mu.Lock()
	defer k.mu.Unlock()
	p.Billed = slices.ContainsFunc(k.countedLocked(), keylimit.HasMonthlyAmount)
	if !caughtUp || !k.secrets.current().settled() {
		p.Waiting = "starting: taking over its part of the keys' counts from the other nodes"
	} else if hasOverrides && slices.Contains(k.setting.Members, k.deps.Name) {
		k.served = true
	}
	p.Background = k.served
	return p
}

func (c countsKind) StopWaiting() {
	if r := c.keys.running.Load(); r != nil {
		r.counter.With((*replication.Core).StopWaiting)
	}
}

func (c countsKind) HandOver(ctx context.Context) error {
	r := c.keys.running.Load()
	if r == nil {
		return nil
	}
	err := r.counter.Leave(ctx)
	r.counter.With(func(core *replication.Core, _ int64) {
		if err == nil && !core.HasSuccessor() {
			err = durable.ErrNobodyStays
		}
	})
	return err
}

// Export streams the counts in chunks. It holds the counter's lock for only one slot at a time.
func (c countsKind) Export(ctx context.Context, scope durable.Scope) iter.Seq2[[]byte, error] {
	export := (*replication.Core).Export
	if scope.Owned {
		export = (*replication.Core).ExportOwned
	}
	return func(yield func([]byte, error) bool) {
		r := c.keys.running.Load()
		chunk := []byte(firstLine)
		var saved []replication.Saved
		for slot := 0; r != nil && slot < table.Slots; slot++ {
			if err := ctx.Err(); err != nil {
				yield(nil, err)
				return
			}
			r.counter.With(func(core *replication.Core, now int64) { saved = export(core, now, slot, saved[:0]) })
			if len(saved) > 0 {
				chunk = appendBlock(chunk, time.Now(), saved)
			}
			if len(chunk) >= durable.ChunkSize || slot == table.Slots-1 && len(chunk) > len(firstLine) {
				if !yield(appendEnd(chunk), nil) {
					return
				}
				chunk = []byte(firstLine)
			}
		}
	}
}

func (c countsKind) Merge(_ context.Context, chunk []byte) error {
	if err := readCounts(bytes.NewReader(chunk), time.Now, func([]replication.Saved) {}); err != nil {
		return fmt.Errorf("cannot read counts of keys: %w", err)
	}
	r, dropped := c.keys.running.Load(), 0
	if r == nil {
		return errNoCounter
	}
	withoutTotals := !hasTotals(bytes.NewReader(chunk), int64(len(chunk)))
	_ = readAllCounts(bytes.NewReader(chunk), time.Now, func(saved []replication.Saved) { // the chunk was validated above
		r.counter.With(func(core *replication.Core, now int64) {
			evicted := core.Stats().Evicted
			for _, s := range core.DropOutdated(now, saved) {
				s.WithoutTotals = withoutTotals
				if !core.Restore(now, s) {
					dropped++
				}
			}
			dropped += int(core.Stats().Evicted - evicted)
		})
	})
	if dropped > 0 {
		return fmt.Errorf("the table of keys is full, and at least %d counts found no room; fix: raise node.key_table, reload, and restore again", dropped)
	}
	return nil
}

// Items implements [durable.Countable].
func (countsKind) Items(chunk []byte) (n int) {
	_ = readCounts(bytes.NewReader(chunk), time.Now, func(saved []replication.Saved) { n += len(saved) }) // the chunk comes from Export, so it is valid
	return n
}

// Digest implements [durable.Digester]. It ignores the remaining lifetimes of the counts.
func (countsKind) Digest(chunk []byte) (sum uint64) {
	_ = readCounts(bytes.NewReader(chunk), time.Now, func(saved []replication.Saved) { // the chunk comes from Export, so it is valid
		for _, s := range saved {
			sum += ((s.ID ^ uint64(s.Tag)<<32) | 1) * (2*uint64(s.Used) + 1) // IDs are hashes already
		}
	})
	return sum
}

// Prune implements [durable.Pruner].
func (countsKind) Prune(old, newer [][]byte) [][]byte {
	const lifetimeSlack = time.Second // copies of a shard differ by the time that they spent in transit
	type shardID struct {
		id     uint64
		tag    uint32
		strict bool
	}
	now := time.Now()
	decode := func(chunk []byte) (all []replication.Saved, err error) {
		err = readCounts(bytes.NewReader(chunk), func() time.Time { return now }, func(saved []replication.Saved) { all = append(all, saved...) })
		return all, err
	}
	newest := map[shardID]replication.Saved{}
	for _, chunk := range newer {
		shards, _ := decode(chunk) // the chunk comes from Export, so it is valid
		for _, s := range shards {
			id := shardID{s.ID, s.Tag, s.Strict}
			if known := newest[id]; s.Used > known.Used || s.Used == known.Used && s.TTL > known.TTL {
				newest[id] = s
			}
		}
	}
	covered := func(s replication.Saved) bool {
		known, ok := newest[shardID{s.ID, s.Tag, s.Strict}]
		return ok && known.Used >= s.Used && known.TTL+lifetimeSlack >= s.TTL // a token bucket's usage is its lifetime
	}
	pruned := make([][]byte, len(old))
	for i, chunk := range old {
		if shards, err := decode(chunk); err != nil {
			pruned[i] = chunk
		} else if shards = slices.DeleteFunc(shards, covered); len(shards) > 0 {
			pruned[i] = append(appendBlock([]byte(firstLine), now, shards), chunk[len(chunk)-blockHead-clockBytes:]...)
		}
	}
	return pruned
}

// Placement implements [durable.Sharded].
func (c countsKind) Placement() (p durable.Placement) {
	if r := c.keys.running.Load(); r != nil {
		r.counter.With(func(core *replication.Core, _ int64) { p.Holders, p.Version, p.Moving = core.Placement() })
	}
	return p
}
