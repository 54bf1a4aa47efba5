package envoy

import (
	"context"
	"hash/maphash"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// payOrFetch makes either all of the call's budget charges or none, and reports whether it made them.
// If the budgets lack tokens that peers may have, it waits for those within the call's deadline. The
// call keeps the charges to its keys meanwhile.
func (s *Service) payOrFetch(ctx context.Context, c *call) (admitted bool) {
	var wait admit.Wait
	if !s.mayWait(c) {
		wait.GiveUp()
	}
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

// mayWait is false in shadow mode, which must not delay requests. It is also false for a peek and with
// CostsAfterwards, because such a call does not state how many tokens its request needs.
func (s *Service) mayWait(c *call) bool {
	for i := range c.results {
		if j := &c.results[i]; j.ticket >= 0 && (j.afterwards || c.tickets[j.ticket].Peek) {
			return false
		}
	}
	return !s.cfg.Shadow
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
