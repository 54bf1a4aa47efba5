package replication

import "slices"

// ranking has the two highest-ranked peers of a set for every slot, by rendezvous hashing.
//
// It is updated from the difference between two sets. A peer that joins the set is compared with the two best of
// each slot, and one that leaves affects only the slots in which it was among them. So a change costs one pass over
// the slots, whatever the size of the set. That matters when many nodes start together, and each sees as many changes.
type ranking struct {
	peers []*peer
	top   [][2]*peer // by slot
}

func (r *ranking) clone() ranking { return ranking{r.peers, slices.Clone(r.top)} }

// update makes r the ranking of peers, and keeps that slice.
func (r *ranking) update(peers []*peer) {
	added, removed := without(peers, r.peers), without(r.peers, peers)
	r.peers = peers
	if len(added)+len(removed) == 0 {
		return
	}
	candidates := slices.Clone(added)
	for slot := range r.top {
		top := &r.top[slot]
		if slices.Contains(removed, top[0]) || slices.Contains(removed, top[1]) {
			top[0], top[1] = topTwo(slot, peers)
			continue
		}
		candidates = candidates[:len(added)]
		for _, p := range top {
			if p != nil {
				candidates = append(candidates, p)
			}
		}
		top[0], top[1] = topTwo(slot, candidates)
	}
}

// without returns the peers of all that are not in some.
func without(all, some []*peer) []*peer {
	return slices.DeleteFunc(slices.Clone(all), func(p *peer) bool { return slices.Contains(some, p) })
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// rankOf returns a peer's rendezvous hash for a slot. The highest owns the slot.
func rankOf(slot int, p *peer) uint64 { return mix(p.hash + uint64(slot)*0x9e3779b97f4a7c15) }

// topTwo returns the two peers with the highest rendezvous hash for a slot. The second becomes the
// first if the first fails, so the replica is always the next owner.
func topTwo(slot int, peers []*peer) (first, second *peer) {
	var best, next uint64
	for _, p := range peers {
		switch score := rankOf(slot, p); {
		case first == nil || score > best:
			second = first
			first = p
			next = best
			best = score
		case second == nil || score > next:
			second, next = p, score
		}
	}
	return first, second
}
