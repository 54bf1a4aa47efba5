package accounts

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/usage"
)

const (
	queuedMessagesMax = 64 // size of each message queue; further messages are dropped, and their senders retry
	// closeMax is how long a stopping node waits for incoming transfers to finish.
	closeMax = 3 * time.Second
	// refusalsMax is how many times peers may refuse one month's totals before this node stops
	// offering them.
	refusalsMax = 3
)

// totalsTransfer moves the tenants' totals between nodes, with the Sender and Receiver of
// package usage. It runs outside the main loop, because the receiving side waits for its disk.
type totalsTransfer struct {
	deps               Deps
	totals             *totals
	usage              *usageKind
	forTaker, forGiver chan transferMessage
	due                chan struct{} // capacity 1; see scheduleTransfer

	giving chan struct{} // semaphore, held during an outgoing transfer

	taking sync.Mutex // guards taker
	taker  *usage.Receiver
}

type transferMessage struct {
	from string
	usage.Message
}

func newTotalsTransfer(deps Deps, t *totals, u *usageKind) *totalsTransfer {
	c := &totalsTransfer{deps: deps, totals: t, usage: u, due: make(chan struct{}, 1), giving: make(chan struct{}, 1), forTaker: make(chan transferMessage, queuedMessagesMax), forGiver: make(chan transferMessage, queuedMessagesMax)}
	c.taker = usage.NewReceiver(rand.Uint64(), c, c.send)
	return c
}

func (c *totalsTransfer) send(to string, data []byte) {
	c.deps.Calls.Do(func(t loop.Turn) { t.Core.Chunked().Send(to, chunked.Usage, data) })
}

// receive queues a peer's message. It is called on the main loop.
func (c *totalsTransfer) receive(_ int64, from string, data []byte) {
	l, err := usage.ReadMessage(data)
	if err != nil {
		c.deps.Drops.Count("usage-malformed")
		return
	}
	queue := c.forTaker
	if l.ForSender() {
		queue = c.forGiver
	}
	select {
	case queue <- transferMessage{from, l}:
	default:
	}
}

// run serves incoming transfers until ctx ends.
func (c *totalsTransfer) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-c.forTaker:
			c.taking.Lock()
			c.taker.Handle(c.deps.Now(), l.from, l.Message)
			c.taking.Unlock()
		}
	}
}

// Accepts implements usage.Sink.
func (c *totalsTransfer) Accepts(offer usage.Message) (yes, leaving bool) {
	canStore := c.totals.failure() == nil && (c.deps.hasDisk() || !offer.ToDisk)
	yes = canStore && c.totals.store.AcceptsMonth(offer.Month, time.Now())
	return yes, c.deps.Cluster.Leaving()
}

// Save implements usage.Sink.
func (c *totalsTransfer) Save(from string, l usage.Message, b *usage.Totals) {
	c.totals.store.Attach(b)
	c.totals.taken.Add(b.Requests())
	_ = c.totals.flush() // if saving fails, these counts are later transferred together with the node's own
	c.deps.Log.Info("usage taken over", "from", from, "month", b.Month, "requests", b.Requests(), "handover", handoverName(l.ID))
}

func handoverName(id uint64) string { return fmt.Sprintf("%016x", id) }

// stopTaking waits for incoming transfers to finish, and refuses later ones.
func (c *totalsTransfer) stopTaking() {
	for start := time.Now(); ; time.Sleep(loop.HandoverPoll) {
		c.taking.Lock()
		closed := c.taker.Close(c.deps.Now(), time.Since(start) > closeMax)
		c.taking.Unlock()
		if closed {
			return
		}
	}
}

// scheduleTransfer starts a background transfer of the totals that this node cannot store safely.
func (c *totalsTransfer) scheduleTransfer() {
	select {
	case c.due <- struct{}{}:
	default:
	}
}

// runTransfers runs the transfers that scheduleTransfer requests. Unless the node is stopping, it
// offers its totals only to peers with a disk.
func (c *totalsTransfer) runTransfers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.due:
		}
		if c.deps.Cluster.Leaving() {
			c.transferMonths(ctx, c.totals.volatile(), false)
		} else {
			c.transferMonths(ctx, usage.UnsavedCounts, true)
		}
	}
}

// transferMonths offers each month's totals to the peers. part selects all counts or only the
// unsaved ones. Totals that no peer accepts stay in the store.
func (c *totalsTransfer) transferMonths(ctx context.Context, part usage.Scope, toDisk bool) {
	c.giving <- struct{}{}
	defer func() { <-c.giving }()
	store := c.totals.store
	for _, month := range store.Months(part) {
		outcome := usage.Refused
		for try := 0; outcome == usage.Refused && try < refusalsMax; try++ {
			outcome = c.give(ctx, usage.Offer{
				ID: rand.Uint64(), Month: month, ToDisk: toDisk, Peers: c.peers(),
				Detach: func() *usage.Totals { return store.Detach(month, part) },
			})
		}
		if outcome != usage.Taken {
			return // transfers of older months would fail too
		}
		if part == usage.AllCounts {
			_ = c.totals.flush() // save immediately, or a crash would leave the counts in two nodes' files
		}
	}
}

func (c *totalsTransfer) give(ctx context.Context, o usage.Offer) usage.Outcome {
	g := usage.NewSender(c.deps.Now(), o, c.send)
	tick := time.NewTicker(loop.HandoverPoll)
	defer tick.Stop()
	for g.Step(c.deps.Now()); g.Outcome == usage.InProgress && ctx.Err() == nil; g.Step(c.deps.Now()) {
		select {
		case l := <-c.forGiver:
			g.Handle(c.deps.Now(), l.from, l.Message)
		case <-tick.C:
		}
	}
	switch {
	case g.Totals == nil:
	case g.Outcome == usage.Taken:
		c.totals.given.Add(g.Totals.Requests())
		c.deps.Log.Info("usage handed over", "to", g.Receiver, "month", o.Month, "requests", g.Totals.Requests(), "handover", handoverName(o.ID))
	case g.Outcome == usage.Refused:
		c.totals.store.Attach(g.Totals)
	default:
		c.totals.log(slog.LevelError, "this usage was sent but not confirmed; add it to the bill, unless the peer has logged the handover",
			g.Totals, "to", g.Receiver, "handover", handoverName(o.ID))
		c.usage.reportLoss(o.Month, fmt.Sprintf("%s did not confirm the counts of %d requests, so the nodes' usage files may lack them; they are in the log of %s under the handover %s",
			g.Receiver, g.Totals.Requests(), c.deps.Config.Node.Name, handoverName(o.ID)))
	}
	return g.Outcome
}

// peers returns the names of the live peers that have joined the cluster, in random order.
func (c *totalsTransfer) peers() (names []string) {
	for _, m := range c.deps.Peers() {
		if m.Refused == "" && !m.Provisional && m.State == gossip.Alive && m.Name != c.deps.Config.Node.Name {
			names = append(names, m.Name)
		}
	}
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names
}
