package envoy

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/shadowlog"
	"github.com/subak-io/subak/internal/accesslog"
)

// logAccess writes the access log entry for a call. Any descriptor value may be a secret, so the
// entry includes only the client's address, the tenant, and keys that are known not to be secret.
func (s *Service) logAccess(ctx context.Context, c *call) {
	if !s.deps.Access.On() {
		return
	}
	e := accesslog.Entry{Listener: s.cfg.Name, Frontend: "rls", Domain: c.domain, Decision: accesslog.Admitted, Waited: c.waited}
	c.explain(&e)
	if e.Decision == accesslog.Refused && s.cfg.Shadow {
		e.Decision = accesslog.Shadowed
	}
	if c.prediction == nil && !s.deps.Access.Records(e.Decision, e.Waited) {
		return
	}
	if c.tree.decisive {
		_, exceeded := c.tree.exceeded()
		s.deps.RateLimit.Log(&c.tree.Call, cmp.Or(exceeded, c.tree.Closest()), &e)
	}
	if address, ok := firstValue(c.pairs, "remote_address"); ok {
		e.Client, _ = netip.ParseAddr(address) // a value that is not an IP address leaves the client unset
	}
	if parents := metadata.ValueFromIncomingContext(ctx, "traceparent"); len(parents) == 1 {
		e.Traceparent = parents[0]
	}
	e.Time = time.Now()
	shadowlog.Write(s.deps.Access, &e, c.prediction)
}

// explain fills in the log entry from the descriptor that determined the response. In shadow mode,
// a different descriptor may have had a worse outcome, and the entry then describes that outcome.
func (c *call) explain(e *accesslog.Entry) {
	if c.tree.decisive {
		c.tree.explain(e)
		return
	}
	if len(c.results) == 0 {
		e.Decision = accesslog.Refused
		e.Cause = accesslog.BadRequest
		e.Detail = "too many descriptors"
		return
	}
	j := c.decisive()
	e.Decision, e.Cause = c.decision(j)
	for i := 0; i < len(c.results) && e.Decision != accesslog.Refused; i++ {
		if d, why := c.decision(&c.results[i]); d != accesslog.Admitted && d != e.Decision {
			j = &c.results[i]
			e.Decision = d
			e.Cause = why
		}
	}
	if c.keyCheck.Outcome().Log(e) && e.Decision != accesslog.Refused {
		e.Decision = accesslog.Refused
		if c.decided { // the call passed, so the refusing key limit is in shadow mode
			e.Decision = accesslog.Shadowed
		}
	}
	if j.ticket >= 0 {
		r := &c.tickets[j.ticket].Request
		e.Budget = j.class.budget
		e.Class = j.class.name
		e.Tenant = r.Name
		e.Cost = cmp.Or(j.done, r.Cost)
	}
}

func (c *call) decision(j *result) (d accesslog.Decision, why string) {
	if j.denied {
		return accesslog.Refused, accesslog.NoRule
	}
	if j.ticket < 0 || !c.decided {
		return accesslog.Admitted, ""
	}
	switch t := &c.tickets[j.ticket]; {
	case t.Cause() == cause.None || t.Cause() == cause.Sibling:
		return accesslog.Admitted, ""
	case t.OK():
		return accesslog.Shadowed, t.Cause().String()
	default:
		return accesslog.Refused, t.Cause().String()
	}
}
