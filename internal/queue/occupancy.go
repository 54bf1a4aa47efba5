package queue

import "container/list"

// MaxWaiters is the maximum number of waiting calls at a node. It matches the default listen
// backlog of Linux.
const MaxWaiters = 4096

// occupancy lists the queued calls by class and tenant. One tenant may fill the queue while no
// other tenant needs it. When the queue is full, the newest call of the tenant with the most calls
// is evicted, starting with the lowest class.
type occupancy map[holder]*list.List // of *waiter, the newest last

type holder struct {
	class  int
	tenant uint64
}

func (w *waiter) holder() holder { return holder{w.Class, w.Tenant} }

func (s occupancy) add(w *waiter) {
	if s[w.holder()] == nil {
		s[w.holder()] = list.New()
	}
	w.held = s[w.holder()].PushBack(w)
}

func (s occupancy) remove(w *waiter) {
	calls := s[w.holder()]
	calls.Remove(w.held)
	if calls.Len() == 0 {
		delete(s, w.holder())
	}
}

// victim returns the call to evict in favour of the new call w, or nil. Either the victim is in a
// lower-priority class than w, or it is in the same class and its tenant has more queued calls than
// w's tenant would have.
func (s occupancy) victim(w *waiter) (other *waiter) {
	class, maximum := w.Class, 1
	if own := s[w.holder()]; own != nil {
		maximum += own.Len()
	}
	for who, calls := range s {
		if who.class > class || who.class == class && calls.Len() > maximum {
			other = calls.Back().Value.(*waiter)
			class = who.class
			maximum = calls.Len()
		}
	}
	return other
}
