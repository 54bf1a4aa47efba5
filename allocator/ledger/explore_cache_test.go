package ledger

import "github.com/subak-io/subak/allocator/ledger/internal/peers"

// moveCache memoizes the transitions (moves) of the model checker: the same move of the same
// process at the same time returns the same resulting process without recomputation. Hits are
// frequent, because most states differ only in the other processes. The cache holds the entries of
// the current and the previous layer of the breadth-first search.
type moveCache struct{ now, last map[cacheKey]cachedResult }

// cacheKey holds all inputs of one process's move.
type cacheKey struct {
	p   *actor
	t   int64
	m   move // with the position in the message queue cleared
	row *Row
}

// cachedResult holds all effects of one process's move.
type cachedResult struct {
	p        *actor
	disk     *Stored // nil if unchanged
	sent     *Row    // nil if no row was sent
	possible bool
}

func (k *moveCache) lookup(q cacheKey) (cachedResult, bool) {
	if k == nil {
		return cachedResult{}, false
	}
	r, ok := k.now[q]
	if !ok {
		if r, ok = k.last[q]; ok {
			k.now[q] = r
		}
	}
	return r, ok
}

func (k *moveCache) store(q cacheKey, r cachedResult) {
	if k != nil {
		k.now[q] = r
	}
}

// nextLayer starts a new search layer, and drops the entries of the layer before last.
func (k *moveCache) nextLayer() { k.now, k.last = map[cacheKey]cachedResult{}, k.now }

func (r *cachedResult) apply(w *smallWorld, n *worldState, who NodeID, m move) {
	if !r.possible {
		return
	}
	n.actors[who] = r.p
	if r.disk != nil {
		n.disk[who] = r.disk
	}
	if r.sent != nil {
		w.send(n, r.sent, m.kind == replace)
	}
}

// send queues row r for delivery to every other node. If a queue is full, it drops the queue's
// oldest row, or its newest row if newer is set.
func (w *smallWorld) send(n *worldState, r *Row, newer bool) {
	for j := range w.nodes {
		if NodeID(j) == r.Node {
			continue
		}
		box := &n.mail[r.Node][j]
		k := 0
		for k < w.mail && box[k] != nil {
			k++
		}
		if k == w.mail {
			k--
			if !newer {
				copy(box[:w.mail], box[1:w.mail])
			}
		}
		box[k] = r
	}
}

// dropDeadMail removes in-flight rows that can have no effect, because the receiver has merged a
// row at least as new and cannot crash any more. Removing them frees queue space for other rows,
// and hides no behaviour from the search.
func (w *smallWorld) dropDeadMail(n *worldState) {
	if n.crashes > 0 || w.replays {
		return
	}
	for j := range w.nodes {
		p := n.actors[j]
		if p == nil {
			continue
		}
		for i := range w.nodes {
			box := &n.mail[i][j]
			k := 0
			for _, r := range box {
				if r != nil && !w.dead(p.l, r) {
					box[k] = r
					k++
				}
			}
			clear(box[k:])
		}
	}
}

func (w *smallWorld) dead(l *Ledger, r *Row) bool {
	k := int(r.Node)
	return (r.Inc < l.peers.Floor(k) || l.peers.Stale(k, peers.Heard{Inc: r.Inc, Seq: r.Seq})) && !l.Epoch().ID.Less(r.Epoch)
}
