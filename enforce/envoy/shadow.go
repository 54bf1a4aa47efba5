package envoy

import (
	"context"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
)

// payInShadow replaces payOrFetch at a service in shadow mode.
func (s *Service) payInShadow(ctx context.Context, c *call) (admitted bool) {
	enforce.Mode{Waits: true}.Apply(c.tickets)
	if enforce.DecideAll(c.now, c.tickets) {
		return !s.predict(ctx, c, (*enforce.Ticket).Deferred)
	}
	return !s.predict(ctx, c, func(*enforce.Ticket) bool { return true })
}

// predict lets the uncounted tickets wait without their call, and reports whether they were refused on arrival.
func (s *Service) predict(ctx context.Context, c *call, uncounted func(*enforce.Ticket) bool) (refused bool) {
	for i := range c.results {
		j := &c.results[i]
		if j.predicted = j.ticket >= 0 && uncounted(&c.tickets[j.ticket]); !j.predicted {
			continue
		}
		if c.prediction == nil {
			c.prediction = new(tokenwait.Prediction)
		}
		c.prediction.Add(c.tickets, tokenwait.Source{Index: j.ticket, Budget: j.class.budget, Class: j.class.name, Decisions: j.class.counts})
	}
	if c.prediction == nil {
		return false
	}
	entry := tokenwait.Call(s.pool(c), c.prediction.Tickets)
	entry.Most = tokenwait.BeforeResponse(ctx)
	return c.prediction.Fetch(c.tickets, s.predictions, entry, s.deps.Now)
}

// countCall counts a call once its outcome is known.
func (s *Service) countCall(c *call, ok bool) {
	if p := c.prediction; p != nil && ok && s.cfg.Shadow {
		p.Then(func() { s.count(!p.Refused()) })
	} else {
		s.count(ok)
	}
}
