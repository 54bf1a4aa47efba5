package durable

import (
	"context"
	"encoding/json"
	"errors"
	"time"
)

// Countable is implemented by facts that can tell an operator how much a snapshot holds.
type Countable interface {
	// Items returns the number of facts in a chunk that Export has yielded.
	Items(chunk []byte) int
}

// Digester is implemented by facts whose chunks differ from one export to the next although nothing has changed.
type Digester interface {
	// Digest returns the sum of a hash of each fact in a chunk that Export has yielded.
	Digest(chunk []byte) uint64
}

// Sharded is implemented by a kind whose facts move between nodes when the membership changes. A
// snapshot uses it to notice a move while it reads from the nodes, or writes to them.
type Sharded interface {
	Placement() Placement
}

// Placement is one node's view of which nodes hold which facts.
type Placement struct {
	// Holders is equal at nodes that have the same view.
	Holders uint64
	// Version changes with each change of the view, even one that leads back to an earlier view.
	Version int64
	// Moving says that this node has facts, or may have, that their holders have not received yet.
	Moving bool
}

// Since returns when the cluster's durable state began. Nodes pass the earliest such time on and
// keep it in their manifests, so it only becomes later if all of them lose their state at once.
func (d *Driver) Since() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.UnixMilli(d.tracker.since)
}

// Until says, by kind, when the last fact of any node stops mattering, as of the last reports.
func (d *Driver) Until() map[string]time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	until := map[string]time.Time{}
	for _, k := range d.tracker.kinds {
		until[k.Name] = k.until
	}
	return until
}

// SaveNow saves all kinds and the manifest without waiting for their turn.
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

// save keeps the saves of a kind from overlapping, and from following the final one.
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
	return d.kinds[kind].Save(final)
}

// Items implements [Countable] for the log of gaps.
func (d *Driver) Items(chunk []byte) int {
	var gaps []json.RawMessage
	_ = json.Unmarshal(chunk, &gaps) // Export has written it
	return len(gaps)
}
