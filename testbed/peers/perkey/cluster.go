package perkey

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

const (
	// lan is the one-way network latency within a data center.
	lan = 250 * time.Microsecond
	// readingTakes is the number of ns by which virtual time advances at each clock read, so that
	// no two decisions share a timestamp.
	readingTakes = 20
	// perHour is an hourly key limit that is too high for any benchmark to reach.
	perHour = 1_000_000_000
)

// cluster is three real key counters on one goroutine, in virtual time that the caller advances.
type cluster struct {
	now     int64
	delay   time.Duration
	nodes   []*keylimit.Limits
	owners  [table.Slots]uint8 // the node that owns each slot
	flight  []packet           // in the order of arrival
	charges []keylimit.Charge
	// canceled is a canceled context. With it, a request that would wait for another node is
	// decided immediately, as if its deadline had passed.
	canceled context.Context
}

type packet struct {
	due      int64
	from, to int
	bytes    []byte
}

// newCluster returns a cluster that is ready to serve, with key tables that hold the given number
// of counter shards.
func newCluster(shards int, delay time.Duration) *cluster {
	c, names := &cluster{now: 1, delay: delay}, []string{"a", "b", "c"}
	var cancel func()
	c.canceled, cancel = context.WithCancel(context.Background())
	cancel()
	system := clock.NewBoot()
	now := func() int64 {
		system.Relaxed() // include the cost of a real clock reading
		c.now += readingTakes
		return c.now
	}
	limit := policy.Limit{Name: "api", Per: []policy.Source{{From: policy.Client}}, Default: policy.Allowed{Amounts: []policy.Amount{{Units: perHour, Period: time.Hour}}}}
	for i, name := range names {
		counter := keylimit.NewCounter(keylimit.Config{
			Name: name, Members: names, Now: now, Tuning: replication.Tuning{MaxShards: shards, Wait: 10 * time.Millisecond},
			Send: func(peer string, bytes []byte) {
				c.flight = append(c.flight, packet{c.now + int64(c.delay), i, slices.Index(names, peer), slices.Clone(bytes)})
			},
		})
		c.nodes = append(c.nodes, keylimit.NewLimits([]policy.Limit{limit}, keylimit.Environment{Counter: counter, Wall: time.Now}))
	}
	c.advance(5 * time.Second)
	c.nodes[0].With(func(core *replication.Core, _ int64) {
		for slot := range c.owners {
			c.owners[slot] = uint8(slices.Index(names, core.OwnerOf(table.First(slot))))
		}
	})
	return c
}

// advance moves virtual time forward by d, running the nodes' background work and delivering
// packets.
func (c *cluster) advance(d time.Duration) {
	for end := c.now + int64(d); c.now < end; {
		for len(c.flight) > 0 && c.flight[0].due <= c.now {
			p := c.flight[0]
			c.flight[0], c.flight = packet{}, c.flight[1:]
			c.nodes[p.to].Receive(string(rune('a'+p.from)), p.bytes)
		}
		due := end
		for _, n := range c.nodes {
			_, next := n.Turn()
			due = min(due, next)
		}
		if len(c.flight) > 0 {
			due = min(due, c.flight[0].due)
		}
		c.now = max(c.now, due)
	}
}

// decide hashes a key and decides one request for it, as a frontend does.
func (c *cluster) decide(at *keylimit.Limits, text []byte) bool {
	e := at.Entries[0]
	c.charges, _ = e.AppendCharges(c.charges[:0], e.Hash(text), "", 1)
	return at.Decide(c.canceled, c.charges)
}

// decideAtOwner decides one request for the key with the given number, at the node that owns the
// key.
func (c *cluster) decideAtOwner(number uint32) bool {
	e, text := c.nodes[0].Entries[0], textOf(number)
	key := e.Hash(text[:])
	c.charges, _ = e.AppendCharges(c.charges[:0], key, "", 1)
	return c.nodes[c.owners[table.SlotOf(key.ID)]].Decide(c.canceled, c.charges)
}

func textOf(number uint32) (text [8]byte) {
	var raw [4]byte
	binary.BigEndian.PutUint32(raw[:], number)
	hex.Encode(text[:], raw[:])
	return text
}

// sum adds up a figure over the nodes.
func (c *cluster) sum(of func(replication.Stats) int64) (n int64) {
	for _, node := range c.nodes {
		node.With(func(core *replication.Core, _ int64) { n += of(core.Stats()) })
	}
	return n
}

func waited(s replication.Stats) int64 { return s.Waited }
func shards(s replication.Stats) int64 { return int64(s.Shards) }
