package change

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// recordsMax is the number of epochs that are cached: enough to decode the rows of slow peers, and
// to describe a change that lost against another.
const recordsMax = 64

// Lineage is a node's cache of the cluster's config epochs.
type Lineage struct {
	cur     *epoch.Record // the adopted epoch
	top     *epoch.Record // the greatest known epoch: cur, one on trial at another node, or one that could not be saved yet
	known   map[ledger.EpochID]*epoch.Record
	order   []ledger.EpochID // the keys of known, oldest first
	refused refusal
}

// refusal is the last epoch that this node could not use.
type refusal struct {
	id    ledger.EpochID
	until int64 // the epoch is not requested again before this time, on the lease clock
}

// NewLineage returns a lineage that has adopted r.
func NewLineage(r *epoch.Record) *Lineage {
	return &Lineage{
		cur: r, top: r,
		known: map[ledger.EpochID]*epoch.Record{r.Epoch.ID: r}, order: []ledger.EpochID{r.Epoch.ID},
	}
}

// Remember caches an epoch that is older than the adopted one.
func (l *Lineage) Remember(r *epoch.Record) { l.add(r, r.Epoch.ID) }

// Epoch returns the epoch of an id, nil if it is not known.
func (l *Lineage) Epoch(id ledger.EpochID) *ledger.Epoch {
	if r := l.known[id]; r != nil {
		return r.Epoch
	}
	return nil
}

// Refuses reports whether this node recently rejected the epoch.
func (l *Lineage) Refuses(now int64, id ledger.EpochID) bool {
	return l.refused.id == id && now < l.refused.until
}

// add stores r. If the cache is full, it evicts the oldest epochs, except for r, the adopted epoch,
// the greatest epoch and the epoch with the id keep.
func (l *Lineage) add(r *epoch.Record, keep ledger.EpochID) {
	id := r.Epoch.ID
	l.known[id] = r
	l.order = append(l.order, id)
	if l.top.Epoch.ID.Less(id) {
		l.top = r
	}
	for i := 0; len(l.order) > recordsMax && i < len(l.order); {
		if old := l.order[i]; old == l.cur.Epoch.ID || old == l.top.Epoch.ID || old == keep || old == id {
			i++
			continue
		}
		delete(l.known, l.order[i])
		l.order = append(l.order[:i], l.order[i+1:]...)
	}
}

// follows reports whether id is r or an ancestor of r, as far as the cached epochs show.
func (l *Lineage) follows(r *epoch.Record, id ledger.EpochID) bool {
	for r != nil && id.Version <= r.Epoch.ID.Version {
		if r.Epoch.ID == id || r.Epoch.Parent == id {
			return true
		}
		r = l.known[r.Epoch.Parent]
	}
	return false
}
