package gossip

import (
	"container/list"
	"sync"
	"time"
)

const (
	// maxSeen bounds the duplicate table. Evicting a key only causes a repeated delivery.
	maxSeen = 4096
	// seenFor is how long the duplicate table suppresses packets that are not newer than the last
	// one delivered with the same key. It spans many gossip ticks.
	seenFor = 5 * time.Second
)

type dedupeResult uint8

const (
	verdictFresh dedupeResult = iota // newer than all packets seen with this key
	// verdictRevived means that the packet is not newer than the last one with its key, but the
	// record of that one has expired. The packet is delivered, but is relayed only if it came
	// directly from its publisher.
	verdictRevived
	verdictDuplicate // already seen, or older than a packet seen
	verdictRefused   // the inbox was full, so the packet was not recorded
)

// seenTable detects duplicate packets. For each key (usually the publisher), it records the highest
// (incarnation, sequence number) pair seen.
type seenTable struct {
	mu   sync.Mutex
	max  int
	keys map[string]*list.Element // of *seenEntry
	age  list.List                // least recently advanced first
}

type seenEntry struct {
	key   string
	order [2]uint64
	at    time.Time
}

func newSeenTable(max int) *seenTable {
	return &seenTable{max: max, keys: make(map[string]*list.Element)}
}

// admit calls deliver, which must not block, unless the packet is a duplicate. It
// records only delivered packets, so that one lost to a full inbox can arrive again by
// another path.
func (t *seenTable) admit(key string, order [2]uint64, now time.Time, deliver func() bool) dedupeResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := verdictFresh
	if el, ok := t.keys[key]; ok {
		e := el.Value.(*seenEntry)
		if !greater(order, e.order) {
			if now.Sub(e.at) < seenFor {
				return verdictDuplicate
			}
			v = verdictRevived
		}
	}
	if !deliver() {
		return verdictRefused
	}
	t.recordLocked(key, order, now)
	return v
}

// record adds a packet that this node published, so that relayed copies of it count as duplicates.
func (t *seenTable) record(key string, order [2]uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordLocked(key, order, now)
}

func (t *seenTable) recordLocked(key string, order [2]uint64, now time.Time) {
	if el, ok := t.keys[key]; ok {
		e := el.Value.(*seenEntry)
		e.order, e.at = order, now
		t.age.MoveToBack(el)
		return
	}
	if len(t.keys) >= t.max {
		oldest := t.age.Front()
		delete(t.keys, oldest.Value.(*seenEntry).key)
		t.age.Remove(oldest)
	}
	t.keys[key] = t.age.PushBack(&seenEntry{key: key, order: order, at: now})
}

func (t *seenTable) len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.keys)
}

// greater compares two (incarnation, sequence) pairs.
func greater(a, b [2]uint64) bool {
	return a[0] > b[0] || a[0] == b[0] && a[1] > b[1]
}
