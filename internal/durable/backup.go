package durable

import (
	"context"
	"encoding/json"
	"errors"
	"time"
)

// Countable is an optional interface for a [Kind]. It lets a snapshot show an operator how many
// items it holds.
type Countable interface {
	// Items returns the number of items in a chunk from Export.
	Items(chunk []byte) int
}

// Digester is an optional interface for a [Kind] whose exported bytes vary even when its state is
// unchanged. It lets a caller detect real changes.
type Digester interface {
	// Digest returns the sum of the hashes of the items in a chunk from Export.
	Digest(chunk []byte) uint64
}

// Pruner is an optional interface for a [Kind] whose old exports are stored together with newer
// ones. It keeps such a collection from growing with every export.
type Pruner interface {
	// Prune returns each old chunk without the items that would change nothing after a merge of the
	// newer chunks, or nil if no item is left. It returns an unreadable chunk unchanged.
	Prune(old, newer [][]byte) [][]byte
}

// Sharded is an optional interface for a [Kind] whose data moves between nodes when the membership
// changes. A snapshot uses it to detect such moves during a save or restore.
type Sharded interface {
	Placement() Placement
}

// Placement is one node's view of which nodes hold which data.
type Placement struct {
	// Holders is a hash of the assignment of data to nodes. Nodes that agree on the assignment have
	// the same value.
	Holders uint64
	// Version changes whenever the assignment changes, even back to an earlier one.
	Version int64
	// Moving is true if this node may have data that has not yet reached the nodes that it is
	// assigned to.
	Moving bool
}

// Since returns when the cluster's durable state was first created. Nodes exchange this time, and
// keep the earliest in their manifests, so it only advances if all nodes lose their state at once.
func (d *Driver) Since() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.UnixMilli(d.tracker.since)
}

// Until returns, for each kind of state, when its last data expires at any node, according to the
// latest peer reports.
func (d *Driver) Until() map[string]time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	until := map[string]time.Time{}
	for _, k := range d.tracker.kinds {
		until[k.Name] = k.until
	}
	return until
}

// SaveNow saves all kinds and the manifest immediately.
func (d *Driver) SaveNow(ctx context.Context) error {
	if d.cfg.Dir == "" {
		return nil
	}
	var errs []error
	for i := range d.kinds {
		errs = append(errs, d.save(ctx, i, false))
	}
	d.step()
	return errors.Join(append(errs, d.saveManifest(true))...)
}

var errClosed = errors.New("the node has stopped")

// save saves one kind of state to disk. It serializes the saves of that kind, and rejects any save
// after the one at shutdown (final).
func (d *Driver) save(ctx context.Context, kind int, final bool) error {
	select {
	case _, open := <-d.saveTurns[kind]:
		if !open {
			return errClosed
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	if final {
		defer close(d.saveTurns[kind])
	} else {
		defer signal(d.saveTurns[kind])
	}
	began := time.Now()
	err := d.kinds[kind].Save(final)
	if err == nil && !d.kinds[kind].Progress().SaveFails {
		d.update(func(t *tracker) { t.kinds[kind].savedAt = began })
	}
	return err
}

// Items implements [Countable] for the log of gaps.
func (d *Driver) Items(chunk []byte) int {
	var gaps []json.RawMessage
	_ = json.Unmarshal(chunk, &gaps) // cannot fail for a chunk from Export
	return len(gaps)
}
