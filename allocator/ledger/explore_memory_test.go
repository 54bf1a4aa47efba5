package ledger

import "github.com/subak-io/subak/allocator/ledger/internal/peers"

// moveCache remembers what processes did, so that the same process, asked the same
// at the same time, answers at once and with the same actor: most states differ
// from others only in what somebody else did meanwhile. It holds what was asked in
// this layer and the last.
type moveCache struct{ now, last map[cacheKey]cachedResult }

// cacheKey is all that a process's turn depends on.
type cacheKey struct {
	p   *actor
	t   int64
	m   move // without the mail position
	row *Row
}

// cachedResult is all that it changes.
type cachedResult struct {
	p        *actor
	disk     *Stored // nil: as before
	sent     *Row    // nil: nothing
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

// nextLayer begins a layer.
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

// send puts r on its way to everybody. Where no room is left the oldest row that
// waits is lost, or with newer the newest of them.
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

// dropDeadMail removes rows that cannot have any effect any more: not newer than
// what their receiver merged, which will not lose its memory. It leaves room for
// rows that can, so it takes no behaviour away.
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
