package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/core/parcel"
	"github.com/subak-io/subak/internal/usage"
)

const (
	lettersMax = 64 // that wait; more are dropped, and repeated by their senders
	// closeMax bounds how long a node that stops waits for its givers.
	closeMax = 3 * time.Second
	// refusalsMax bounds the takers that one month is tried with.
	refusalsMax = 3
)

// courier passes the tenants' totals to and from other nodes; internal/usage/pass.go has the
// rules. It works beside the loop, because a taker waits for its disk.
type courier struct {
	n                  *Node
	forTaker, forGiver chan letter

	giving sync.Mutex // held during a handover

	taking sync.Mutex // guards taker
	taker  *usage.Taker
}

type letter struct {
	from string
	usage.Letter
}

func newCourier(n *Node) *courier {
	c := &courier{n: n, forTaker: make(chan letter, lettersMax), forGiver: make(chan letter, lettersMax)}
	c.taker = usage.NewTaker(rand.Uint64(), c, c.send)
	return c
}

func (c *courier) send(to string, data []byte) {
	c.n.ask(func() { c.n.core.Parcels().Send(to, parcel.Usage, data) })
}

// receive is called on the loop.
func (c *courier) receive(_ int64, from string, data []byte) {
	l, err := usage.ReadLetter(data)
	if err != nil {
		c.n.drops.count("usage-malformed")
		return
	}
	queue := c.forTaker
	if l.ForGiver() {
		queue = c.forGiver
	}
	select {
	case queue <- letter{from, l}:
	default:
	}
}

// run answers the givers.
func (c *courier) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case l := <-c.forTaker:
			c.taking.Lock()
			c.taker.Hear(c.n.clock.Now(), l.from, l.Letter)
			c.taking.Unlock()
		}
	}
}

// Wants implements usage.Keeper.
func (c *courier) Wants(offer usage.Letter) (yes, leaving bool) {
	u := &c.n.accounts
	return u.failure() == nil && (c.n.state != nil || !offer.ToDisk) && u.store.Keeps(offer.Month, time.Now()), c.n.leaving.Load()
}

// Keep implements usage.Keeper.
func (c *courier) Keep(from string, id uint64, b *usage.Book) {
	u := &c.n.accounts
	u.store.Attach(b)
	u.taken.Add(b.Requests())
	_ = c.n.flushUsage() // if it fails, these counts are passed on with the node's own
	c.n.log.Info("usage taken over", "from", from, "month", b.Month, "requests", b.Requests(), "handover", handoverName(id))
}

func handoverName(id uint64) string { return fmt.Sprintf("%016x", id) }

// finish takes no more totals, and then gives away those that would end with the node.
func (c *courier) finish() {
	for start := time.Now(); ; time.Sleep(handoverPoll) {
		c.taking.Lock()
		closed := c.taker.Close(c.n.clock.Now(), time.Since(start) > closeMax)
		c.taking.Unlock()
		if closed {
			break
		}
	}
	c.passAll()
}

// passAll gives away the totals so far that would end with the node.
func (c *courier) passAll() {
	n := c.n
	if n.accounts.on.Load() {
		n.ask(func() { n.core.CollectUsage(n.clock.Now()) })
	}
	if err := n.flushUsage(); err != nil || n.state == nil || n.cfg.Usage.HandOver {
		c.pass(context.Background(), n.fleeting(), false)
	}
}

// pass gives a part of each month away. What nobody takes stays in the store.
func (c *courier) pass(ctx context.Context, part usage.Part, toDisk bool) {
	c.giving.Lock()
	defer c.giving.Unlock()
	n, store := c.n, c.n.accounts.store
	for _, month := range store.Months(part) {
		outcome := usage.Refused
		for try := 0; outcome == usage.Refused && try < refusalsMax; try++ {
			outcome = c.give(ctx, usage.Offer{
				ID: rand.Uint64(), Month: month, ToDisk: toDisk, Peers: c.peers(),
				Detach: func() *usage.Book { return store.Detach(month, part) },
			})
		}
		if outcome != usage.Taken {
			return // older months would fare no better
		}
		if part == usage.Whole {
			_ = n.flushUsage() // at once, or a crash would leave the counts in two nodes' files
		}
	}
}

func (c *courier) give(ctx context.Context, o usage.Offer) usage.Outcome {
	n := c.n
	g := usage.NewGiver(n.clock.Now(), o, c.send)
	tick := time.NewTicker(handoverPoll)
	defer tick.Stop()
	for g.Step(n.clock.Now()); g.Outcome == usage.UnderWay && ctx.Err() == nil; g.Step(n.clock.Now()) {
		select {
		case l := <-c.forGiver:
			g.Hear(n.clock.Now(), l.from, l.Letter)
		case <-tick.C:
		}
	}
	switch {
	case g.Book == nil:
	case g.Outcome == usage.Taken:
		n.accounts.given.Add(g.Book.Requests())
		n.log.Info("usage handed over", "to", g.Taker, "month", o.Month, "requests", g.Book.Requests(), "handover", handoverName(o.ID))
	case g.Outcome == usage.Refused:
		n.accounts.store.Attach(g.Book)
	default:
		n.logUsage(slog.LevelError, "this usage was sent but not confirmed; add it to the bill, unless the peer has logged the handover",
			g.Book, "to", g.Taker, "handover", handoverName(o.ID))
		n.noteLoss(fmt.Sprintf("%s did not confirm the counts of %d requests; they are in this node's log under the handover %s", g.Taker, g.Book.Requests(), handoverName(o.ID)))
	}
	return g.Outcome
}

// peers returns those that can be asked, in random order.
func (c *courier) peers() (names []string) {
	for _, m := range c.n.gossip.Members() {
		if m.Refused == "" && !m.Provisional && m.State == gossip.Alive && m.Name != c.n.cfg.Node.Name {
			names = append(names, m.Name)
		}
	}
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names
}
