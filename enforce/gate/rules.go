package gate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/match"
)

// ruleSet is the compiled form of a listener's rules. It finds the charges and the backends of a request.
type ruleSet struct {
	cfg    *Config
	deps   *Deps
	biller *charging.Biller

	patterns     *match.Rules
	charges      [][]charging.Charge   // indexed by rule
	fallback     []charging.Charge     // for requests that no rule matches; nil without a default
	backendSets  []charging.BackendSet // indexed by rule; the last entry is for the default
	readsMethods bool                  // some rule matches by method
	hasPrefix    bool                  // the URL of some backend has a path
	matched      ruleCounters
}

// match fills in c.bill from the matching rules, without reading the request body.
func (s *ruleSet) match(c *call) {
	if c.Parsed.Problem == "" {
		s.biller.Prepare(&c.bill, &c.Parsed, s.chargesFor(c))
	}
}

// readsPath reports whether the path matters for the requests to a host: a rule tests it, or it follows a
// backend's prefix, which it must not leave.
func (s *ruleSet) readsPath(host string) bool { return s.hasPrefix || s.patterns.ReadPath(host) }

func havePrefix(backends []Backend) bool {
	return slices.ContainsFunc(backends, func(b Backend) bool { return b.URL != nil && strings.Trim(b.URL.Path, "/") != "" })
}

// chargesFor returns the precompiled charges of all rules that match the request. The default's
// charges come last if they apply, so that a rule's class determines the request's priority.
func (s *ruleSet) chargesFor(c *call) (charges []charging.Charge) {
	rules, unmatched := s.patterns.Match(&c.Parsed, make([]int, 0, 4)) // avoids a heap allocation
	s.matched.count(c, rules, nil)
	c.Exempt = !unmatched
	c.wait.set(s.cfg.waitOf(rules, unmatched))
	c.Backends = &s.backendSets[s.patterns.Len()]
	if len(rules) > 0 {
		c.Backends = &s.backendSets[rules[0]]
	}
	for _, i := range rules {
		charges = charging.Merge(charges, s.charges[i])
		c.Exempt = c.Exempt && s.cfg.Rules[i].Allow
	}
	c.unmatched, c.matchedRule = unmatched, len(rules) > 0
	if unmatched {
		charges = charging.Merge(charges, s.fallback)
	}
	if s.readsMethods {
		free := len(charges) == 0 && !c.Exempt
		charges = s.addOverrides(c, rules, charges)
		c.onlyOverridePays = free && len(charges) > 0
	}
	s.matched.countUnmatched(c)
	c.Denied = c.unmatched && s.fallback == nil && s.cfg.OnUnknown != UnknownAllow
	return charges
}

// addOverrides adds the charges for each method override of the request, such as
// X-HTTP-Method-Override. They come last, so that the actual method determines the request's
// priority, tenant and backends. own has the rules of the actual method.
func (s *ruleSet) addOverrides(c *call, own []int, charges []charging.Charge) []charging.Charge {
	for _, method := range s.patterns.OtherMethods(&c.Parsed) {
		rules, unmatched := s.patterns.MatchAs(&c.Parsed, method, nil)
		s.matched.count(c, rules, own)
		for _, i := range rules {
			charges = charging.Merge(charges, s.charges[i])
			c.Exempt = c.Exempt && s.cfg.Rules[i].Allow
		}
		if unmatched {
			charges = charging.Merge(charges, s.fallback)
			c.Exempt = false
			c.unmatched = true
		}
	}
	return charges
}

// tenantSource returns the setting that identifies the request's tenant, or nil if the tenant comes
// from the request's first charge. It never uses the setting of a rule that matched only through a
// method override header, because a client could then choose its tenant by sending that header.
func (s *ruleSet) tenantSource(c *call) *charging.TenantSource {
	switch {
	case c.onlyOverridePays:
		return &c.Backends.Tenant
	case c.Exempt && c.model.Tracked(): // no budget is charged, but the model call is still accounted for
		return &c.Backends.Tenant
	case c.bill.Free() && !c.Exempt: // there is no charge to take the tenant from
		return &c.Backends.Tenant
	}
	return nil
}

// keyTenant returns the request's tenant as key limits need it: either the tenant's name, or the
// header to read the name from. The request must not be exempt from limits, unless it has a tracker.
func (s *ruleSet) keyTenant(c *call) keycheck.Tenant {
	source := s.tenantSource(c)
	switch {
	case c.Parsed.Team != "":
		return keycheck.Tenant{Name: c.Parsed.Team}
	case source == nil:
		return c.bill.KeyTenant()
	case source.Client, source.Clearance && c.Parsed.Clearance != 0:
		name, _ := source.NameIn(&c.Parsed)
		return keycheck.Tenant{Name: name}
	}
	return keycheck.Tenant{Header: source.Header}
}

