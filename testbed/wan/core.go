//go:build linux

package wan

import (
	"fmt"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// late is the delay beyond which a delivery counts as late.
const late = int64(time.Millisecond)

// table holds the link rules in force. It is immutable, and replaced as a unit.
type table struct {
	rules []Rule   // [src*hosts+dst]
	cuts  []uint32 // incremented whenever the link is blocked, to drop packets in flight
}

// core is the packet switch's logic, without I/O: it queues packets, and returns each when its
// delivery time has come. Only replace and snapshot may be called from another goroutine.
type core struct {
	hosts    int
	capacity int // maximum number of packets in flight
	links    []link
	nat      *nat // nil if no host is behind NAT
	queue    queue
	free     [][]byte // buffers of length mtu
	counts   counts

	edit  sync.Mutex // serializes calls of replace
	table atomic.Pointer[table]
}

// counts holds the atomic counters behind Stats.
type counts struct {
	received, delivered, lost, blocked, overflow, unroutable  atomic.Int64
	malformed, refused, late, lateMax, inFlight, untranslated atomic.Int64
}

func newCore(hosts, capacity int, seed uint64) *core {
	c := &core{hosts: hosts, capacity: capacity}
	for src := range hosts {
		for dst := range hosts {
			c.links = append(c.links, newLink(seed, src, dst))
		}
	}
	c.table.Store(&table{rules: make([]Rule, hosts*hosts), cuts: make([]uint32, hosts*hosts)})
	return c
}

// replace atomically installs a new set of rules, indexed as [src*hosts+dst].
func (c *core) replace(rules []Rule) error {
	c.edit.Lock()
	defer c.edit.Unlock()
	old := c.table.Load()
	if len(rules) != len(old.rules) {
		return fmt.Errorf("wan: %d rules for %d hosts", len(rules), c.hosts)
	}
	next := &table{rules: slices.Clone(rules), cuts: slices.Clone(old.cuts)}
	for at, r := range rules {
		if r.Block {
			next.cuts[at]++
		}
	}
	c.table.Store(next)
	return nil
}

// receive accepts a packet that host sent at time now. It may modify the packet, and copies it if
// it is queued.
func (c *core) receive(host int, packet []byte, now int64) {
	c.counts.received.Add(1)
	src, dst, ok := ends(packet)
	if !ok || len(packet) > mtu {
		c.counts.malformed.Add(1)
		return
	}
	pass := true
	if c.nat != nil && src == host {
		dst, pass = c.nat.translate(host, packet)
	}
	switch {
	case !pass:
		c.counts.untranslated.Add(1)
	case dst < 0 || dst >= c.hosts:
		c.counts.unroutable.Add(1)
	case src != host:
		c.counts.malformed.Add(1)
	default:
		c.enter(src*c.hosts+dst, packet, now)
	}
}

// enter applies a link's rule to a packet, and queues the packet unless it is dropped.
func (c *core) enter(at int, packet []byte, now int64) {
	t := c.table.Load()
	if len(c.queue) >= c.capacity {
		c.links[at].number++ // count the dropped packet, so that an overflow does not change later packets' random draws
		c.counts.overflow.Add(1)
		return
	}
	p := c.links[at].plan(&t.rules[at], now)
	switch p.fate {
	case lost:
		c.counts.lost.Add(1)
	case blocked:
		c.counts.blocked.Add(1)
	case passed:
		c.queue.push(flight{due: p.due, link: at, cuts: t.cuts[at], data: c.keep(packet)})
		c.counts.inFlight.Store(int64(len(c.queue)))
	}
}

// next removes a packet that is due at now; the caller must release it. If none is due,
// wait is the time in ns until the next one, or negative if the queue is empty.
func (c *core) next(now int64) (dst int, packet []byte, wait int64, ok bool) {
	for len(c.queue) > 0 {
		if wait := c.queue[0].due - now; wait > 0 {
			return 0, nil, wait, false
		}
		f := c.queue.pop()
		c.counts.inFlight.Store(int64(len(c.queue)))
		if f.cuts != c.table.Load().cuts[f.link] {
			c.counts.blocked.Add(1)
			c.release(f.data)
			continue
		}
		if over := now - f.due; over > late {
			c.counts.late.Add(1)
			c.counts.lateMax.Store(max(over, c.counts.lateMax.Load()))
		}
		return f.link % c.hosts, f.data, 0, true
	}
	return 0, nil, -1, false
}

// keep copies a packet into a buffer from the free list.
func (c *core) keep(packet []byte) []byte {
	var b []byte
	if n := len(c.free); n > 0 {
		b = c.free[n-1]
		c.free = c.free[:n-1]
	} else {
		b = make([]byte, mtu)
	}
	return b[:copy(b[:mtu], packet)]
}

func (c *core) release(b []byte) { c.free = append(c.free, b[:mtu]) }

func (c *core) snapshot() Stats {
	n := &c.counts
	return Stats{
		Received: n.received.Load(), Delivered: n.delivered.Load(),
		Lost: n.lost.Load(), Blocked: n.blocked.Load(),
		Overflow: n.overflow.Load(), Unroutable: n.unroutable.Load(),
		Malformed: n.malformed.Load(), Untranslated: n.untranslated.Load(), Refused: n.refused.Load(),
		Late: n.late.Load(), LateMax: time.Duration(n.lateMax.Load()), InFlight: n.inFlight.Load(),
	}
}

// flight is a packet in flight. Packets that are due at the same time leave in the order in which
// they entered.
type flight struct {
	due  int64
	link int    // index of its link in the table
	cuts uint32 // the link's cuts counter when the packet entered
	data []byte
}

// queue holds the packets in flight, sorted by due time. A new packet is rarely due before many
// others, so a sorted slice is fast enough.
type queue []flight

func (q *queue) push(f flight) {
	*q = slices.Insert(*q, sort.Search(len(*q), func(i int) bool { return f.due < (*q)[i].due }), f)
}

// pop takes the first packet out of a queue that is not empty.
func (q *queue) pop() flight {
	first := (*q)[0]
	*q = (*q)[1:]
	return first
}
