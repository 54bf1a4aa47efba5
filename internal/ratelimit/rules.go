package ratelimit

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// Rule presents a limit of the configuration tree as a key limit, so that `subak top`, `subak key`
// and the access log can identify its callers. The rule's name is its path, such as shop.user. A
// caller's key consists of the values of those descriptor entries for which the configuration does
// not specify a fixed value (the open entries).
//
// In addition, each domain has one catch-all rule for descriptors that supply their own limit and
// match no configured limit. That rule has the domain's name, and its keys are entire descriptors,
// such as user=ada,path=/cart.
type Rule struct {
	*keylimit.Entry
	set      *ruleSet
	treeRule tree.Rule // zero for the rule of a domain
	domain   string
	steps    []tree.Step
	public   bool // the rule's keys are not secret, and may be displayed
}

// ruleSet caches the rules of one configuration tree and one key-hashing secret. Rules are created
// on demand, because a tree may be huge.
type ruleSet struct {
	service *Service
	tree    *tree.Tree
	sums    *keylimit.Sums
	rules   sync.Map // *Rule by tree.Rule
	domains sync.Map // *Rule by name
}

// rules returns the current rule set, or nil if the service is not ready to evaluate calls.
func (s *Service) rules() *ruleSet {
	t, sums := s.Tree(), s.deps.Keys.Sums()
	if t == nil || sums == nil {
		return nil
	}
	set := s.ruleSet.Load()
	if set == nil || set.tree != t || set.sums != sums {
		set = &ruleSet{service: s, tree: t, sums: sums}
		s.ruleSet.Store(set)
	}
	return set
}

// Rules yields the name of every rule, with a function that returns the rule. The per-domain rules
// come last.
func (s *Service) Rules() iter.Seq2[string, func() *Rule] {
	return func(yield func(string, func() *Rule) bool) {
		set := s.rules()
		if set == nil {
			return
		}
		for r := range set.tree.Rules() {
			if !yield(r.Path(), func() *Rule { return set.ofTree(r) }) {
				return
			}
		}
		for _, domain := range set.tree.Domains() {
			if !yield(domain, func() *Rule { return set.ofDomain(domain) }) {
				return
			}
		}
	}
}

func (set *ruleSet) ofTree(treeRule tree.Rule) *Rule {
	if r, ok := set.rules.Load(treeRule); ok {
		return r.(*Rule)
	}
	r := &Rule{set: set, treeRule: treeRule, public: true}
	r.domain, r.steps = treeRule.Steps()
	l := policy.Limit{Name: treeRule.Path(), Default: allowedBy(treeRule.Limit()), Shadow: treeRule.Limit().Shadow}
	for _, step := range r.steps {
		if step.Open {
			l.Per = append(l.Per, policy.Source{From: policy.Descriptor, Name: step.Key})
			isAddress := step.Key == "remote_address" || step.Key == "masked_remote_address"
			mayShowValue := set.service.deps.Names || step.Fixed || step.InMetrics || isAddress
			r.public = r.public && mayShowValue // one value that may be a secret hides the entire key
		}
	}
	r.Entry = set.sums.Describe(l)
	set.rules.Store(treeRule, r)
	return r
}

func (set *ruleSet) ofDomain(domain string) *Rule {
	if r, ok := set.domains.Load(domain); ok {
		return r.(*Rule)
	}
	domain = strings.Clone(domain) // may be a substring of a request buffer
	l := policy.Limit{Name: domain, Per: []policy.Source{{From: policy.Descriptor}}}
	r := &Rule{Entry: set.sums.Describe(l), set: set, domain: domain, public: set.service.deps.Names}
	set.domains.Store(domain, r)
	return r
}

// of returns the rule of a descriptor in a known domain.
func (set *ruleSet) of(domain string, entries []tree.Entry) (*Rule, tree.Match) {
	m := set.tree.Match(domain, entries)
	if m.Limit == nil {
		return set.ofDomain(domain), m
	}
	return set.ofTree(m.Rule()), m
}

// IsDomain reports whether r is a domain's catch-all rule, for callers that supply their own
// limits.
func (r *Rule) IsDomain() bool { return r.steps == nil }

// Public reports whether the rule's keys may be shown. Otherwise they may be secrets.
func (r *Rule) Public() bool { return r.public }

// appendKey appends the text of the caller's key to the buffer to. entries is a descriptor that
// matches this rule.
func (r *Rule) appendKey(to []byte, entries []tree.Entry) []byte {
	from := len(to)
	for i, e := range entries {
		switch {
		case r.IsDomain():
			to = policy.AppendPart(append(append(to, e.Key...), '='), e.Value)
		case r.steps[i].Open && r.steps[i].Fixed:
			to = policy.AppendPart(to, r.steps[i].Value)
		case r.steps[i].Open:
			to = policy.AppendPart(to, e.Value)
		}
	}
	return to[:max(from, len(to)-len(policy.Separator))]
}

