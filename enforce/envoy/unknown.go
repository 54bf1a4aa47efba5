package envoy

import (
	"context"
	"log/slog"
	"strings"

	"github.com/subak-io/subak/enforce/gate"
)

// loggedKeysMax bounds the text that one descriptor adds to the log.
const loggedKeysMax = 256

// leavesUnknownToTree reports whether a descriptor without a rule may be meant for the
// envoyproxy/ratelimit configuration. Only reportUnmatched then reports it.
func (s *Service) leavesUnknownToTree() bool {
	return s.deps.RateLimit != nil && s.cfg.OnUnknown == gate.UnknownAllow
}

// expectsRule reports whether a descriptor without a rule is unknown. At a service without domains, it
// may be meant for key limits.
func (s *Service) expectsRule(c *call) bool { return len(s.cfg.Domains) > 0 || c.keyCheck == nil }

// reportUnmatched reports the descriptors that neither the descriptor tree nor a rule names.
func (s *Service) reportUnmatched(c *call) {
	if !s.leavesUnknownToTree() || !s.expectsRule(c) {
		return
	}
	for i := range c.descriptors {
		if c.tree.Statuses[i].Known {
			continue
		}
		pairs := c.pairs[c.descriptors[i].from:c.descriptors[i].to]
		c.found = s.matcher.findAll(c.domain, pairs, &c.paths, c.found[:0])
		if !c.found[0].known {
			s.reportUnknown(c.domain, pairs)
		}
	}
}

// reportUnknown counts a descriptor that the configuration does not name, and logs its keys. Its values
// may be secrets.
func (s *Service) reportUnknown(domain string, pairs []Pair) {
	inTree := s.leavesUnknownToTree() && s.deps.RateLimit.Tree().Has(domain)
	if inTree || s.matcher.domains[domain] != nil {
		s.counters.unknownDescriptor.Add(1)
	} else {
		s.counters.unknownDomain.Add(1)
	}
	if s.deps.Log == nil || !s.deps.Log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	keys := make([]string, len(pairs))
	for i, p := range pairs {
		keys[i] = p.Key
	}
	s.deps.Log.Debug("a descriptor matches no rule", "service", s.cfg.Name, "domain", forLog(domain), "keys", forLog(strings.Join(keys, ",")))
}

// forLog returns a bounded copy of text, which may point into a pooled call.
func forLog(text string) string { return strings.Clone(text[:min(len(text), loggedKeysMax)]) }
