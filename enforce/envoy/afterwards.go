package envoy

import (
	"hash/maphash"
	"strings"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/admit"
)

// checkHits is the most hits of a check. Envoy sends 1 unless a rule says 0.
const checkHits = 1

// hitsOf returns the hits of a descriptor.
func (q *request) hitsOf(d *descriptor) uint64 {
	if d.set {
		return d.hits
	}
	return max(q.hits, 1)
}

// split returns the hits that a descriptor must be able to pay, and those that are booked in any
// case. A cost afterwards is answered like a check of 0.
func (c *call) split(d *descriptor, afterwards bool) (asked, done uint64) {
	hits := c.hitsOf(d)
	if afterwards && hits > checkHits {
		return 0, min(hits, enforce.MaxCost)
	}
	return hits, 0
}

// chargeReported charges the costs that a call reports, whatever its answer is.
func (s *Service) chargeReported(c *call) {
	c.reported = c.reported[:0]
	for i := range c.results {
		j := &c.results[i]
		if j.ticket < 0 || !j.afterwards {
			continue
		}
		t := &c.tickets[j.ticket]
		if j.done > 0 {
			c.reported = append(c.reported, admit.Ticket{Limiter: t.Limiter, Request: t.Request})
			r := &c.reported[len(c.reported)-1].Request
			r.Cost, r.Client = j.done, 0
		} else if c.decided {
			t.CountCheck(c.now)
		}
	}
	admit.ChargeCompleted(c.now, c.reported, s.cfg.Shadow)
	c.keyHold.Book()
}

// domainShown is how much of a domain's name a warning has. The caller chooses that name.
const domainShown = 64

// detectLateCosts looks for the sign of costs afterwards without the setting: a descriptor's cost is
// refused, and then its check passes. One suspect at a time is enough, since that goes on.
func (s *Service) detectLateCosts(c *call, ok bool) {
	suspect := s.suspect.Load()
	if ok && suspect == 0 || s.Unbooked() != "" {
		return
	}
	for i := range c.results {
		j, d := &c.results[i], &c.descriptors[i]
		switch hits := c.hitsOf(d); {
		case j.afterwards || j.exempt || j.denied || d.negative:
		case !ok && hits > checkHits:
			s.suspect.Store(s.hash(c.domain, c.pairs[d.from:d.to]))
		case ok && hits <= checkHits && suspect == s.hash(c.domain, c.pairs[d.from:d.to]):
			s.suspect.Store(0)
			s.warn(strings.Clone(c.domain[:min(len(c.domain), domainShown)]), hits == 0)
		}
	}
}

// warn logs once. A check of 1 may also be a cheap request among dear ones, so it raises no alarm.
func (s *Service) warn(domain string, certain bool) {
	if certain {
		s.unbooked.Store(&domain)
	}
	if !s.counters.warned.Swap(true) && s.deps.Log != nil {
		s.deps.Log.Warn("a cost was refused and the next check passed: if the gateway reports costs afterwards, it is not limited",
			"listener", s.cfg.Name, "domain", domain, "fix", "set costs_afterwards: true for that domain or rule")
	}
}

// Unbooked returns a domain that checks with 0 and has had costs refused, although
// CostsAfterwards is not set for them, or "" if this service has seen none.
func (s *Service) Unbooked() string {
	if domain := s.unbooked.Load(); domain != nil {
		return *domain
	}
	return ""
}

// hash identifies a descriptor. It is never 0.
func (s *Service) hash(domain string, pairs []Pair) uint64 {
	var h maphash.Hash
	h.SetSeed(s.seed)
	h.WriteString(domain)
	for i := range pairs {
		h.WriteByte(0)
		h.WriteString(pairs[i].Key)
		h.WriteByte(0)
		h.WriteString(pairs[i].Value)
	}
	return max(h.Sum64(), 1)
}