// Find returns the caller for a key that an operator has typed. The key is either the values that
// distinguish the rule's callers, such as ada, or an entire descriptor, such as user=ada. If r is a
// domain's catch-all rule, the result belongs to whichever rule the descriptor matches. The error
// does not quote the key, which may be secret.
func (r *Rule) Find(key string) (Caller, error) {
	entries := r.entriesOf(key)
	if entries == nil && r.IsDomain() {
		return Caller{}, fmt.Errorf("%s is a domain, so the key is a whole descriptor; fix: write it as KEY=VALUE, with commas between its entries", r.Name)
	} else if entries == nil {
		return Caller{}, fmt.Errorf("a key of %s has one value for each of: %s; fix: write those with commas between them, and %%2C for a comma in a value", r.Name, r.DescribeKey())
	}
	found, m := r.set.of(r.domain, entries)
	switch {
	case r.IsDomain() || found.treeRule == r.treeRule:
	case found.IsDomain():
		return Caller{}, fmt.Errorf("that key does not match %s; fix: see subak top for the limits that refuse callers", r.Name)
	default:
		return Caller{}, fmt.Errorf("another limit comes before %s for that key; fix: give the domain, %s, and the whole descriptor as KEY=VALUE", r.Name, r.domain)
	}
	text := found.appendKey(nil, entries)
	c := Caller{Rule: found, Key: found.Hash(text), counter: m.AppendCounter(nil)}
	if found.public {
		c.Text = string(text)
	}
	return c, nil
}

// entriesOf parses a typed key, given as values or as KEY=VALUE pairs, into descriptor entries. It
// returns nil if the key is invalid.
func (r *Rule) entriesOf(key string) (entries []tree.Entry) {
	unescape := strings.NewReplacer("%2C", policy.Separator, "%2c", policy.Separator, "%25", "%").Replace
	parts := strings.Split(key, policy.Separator)
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
		name, value, isPair := strings.Cut(parts[i], "=")
		isExpectedName := r.IsDomain() || i < len(r.steps) && name == r.steps[i].Key // a domain's rule accepts any descriptor
		if isPair && isExpectedName {
			entries = append(entries, tree.Entry{Key: name, Value: unescape(value)})
		}
	}
	if len(entries) == len(parts) && (r.IsDomain() || len(entries) == len(r.steps)) {
		return entries
	}
	entries = nil
	if r.IsDomain() || len(parts) != len(r.Per) {
		return nil
	}
	for _, step := range r.steps {
		if step.Open {
			step.Value = unescape(strings.TrimPrefix(parts[0], step.Key+"="))
			parts = parts[1:]
		}
		entries = append(entries, step.Entry)
	}
	return entries
}

func amountOf(l *tree.Limit) policy.Amount {
	a := policy.Amount{Units: int64(l.Requests)}
	switch l.Unit {
	case tree.Day:
		a.Calendar = calendar.Day
	case tree.Month:
		a.Calendar = calendar.Month
	default:
		a.Period = time.Duration(l.Unit.Seconds()) * time.Second
	}
	return a
}

func allowedBy(l *tree.Limit) policy.Allowed {
	if l.Unlimited || l.Requests == 0 {
		return policy.Allowed{Blocked: !l.Unlimited}
	}
	return policy.Allowed{Amounts: []policy.Amount{amountOf(l)}}
}

// unitOf returns the protocol's time unit for the amount's period, or 0 if there is none.
func unitOf(a policy.Amount) tree.Unit {
	for u := tree.Second; u <= tree.Week; u++ {
		if amountOf(&tree.Limit{Unit: u}).Compare(a) == 0 || a.Period == time.Duration(u.Seconds())*time.Second {
			return u
		}
	}
	return 0
}

// CheckOverride returns an error if an override cannot be expressed in a response of the rate limit
// protocol.
func CheckOverride(a policy.Allowed) error {
	if len(a.Amounts) > 1 || slices.ContainsFunc(a.Amounts, func(a policy.Amount) bool { return unitOf(a) == 0 || a.Units > math.MaxUint32 }) {
		return errors.New("a limit of ratelimit is one amount below 2^32 for a unit of its protocol; fix: write one amount per s, min, hour, day, week, month or 365d")
	}
	return nil
}

// applyOverride returns l with the amount of an override. The name, metadata and modes of l are
// kept.
func applyOverride(l tree.Limit, a *policy.Allowed) tree.Limit {
	l.Unlimited = false
	switch {
	case a.Blocked:
		l.Requests, l.Unit = 0, cmp.Or(l.Unit, tree.Second)
	case len(a.Amounts) == 0:
		l.Unlimited, l.Unit = true, 0
	case CheckOverride(*a) == nil:
		l.Requests, l.Unit = uint32(a.Amounts[0].Units), unitOf(a.Amounts[0])
	default: // the protocol cannot express this override, which was meant for a key limit of the same name, so ignore it
		l.Unlimited = l.Unit == 0
	}
	return l
}
