package envoy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/observe"
)

// Decisions is as in [observe.Frontend].
func (s *Service) Decisions(visit func(observe.Decision, int64)) {
	visit(observe.Decision{}, s.counters.admitted.Load()+s.counters.shadowed.Load())
	visit(observe.Decision{Cause: observe.Refused}, s.counters.refused.Load())
	for _, c := range s.classes {
		d := observe.Decision{Budget: c.budget, Class: c.name}
		visit(d, c.counts[cause.None].Load())
		c.counts.Refusals(func(why string, n int64) {
			d.Cause = why
			visit(d, n)
		})
	}
}

// Rules is as in [observe.Frontend].
func (s *Service) Rules() observe.Rules {
	if len(s.cfg.Domains) == 0 && s.deps.RateLimit != nil { // the descriptor tree has all rules
		return observe.Rules{}
	}
	return observe.Rules{Counters: s.matched, Describe: s.describeRule}
}

// describeRule takes a position in the order of [ruleIdentities].
func (s *Service) describeRule(at int) observe.Rule {
	for i, d := range s.cfg.Domains {
		place := fmt.Sprintf("domains[%d]", i)
		switch {
		case at < len(d.Rules):
			return observe.Rule{Place: fmt.Sprintf("%s.rules[%d]", place, at), Match: "domain " + d.Name + describeEntries(d.Rules[at].Match), Class: cmp.Or(d.Rules[at].Class, d.Class)}
		case at == len(d.Rules) && at > 0:
			return observe.Rule{Place: place, Match: "domain " + d.Name + ", and no rule", Class: d.Class}
		case at == 0:
			return observe.Rule{Place: place, Match: "domain " + d.Name}
		}
		at -= len(d.Rules) + 1
	}
	if len(s.cfg.Domains) == 0 {
		return observe.Rule{Match: "all descriptors"}
	}
	return observe.Rule{Place: "default", Match: "other domains"}
}

// describeEntries omits the values that may be secrets.
func describeEntries(match map[string]string) (words string) {
	for _, key := range slices.Sorted(maps.Keys(match)) {
		pattern := match[key]
		public := pattern == "*" || isMethod(key) || hostname.IsDescriptorKey(key) ||
			slices.Contains([]string{"path", ":path", "generic_key", "header_match", "remote_address", "destination_cluster"}, key)
		if !public {
			pattern = "…"
		}
		words += ", " + key + " " + pattern
	}
	return words
}

// ruleIdentities has an entry for each rule of a domain, then one for the domain's other descriptors, and
// after all domains one for the descriptors of other domains.
func ruleIdentities(domains []Domain) (identities []string) {
	for _, d := range domains {
		for _, r := range d.Rules {
			identities = append(identities, fmt.Sprintf("%q %q", d.Name, r.Match))
		}
		identities = append(identities, fmt.Sprintf("%q", d.Name))
	}
	return append(identities, "")
}

// countMatch counts a descriptor at its rule, unless it only reports the cost of an earlier request.
func (s *Service) countMatch(c *call, d *descriptor, f *finding) {
	if _, done := c.split(d, f.afterwards); done == 0 {
		s.matched[f.position].Add()
	}
}
