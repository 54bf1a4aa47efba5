package envoy

import (
	"hash/maphash"
	"strings"

	"github.com/subak-io/subak/enforce"
)

// checkHits is the largest number of hits that CostsAfterwards treats as a check before a request.
// A larger number is the reported cost of a finished request. Envoy sends 1 for a check, unless its
// configuration sets 0.
const checkHits = 1

// hitsOf returns the hits of a descriptor.
func (q *request) hitsOf(d *descriptor) uint64 {
	if d.set {
		return d.hits
	}
	return max(q.hits, 1)
}

// split divides a descriptor's hits into asked, which must fit the limits for the descriptor to
// pass, and done, which is the cost of a finished request and is charged regardless. Only one of
// them is nonzero, so a descriptor that reports such a cost gets the same response as a check of 0
// hits.
func (c *call) split(d *descriptor, afterwards bool) (asked, done uint64) {
	hits := c.hitsOf(d)
	if afterwards && hits > checkHits {
		return 0, min(hits, enforce.MaxCost)
	}
	return hits, 0
}

// chargeReported charges the costs that a call reports for completed work, whether or not the call
// is admitted.
func (s *Service) chargeReported(c *call) {
	c.reported = c.reported[:0]
	for i := range c.results {
		j := &c.results[i]
		if j.ticket < 0 || !j.afterwards {
			continue
		}
		t := &c.tickets[j.ticket]
		if j.done > 0 {
			c.reported = append(c.reported, enforce.Ticket{Limiter: t.Limiter, Request: t.Request})
			r := &c.reported[len(c.reported)-1].Request
			r.Cost, r.Client = j.done, 0
		} else if c.decided {
			t.CountCheck(c.now)
		}
	}
	enforce.ChargeCompleted(c.now, c.reported, s.cfg.Shadow)
	c.keyCheck.Meter().ChargeCompleted()
}

// domainShown is the maximum length of a domain name in a warning. The name is chosen by the
// client.
const domainShown = 64

// detectLateCosts warns if a gateway appears to report each request's cost afterwards although
// CostsAfterwards is not set. The sign is that a descriptor is refused with several hits (a cost),
// and next passes with 0 or 1 hits (a check). Tracking one descriptor at a time is enough, because
// the pattern repeats.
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

// warn logs, once, that the domain may need the CostsAfterwards setting. If certain is set, it also
// records the domain for Unbooked, which raises an alarm. The caller cannot be certain after a
// check of 1 hit, which may just be a cheap request among expensive ones.
func (s *Service) warn(domain string, certain bool) {
	if certain {
		s.unbooked.Store(&domain)
	}
	if !s.counters.warned.Swap(true) && s.deps.Log != nil {
		s.deps.Log.Warn("a cost was refused and the next check passed: if the gateway reports costs afterwards, it is not limited",
			"listener", s.cfg.Name, "domain", domain, "fix", "set costs_afterwards: true for that domain or rule")
	}
}

// Unbooked returns a domain that appears to need CostsAfterwards, or "" if there is none. Such a
// domain checks with 0 hits before a request and reports the cost afterwards. Without the setting,
// a cost that exceeds the limit is refused and never charged.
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
