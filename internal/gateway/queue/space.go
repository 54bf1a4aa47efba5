package queue

import "container/list"

// MaxWaiters is how many calls may wait at a node, as many as Linux queues at a listener.
const MaxWaiters = 4096

// occupancy is who has the places of the room. One tenant may have them all while nobody else asks.
// When they run out, the newest call of the largest holder makes way, the lowest class first.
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
	if calls.Remove(w.held); calls.Len() == 0 {
		delete(s, w.holder())
	}
}

// victim returns the call that must make way for a new one, or nil. It is of a lower class, or its
// tenant has more places than the newcomer's would.
func (s occupancy) victim(w *waiter) (other *waiter) {
	class, maximum := w.Class, 1
	if own := s[w.holder()]; own != nil {
		maximum += own.Len()
	}
	for who, calls := range s {
		if who.class > class || who.class == class && calls.Len() > maximum {
			other, class, maximum = calls.Back().Value.(*waiter), who.class, calls.Len()
		}
	}
	return other
}
