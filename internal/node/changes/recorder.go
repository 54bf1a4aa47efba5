package changes

import (
	"slices"

	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
)

// recorder adds to the cluster's notes what only this node knows: that its source declares some of the limits, and
// which of its values are older than an override. It changes no limit. Call its methods on the main loop.
type recorder struct {
	source epoch.Source

	seen    *epoch.Document    // the configuration at the last call of observe
	waiting []epoch.LimitValue // what the notes still lack
}

// observe compares the node's loaded file with each override that is new to the node. Whatever the file has at that
// moment cannot be a reaction to the override. A node that starts without state cannot tell, and relies on its peers.
func (r *recorder) observe(present, file *epoch.Document) {
	if present == r.seen {
		return
	}
	if r.seen == nil && len(present.Notes.Sources) == 0 && !r.source.IsProgram() {
		r.seen = &epoch.Document{} // an epoch without sources does not say what was waiting for its overrides
	}
	if r.seen != nil {
		known := r.seen.Overrides()
		for _, inForce := range present.Overrides() {
			if written, ok := file.ValueOf(inForce); ok && !slices.ContainsFunc(known, inForce.Equivalent) {
				r.waiting = append(r.waiting, written)
			}
		}
	}
	r.seen = present
	r.waiting = slices.DeleteFunc(r.waiting, func(v epoch.LimitValue) bool { return !present.IsUnknownToOverride(v) })
}

// recorded returns present with this node's knowledge. own has the limits that the source is known to have declared.
func (r *recorder) recorded(present, own *epoch.Document) *epoch.Document {
	doc := present.WithSource(r.source, own)
	if len(r.waiting) > 0 {
		doc = doc.Clone()
		doc.NoteWaiting(r.waiting...)
	}
	return doc
}

// isDue reports whether the notes lack something that other nodes need.
func (r *recorder) isDue(t loop.Turn) bool {
	sources := t.Core.Wanted().Notes.Sources
	if _, known := sources[r.source]; known || len(sources) == 0 && !r.source.IsProgram() {
		return len(r.waiting) > 0
	}
	// A new cluster must keep its first epoch until all of its nodes have bootstrapped.
	return !t.Core.Record(t.Core.Epoch().ID).IsRoot() || allPresent(t)
}
