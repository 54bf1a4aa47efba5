package nodes

import (
	"sync"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// recorder builds the history. It is safe for concurrent use.
type recorder struct {
	mu       sync.Mutex
	history  history.History
	starting history.Set // started, and not yet seen ready
	retired  history.Set // scaled in
}

func (r *recorder) add(change func(*history.History)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.history)
}

func (r *recorder) event(kind history.EventKind, nodes history.Set, note string) {
	r.add(func(h *history.History) {
		h.Events = append(h.Events, history.Event{At: time.Now(), Kind: kind, Nodes: nodes, Note: note})
		switch kind {
		case history.Started:
			r.starting |= nodes
		case history.Ready:
			r.starting &^= nodes
		case history.ScaledIn:
			r.retired, r.starting = r.retired|nodes, r.starting&^nodes
		case history.ScaledOut:
			r.retired &^= nodes
		default:
		}
	})
}

func (r *recorder) unready() history.Set {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.starting
}

func (r *recorder) scaledIn() history.Set {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.retired
}

func (r *recorder) result() *history.History {
	r.mu.Lock()
	defer r.mu.Unlock()
	return new(r.history)
}
