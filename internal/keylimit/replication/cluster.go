package replication

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const (
	// A node greets each peer this often, or less often in a large cluster.
	beatLeast   = int64(200 * time.Millisecond)
	beatPerPeer = int64(5 * time.Millisecond)
	// After this many beats without a packet, a peer is dead, and its slots move.
	deadBeats = 6
	// A peer that leaves a packet unanswered for this long beyond the round trips is silent. The
	// next in order then answers for it. A shorter time would take a busy machine for a dead one.
	patience = int64(150 * time.Millisecond)
	// A node that is no member is forgotten when it has been dead for this long.
	forgetAfter = int64(2 * time.Minute)
	// peersMost is far above the largest cluster. It bounds what forged names can cost.
	peersMost = 4096
	// sweepAll is the time in which every slot is swept once.
	sweepAll = int64(time.Minute)
)

// peer is another node, or this one.
type peer struct {
	name   string
	hash   uint64
	link   *Link
	emit   func(wire.Header, []byte)
	member bool

	hello   wire.Hello // its newest, if greeted
	greeted bool
	live    bool
	silent  bool
	liveAt  int64  // when it was last live or heard, or first named
	session uint64 // changes whenever items for it may have been lost
	lives   int    // changes when it has restarted

	features wire.Features // that its present incarnation has announced

	said   wire.Hello // the last one sent to it
	sayDue int64

	handed handover // the copier's
	told   telling  // the council's

	rosterAt   int64  // when its present incarnation was first heard under the roster of its hello
	markedLife uint64 // its last incarnation, by this node's clean-stop marker
	toldOnce   bool   // it has sent its strict counts under the present roster
	testified  bool   // it has shown which incarnation of this node it knew; see marker.go
}

// cluster is who is there, and the way to them. All parts of a Core share it.
type cluster struct {
	Config
	view
	now, began int64
	self       *peer
	peers      []*peer // this node included
	byName     map[string]*peer
	members    []string // sorted
	roster     uint64   // their hash
	stateAt    int64
	leaving    bool
	sessions   uint64
	numbers    uint64 // of asks and rounds
	swept      int

	items, head *wire.Coder
	packet      []byte
	pending     bool
	stats       Stats
}

func newCluster(cfg Config, now int64) *cluster {
	c := &cluster{Config: cfg, now: now, began: now, byName: map[string]*peer{}, items: wire.NewWriter(), head: wire.NewWriter()}
	c.slots = make([]order, cmp.Or(cfg.Slots, table.Slots))
	c.successors = make([]*peer, len(c.slots))
	c.self = c.named(cfg.Name)
	c.self.live, c.self.greeted = true, true
	return c
}

func hashOf(names ...string) uint64 {
	h := fnv.New64a()
	for _, name := range names {
		h.Write([]byte(name))
		h.Write([]byte{0})
	}
	return max(1, mix(h.Sum64()))
}

// named returns the peer of that name, which may be new. It returns nil if there are too many.
func (c *cluster) named(name string) *peer {
	p := c.byName[name]
	if p == nil && len(c.peers) < peersMost {
		p = &peer{name: name, hash: hashOf(name), link: NewLink(c.Life, c.now), liveAt: c.now}
		p.emit = func(h wire.Header, body []byte) { c.emit(p, h, body) }
		c.byName[name], c.peers = p, append(c.peers, p)
	}
	return p
}

func (c *cluster) setMembers(names []string) (changed bool) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if c.roster != 0 && slices.Equal(names, c.members) {
		return false
	}
	for _, p := range c.peers {
		p.member = false
	}
	for _, name := range names {
		if p := c.named(name); p != nil {
			p.member = true
		}
	}
	c.members, c.roster, c.stale = names, hashOf(names...), true
	return true
}

func (c *cluster) state() wire.State { return c.self.hello.State }

func (c *cluster) setState(s wire.State) { c.self.hello.State, c.stateAt, c.stale = s, c.now, true }

func (c *cluster) beat() int64 { return max(beatLeast, beatPerPeer*int64(len(c.members))) }

func (c *cluster) majority() int { return len(c.members)/2 + 1 }