// freePreflight reports whether a request is a CORS preflight that passes uncharged. An
// authenticated request is always charged, because it is forwarded with the backend's API key.
func (s *ruleSet) freePreflight(f *match.Request) bool {
	return s.cfg.FreePreflights && f.AnonymousPreflight()
}

func (s *ruleSet) compileRules() error {
	var errs []error
	patterns := make([]match.Rule, len(s.cfg.Rules))
	s.hasPrefix = havePrefix(s.cfg.Backends)
	for i, r := range s.cfg.Rules {
		s.hasPrefix = s.hasPrefix || havePrefix(r.Backends)
		charges, err := s.chargesOf(r)
		if err != nil {
			errs = append(errs, fmt.Errorf("rules[%d]: %w", i, err))
		}
		s.readsMethods = s.readsMethods || len(r.Match.Methods) > 0
		patterns[i] = match.Compile(r.Match)
		s.charges = append(s.charges, charges)
	}
	if s.cfg.OnUnknown == UnknownDefault {
		var err error
		if s.fallback, err = s.chargesOf(Rule{Target: s.cfg.Default}); err != nil {
			errs = append(errs, fmt.Errorf("default: %w", err))
		}
	}
	for i, charges := range s.charges {
		allow := s.cfg.Rules[i].Allow
		patterns[i].Void = charges == nil && !allow
		cheaperThanDefault := len(charges) > 0 && len(s.fallback) > 0 && charges[0].Cost < s.fallback[0].Cost
		patterns[i].Cheap = allow || cheaperThanDefault
	}
	s.patterns = match.NewRules(patterns)
	return errors.Join(errs...)
}

// chargesOf returns all charges for a rule's requests, with the listener's settings as defaults. It
// returns nil if the requests are exempt, or if one of the budgets is missing.
func (s *ruleSet) chargesOf(r Rule) ([]charging.Charge, error) {
	if r.Allow {
		return nil, nil
	}
	if r.Charges == nil {
		r.Charges = s.cfg.Charges
	}
	if r.Target.Budget == "" && !haveBudgets(s.cfg.backendsOf(&r)) {
		// A rule that only chooses backends, a wait or a tenant needs no budget. Any other rule does.
		hasOtherPurpose := len(r.Backends) > 0 || r.Wait != 0 || r.Tenant != (charging.TenantSource{})
		if r.Target.Class != "" || !hasOtherPurpose {
			_, err := s.class(r.Target)
			return nil, err
		}
		if s.cfg.OnUnknown == UnknownDefault {
			r.Target = s.cfg.Default
		}
	}
	charges, err := s.compileCharges(r.Target, r.Charges, cmp.Or(r.Tenant, s.cfg.Tenant))
	if r.Egress.Budget == "" {
		r.Egress = s.cfg.Egress
	}
	if len(charges) > 0 && r.Egress.Budget != "" {
		if charges[0].Egress, err = s.class(r.Egress); charges[0].Egress == nil {
			return nil, err
		}
	}
	return charges, err
}

// compileCharges returns the charge for target, unless target is zero, followed by the charges for
// others. It returns nil only if one of the budgets is missing.
func (s *ruleSet) compileCharges(target Target, others []Charge, tenant charging.TenantSource) ([]charging.Charge, error) {
	first := charging.Charge{Cost: max(target.Cost, 1), Tenant: tenant.Canonical()}
	if target.Budget != "" {
		var err error
		if first.To, err = s.class(target); first.To == nil {
			return nil, err
		}
	}
	more := []charging.Charge{}
	for i, c := range others {
		to, err := s.class(Target{Budget: c.Budget, Class: c.Class})
		if err := errors.Join(err, c.Validate()); err != nil {
			return nil, fmt.Errorf("charges[%d]: %w", i, err)
		}
		units, tariff := max(c.Cost, 1), s.biller.VariableCost(charging.Terms(c))
		switch to {
		case nil:
			return nil, nil
		case first.To:
			first.Cost, first.Variable = units, tariff
		default:
			more = append(more, charging.Charge{To: to, Cost: units, Variable: tariff, Tenant: first.Tenant})
		}
	}
	if first.To == nil {
		return more, nil
	}
	return charging.Merge([]charging.Charge{first}, more), nil
}

// class returns the class that a target charges, or nil if there is none.
func (s *ruleSet) class(t Target) (*charging.Class, error) {
	limiter, index, ok := s.deps.Limits.Limiter(t.Budget, t.Class)
	if !ok && s.deps.Missing != nil {
		s.deps.Missing(t)
		t.Class = s.cfg.OnUnknown.ClassFor(s.deps.Limits, t.Budget, t.Class)
		if limiter, index, ok = s.deps.Limits.Limiter(t.Budget, t.Class); !ok {
			return nil, nil
		}
	}
	if !ok || limiter == nil {
		return nil, fmt.Errorf("no class %q in budget %q", t.Class, t.Budget)
	}
	return s.biller.Class(t.Budget, t.Class, limiter, index), nil
}
