package envoy

import (
	"context"
	"hash/maphash"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// pay makes either all of the call's budget charges or none, and reports whether it made them. A call
// whose tickets wait without it, in shadow mode, is reported as admitted.
func (s *Service) pay(ctx context.Context, c *call) (admitted bool) {
	mayWait := c.mayWait()
	for i := range c.tickets {
		c.tickets[i].Defers = mayWait
	}
	switch {
	case !mayWait:
		enforce.Mode{}.Apply(c.tickets)
		return enforce.DecideAll(c.now, c.tickets)
	case s.cfg.Shadow:
		return s.payInShadow(ctx, c)
	}
	admitted = s.payOrFetch(ctx, c)
	s.predict(ctx, c, (*enforce.Ticket).Deferred)
	return admitted
}

// payOrFetch waits within the call's deadline if the budgets lack tokens that peers may have. The call
// keeps the charges to its keys meanwhile.
func (s *Service) payOrFetch(ctx context.Context, c *call) (admitted bool) {
	var wait enforce.Wait
	most := func() time.Duration { return tokenwait.BeforeResponse(ctx) }
	admitted, done := wait.Decide(c.now, c.tickets, most)
	if done {
		return admitted
	}
	began := time.Now()
	tokenwait.Block(ctx, s.queue, tokenwait.Call(s.pool(c), c.tickets), &wait, func() bool {
		c.now = s.deps.Now()
		admitted, done = wait.Decide(c.now, c.tickets, most)
		return done
	})
	c.waited = time.Since(began)
	return admitted
}

// mayWait is false for a flood. It is also false for a peek and with CostsAfterwards, because such a call
// does not state how many tokens its request needs.
func (c *call) mayWait() (mayFetch bool) {
	for i := range c.results {
		j := &c.results[i]
		if j.ticket < 0 {
			continue
		}
		t := &c.tickets[j.ticket]
		if j.afterwards || t.Peek {
			return false
		}
		mayFetch = mayFetch || t.Limiter.MayFetch(t.Request.Class)
	}
	return mayFetch
}

// pool identifies the classes that a call is charged to.
func (s *Service) pool(c *call) (id uint64) {
	for i := range c.results {
		if j := &c.results[i]; j.ticket >= 0 {
			id += maphash.String(s.seed, j.class.label)
		}
	}
	return id
}
