package limit

import (
	"context"
	"hash/maphash"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// decideRequest is [Class.Decide] for the middleware, whose requests may wait for tokens from peers.
func (c *Class) decideRequest(ctx context.Context, call Call) Decision {
	b := c.target.Load()
	if !b.limiter.MayFetch(b.class) {
		return c.Decide(call)
	}
	var tickets [1]enforce.Ticket
	t := &tickets[0]
	c.fill(&t.Request, &call)
	t.Limiter, t.Request.Class = b.limiter, b.class
	t.Defers = true
	ok, now := c.decideOrWait(ctx, tickets[:])
	if !ok && c.target.Load().limiter != t.Limiter && ctx.Err() == nil {
		return c.Decide(call) // a retired limiter has refused
	}
	if t.Deferred() {
		c.predict(ctx, tickets[:])
	}
	verdict := t.Verdict()
	verdict.OK = ok
	return Decision{Verdict: verdict, limiter: t.Limiter, request: t.Request, now: now}
}

// predict lets the ticket of a request that shadow mode has admitted wait without it.
func (c *Class) predict(ctx context.Context, tickets []enforce.Ticket) {
	p := new(tokenwait.Prediction)
	p.Add(tickets, tokenwait.Source{})
	entry := tokenwait.Call(c.pool(), tickets)
	entry.Most = tokenwait.BeforeResponse(ctx)
	p.Fetch(tickets, &c.set.predictions, entry, c.now)
}

// pool identifies the class in a queue.
func (c *Class) pool() uint64 { return maphash.Comparable(c.set.seed, [2]string{c.budget, c.name}) }

// decideOrWait decides on a server's request, and returns the time of the decision. If the node lacks
// tokens that peers may have, it waits for them within ctx's deadline.
func (c *Class) decideOrWait(ctx context.Context, tickets []enforce.Ticket) (admitted bool, at int64) {
	w := waiting{uses: []Use{{Class: c}}, tickets: tickets, Wait: &enforce.Wait{}}
	left := func() time.Duration { return tokenwait.BeforeResponse(ctx) }
	if !w.try(left) {
		tokenwait.Block(ctx, &c.set.queue, w.call(), w.Wait, func() bool { return w.try(left) })
	}
	return w.admitted, w.at
}