func (c *cluster) number() uint64 {
	c.numbers++
	return c.numbers
}

// begin starts an item, and to queues it for a peer, or several.
func (c *cluster) begin(k wire.Kind) *wire.Coder { return c.items.Begin(k) }

func (c *cluster) to(peers ...*peer) {
	item := c.items.Take()
	for _, p := range peers {
		if p != nil && p.live && p.link.Backlog() < backlogMost {
			p.link.Add(item)
			c.pending = true
		}
	}
}

func (c *cluster) emit(p *peer, h wire.Header, body []byte) {
	h.To = cmp.Or(h.To, p.markedLife) // so that the peer can check a marker of its own
	h.Code(c.head)
	c.packet = append(append(c.packet[:0], c.head.Take()...), body...)
	c.stats.Sent++
	c.Send(p.name, c.packet)
}

// greet sends a hello when one is due, or says something new.
func (c *cluster) greet(p *peer, h wire.Hello) {
	if c.now < p.sayDue && (h == p.said || !p.live) || !p.member && !p.live && c.now-p.liveAt > c.beat()*deadBeats {
		return
	}
	p.said, p.sayDue = h, c.now+c.beat()
	features := wire.AllFeatures.Held()
	features.Code(c.begin(wire.KindHeld))
	h.Code(c.begin(wire.KindHello))
	c.emit(p, p.link.Header(c.now, 0), c.items.Take())
}

// greeted takes in a hello, and reports whether it is news.
func (c *cluster) greeted(p *peer, h wire.Hello) bool {
	news, known := !p.greeted || h != p.hello, p.greeted
	c.stale = c.stale || h.State != p.hello.State
	if !known || h.Roster != p.hello.Roster {
		p.rosterAt = c.now
	}
	p.hello, p.greeted, p.liveAt = h, true, c.now
	if !p.live && p.link.Live(c.now, c.beat()*deadBeats) {
		if known { // it was taken for dead, and has not restarted
			c.stats.Lapses++
		}
		c.setLive(p, true)
		return true
	}
	return news
}

func (c *cluster) reborn(p *peer) {
	c.setLive(p, false)
	p.lives++
	p.features = 0
	p.hello, p.greeted, p.sayDue, p.liveAt = wire.Hello{}, false, 0, c.now
}

func (c *cluster) setLive(p *peer, live bool) {
	c.sessions++
	c.stale = c.stale || p.live != live
	p.live, p.silent, p.session = live, false, c.sessions
	p.handed, p.told = handover{}, telling{}
	if !live {
		p.link.Abandon()
	}
}

// watch finds the peers that have fallen silent or died.
func (c *cluster) watch() {
	c.peers = slices.DeleteFunc(c.peers, func(p *peer) bool {
		switch {
		case p == c.self:
		case !p.live:
			if !p.member && c.now-p.liveAt > forgetAfter {
				delete(c.byName, p.name)
				return true
			}
		case !p.link.Live(c.now, c.beat()*deadBeats):
			c.setLive(p, false)
		default:
			if p.liveAt = c.now; p.link.Overdue(c.now, patience) {
				p.silent, c.changedAt = true, c.now
			}
		}
		return false
	})
}

func (c *cluster) excuse(stall int64) {
	for _, p := range c.peers {
		p.link.Excuse(stall)
	}
	c.changedAt = c.now // others may have answered for this node
}

// metAll reports whether every member has been heard, or has had the time.
func (c *cluster) metAll() bool {
	return c.now-c.began > c.beat()*deadBeats || !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.member && !p.live })
}

func (c *cluster) givenAll() bool {
	return !slices.ContainsFunc(c.peers, func(p *peer) bool { return p != c.self && p.live && !p.hello.Given })
}

func (c *cluster) delivered() bool {
	return !slices.ContainsFunc(c.peers, func(p *peer) bool { return p.link.Backlog() > 0 && !p.silent })
}

// sweepsDue returns how many slots are to be swept now.
func (c *cluster) sweepsDue() int {
	due := int((c.now - c.began) / (sweepAll / table.Slots))
	c.swept = max(c.swept, due-table.Slots/16) // a long stall is not made up for
	return due - c.swept
}
