package envoy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/glob"
)

// Pair is one entry of a descriptor, or of an RLQS bucket id.
type Pair struct{ Key, Value string }

// Matcher is a compiled configuration that maps a descriptor to the target that it is charged to.
// It is immutable, and refers to budgets and classes by name, not by limiter.
type Matcher struct {
	domains  map[string]*domain
	fallback *Target // nil: OnUnknown charges nothing
	targets  []*Target
	others   int // the position of other domains in ruleIdentities

	readsMethods bool            // some rule matches by method
	hostDomains  map[string]bool // the domains in which some rule reads the host
}

type domain struct {
	first      int // the position of its first rule in ruleIdentities
	rules      []rule
	indexKey   string // the descriptor's key, such as host, by whose value index finds the rules
	index      *match.Index
	paths      *match.Rules // has the path of each rule; nil if no rule has one
	class      *Target      // nil: OnUnknown applies if no rule matches
	afterwards bool
}

type rule struct {
	match      []keyGlob // by key
	path       *keyGlob  // is not in match; nil unless the rule has a pattern for a request's path
	to         *Target
	afterwards bool
}

type keyGlob struct {
	key  string
	want glob.Pattern
	port *glob.Pattern // set only for a host, whose name want matches
}

// NewMatcher compiles a configuration. It returns every error.
func NewMatcher(cfg Config) (*Matcher, error) {
	m := &Matcher{domains: map[string]*domain{}, hostDomains: map[string]bool{}}
	errs := []error{cfg.validate()}
	for i, d := range cfg.Domains {
		if _, twice := m.domains[d.Name]; twice || d.Name == "" {
			errs = append(errs, fmt.Errorf("domains[%d].name: %q is empty or a duplicate", i, d.Name))
		}
		c, err := m.compile(d)
		if err != nil {
			errs = append(errs, fmt.Errorf("domains[%d] (%q): %w", i, d.Name, err))
		}
		m.domains[d.Name] = c
		c.first, m.others = m.others, m.others+len(d.Rules)+1
		if slices.ContainsFunc(d.Rules, readsHost) {
			m.hostDomains[d.Name] = true
		}
	}
	if cfg.OnUnknown == gate.UnknownDefault {
		var err error
		if m.fallback, err = m.target(cfg.Default); err != nil {
			errs = append(errs, fmt.Errorf("default: %w", err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Matcher) compile(d Domain) (*domain, error) {
	var errs []error
	var paths []match.Rule
	c := &domain{afterwards: d.CostsAfterwards}
	if d.Class != "" {
		t, err := m.target(Target{Budget: d.Budget, Class: d.Class})
		errs = append(errs, err)
		c.class = t
	}
	for i, r := range d.Rules {
		r.Budget, r.Class = cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class)
		t, err := m.targetOf(r)
		if err != nil {
			errs = append(errs, fmt.Errorf("rules[%d]: %w", i, err))
			continue
		}
		n, path := rule{to: t, afterwards: d.CostsAfterwards || r.CostsAfterwards}, ""
		for _, key := range slices.Sorted(maps.Keys(r.Match)) {
			k := newKeyGlob(key, r.Match[key])
			if n.path == nil && IsPathPattern(key, r.Match[key]) {
				n.path, path = &k, r.Match[key]
			} else {
				n.match = append(n.match, k)
			}
			m.readsMethods = m.readsMethods || isMethod(key)
		}
		c.rules, paths = append(c.rules, n), append(paths, match.Compile(match.Pattern{Path: path}))
	}
	if slices.ContainsFunc(c.rules, func(r rule) bool { return r.path != nil }) {
		c.paths = match.NewRules(paths)
	}
	c.indexKey = mostVariedKey(d.Rules)
	c.index = match.NewIndex(len(d.Rules), func(i int) []string { return []string{normalValue(c.indexKey, d.Rules[i].Match[c.indexKey])} })
	return c, errors.Join(errs...)
}

// mostVariedKey returns the key for which the rules have the most different patterns that an index can find.
func mostVariedKey(rules []Rule) (best string) {
	seen, count := map[Pair]bool{}, map[string]int{}
	for _, r := range rules {
		for key, pattern := range r.Match {
			if !isPath(key) && match.Indexable(pattern) && !seen[Pair{key, pattern}] {
				seen[Pair{key, pattern}] = true
				count[key]++
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(count)) {
		if count[key] > count[best] {
			best = key
		}
	}
	return best
}

func (m *Matcher) targetOf(r Rule) (*Target, error) {
	if r.Allow {
		return &Target{Allow: true, Cost: 1}, nil
	}
	return m.target(Target{Budget: r.Budget, Class: r.Class, Cost: r.Cost, Tenant: r.Tenant, TenantKey: r.TenantKey, TenantPriority: r.TenantPriority})
}

// target validates t and returns the matcher's equal Target, adding one if there is none.
func (m *Matcher) target(t Target) (*Target, error) {
	t.Cost = cmp.Or(t.Cost, 1)
	t.at = len(m.targets)
	if t.Budget == "" || t.Class == "" {
		return nil, fmt.Errorf("budget %q, class %q: want both", t.Budget, t.Class)
	}
	if t.Cost < 1 || t.Cost > enforce.MaxCost {
		return nil, fmt.Errorf("cost: %d: want 1..%d", t.Cost, int64(enforce.MaxCost))
	}
	for _, have := range m.targets {
		same := *have
		same.at = t.at
		if same == t {
			return have, nil
		}
	}
	m.targets = append(m.targets, &t)
	return &t, nil
}

// Targets returns every target that Find can return, except those of Allow rules.
func (m *Matcher) Targets() []*Target { return m.targets }

// Find returns the target of a descriptor whose path is taken as it is spelled, or nil if there is none and
// OnUnknown applies. known is true if a rule matched, or if the domain has a class and no rules. Callers
// count the descriptors that are not known, so that a configuration mistake shows in the metrics.
func (m *Matcher) Find(domain string, pairs []Pair) (t *Target, known bool) {
	f := m.find(domain, pairs)
	return f.to, f.known
}

// finding is what a Matcher knows of a descriptor.
type finding struct {
	to         *Target // to and known are the results of Find
	known      bool
	afterwards bool // CostsAfterwards applies
	position   int  // in ruleIdentities
	malformed  bool // a rule would read the path, which is invalid or ambiguous
}

func (m *Matcher) find(domain string, pairs []Pair) finding {
	d := m.domains[domain]
	if d == nil {
		return finding{to: m.fallback, position: m.others}
	}
	for i := range d.candidates(pairs).All {
		if r := &d.rules[i]; r.matchesRest(pairs) && (r.path == nil || r.path.matches(pairs)) {
			return d.byRule(i)
		}
	}
	return m.withoutRule(d)
}

func (d *domain) candidates(pairs []Pair) *match.Candidates {
	var value string // a rule must match all values of a repeated key, so any of them finds it
	for i := range pairs {
		if pairs[i].Key == d.indexKey {
			value = normalValue(d.indexKey, pairs[i].Value)
			break
		}
	}
	return d.index.Find(value)
}

func (d *domain) byRule(i int) finding {
	return finding{to: d.rules[i].to, known: true, afterwards: d.rules[i].afterwards, position: d.first + i}
}

func (m *Matcher) withoutRule(d *domain) finding {
	f := finding{to: d.class, known: len(d.rules) == 0, afterwards: d.afterwards, position: d.first + len(d.rules)}
	if d.class == nil { // a domain without rules may be listed only to enable CostsAfterwards for key limits
		f.to, f.known = m.fallback, f.known && d.afterwards
	}
	return f
}

// matchesRest tests the conditions other than the path.
func (r *rule) matchesRest(pairs []Pair) bool {
	for i := range r.match {
		if !r.match[i].matches(pairs) {
			return false
		}
	}
	return true
}

func (k *keyGlob) matches(pairs []Pair) bool {
	found := false
	for i := range pairs {
		if pairs[i].Key != k.key {
			continue
		}
		if !k.matchesValue(pairs[i].Value) {
			return false
		}
		found = true
	}
	return found
}
