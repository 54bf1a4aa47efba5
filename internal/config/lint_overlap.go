package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/config/respell"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This file lints key limits in pairs. Every limit that matches a request applies to it, whereas in most
// proxies and frameworks the most specific one replaces the others.

// scopedLimit is a key limit in the form in which it is compared with others.
type scopedLimit struct {
	policy.Limit
	path    string
	written *KeyLimit
	// matches has at least one entry, and its headers are in canonical form.
	matches []matchspec.Match
}

// scopedLimits returns the key limits in the order of the file.
func (d *linter) scopedLimits() []scopedLimit {
	if d.scoped != nil {
		return d.scoped
	}
	for i := range d.c.KeyLimits {
		l := &d.c.KeyLimits[i]
		s := scopedLimit{Limit: l.policy(), path: fmt.Sprintf("key_limits[%d]", i), written: l}
		for k := range l.Match {
			s.matches = append(s.matches, l.Match[k].Spec().WithCanonicalHeaders())
		}
		if len(s.matches) == 0 {
			s.matches = []matchspec.Match{{}}
		}
		d.scoped = append(d.scoped, s)
	}
	return d.scoped
}

// enforced reports whether the limit refuses requests, and counts each of them.
func (l *scopedLimit) enforced() bool {
	return !l.Shadow && !l.OnlyCallers() && len(l.CountStatus) == 0
}

func (d *linter) limitsTogether() {
	all := d.scopedLimits()
	for i := range all {
		l := &all[i]
		for j := range all {
			if i != j && d.outOfReach(l, &all[j]) {
				break
			}
		}
		d.forgeableExceptions(l)
		d.sharedEmptyKey(l)
	}
}

// outOfReach warns, and returns true, if wide keeps every key of l below what l allows it.
func (d *linter) outOfReach(l, wide *scopedLimit) bool {
	if !l.enforced() || !wide.enforced() || !wide.countsAllOf(l) {
		return false
	}
	allowed, lower, found := wide.below(&l.Limit)
	if !found {
		return false
	}
	what := fmt.Sprintf("%s is out of reach: every limit that matches a request applies, and %s allows the same key only %s", allowed, wide.Name, lower.Format(wide.Unit))
	d.warnAs("out of reach", l.path+".limit", what+"; "+exceptionFix(l, wide))
	return true
}

// countsAllOf reports whether l counts all requests of each key of narrow under one key, at the same cost,
// and with one amount for all keys.
func (l *scopedLimit) countsAllOf(narrow *scopedLimit) bool {
	sameCost := l.Unit == narrow.Unit && l.CostOf == narrow.CostOf
	if !sameCost || len(l.Plans) > 0 || l.written.KeysFile != "" || !every(l.Per, func(s policy.Source) bool { return slices.Contains(narrow.Per, s) }) {
		return false
	}
	bitsV4 := func(l *scopedLimit) int { return cmp.Or(l.IPv4Prefix, policy.MaxIPv4Prefix) }
	splitsNetworks := reads(&l.Limit, policy.Client) && bitsV4(l) > bitsV4(narrow)
	hasAmountsByHost := l.PerHost() && len(l.Keys) > 0
	if splitsNetworks || hasAmountsByHost {
		return false
	}
	return every(narrow.matches, func(n matchspec.Match) bool {
		return slices.ContainsFunc(l.matches, func(m matchspec.Match) bool {
			return m.Covers(&n) && !exceptsAny(&m, &n, func(*matchspec.Match) bool { return true })
		})
	})
}

// exceptsAny reports whether one of the selected exceptions of m may apply to a request that matches o.
func exceptsAny(m, o *matchspec.Match, selected func(*matchspec.Match) bool) bool {
	return slices.ContainsFunc(m.Except, func(e matchspec.Match) bool {
		both, overlap := e.Intersect(o)
		return overlap && selected(&e) && !slices.ContainsFunc(o.Except, func(own matchspec.Match) bool { return own.Covers(&both) })
	})
}

// below finds an amount of l that admits less, within the period of one of narrow's amounts, than that
// amount. A burst is not counted if the period is at least as long, because it cannot be repeated.
func (l *scopedLimit) below(narrow *policy.Limit) (allowed string, lower policy.Amount, found bool) {
	// Such a limit can only be meant as an exemption.
	onlyUnlimited := len(narrow.Default.Amounts)+len(narrow.Keys)+len(narrow.Plans) == 0 && !narrow.Default.Blocked && narrow.Concurrent == 0
	for _, own := range l.Default.Amounts {
		if onlyUnlimited {
			return narrow.Default.String(), own, true
		}
		for _, a := range narrow.Default.Amounts {
			most := float64(max(own.Units, l.Burst))
			if periods := float64(lengthOf(a)) / float64(lengthOf(own)); periods >= 1 {
				most = float64(own.Units) * periods
			}
			if most < float64(a.Units) {
				return a.Format(narrow.Unit), own, true
			}
		}
	}
	return "", policy.Amount{}, false
}

// exceptionFix says how to take the requests of l out of wide.
func exceptionFix(l, wide *scopedLimit) string {
	if every(wide.matches, func(m matchspec.Match) bool {
		return slices.ContainsFunc(l.matches, func(own matchspec.Match) bool { return own.Covers(&m) })
	}) {
		return fmt.Sprintf("raise the amount of %s, or remove one of the two", wide.Name)
	}
	var exceptions []string
	for _, m := range l.matches {
		if len(m.Except) > 0 { // an exception can have none
			return fmt.Sprintf("list the requests of %s under except in the match of %s", l.Name, wide.Name)
		}
		exceptions = append(exceptions, respell.Conditions(m).String())
	}
	text := exceptions[0]
	switch {
	case slices.ContainsFunc(l.matches, mayHaveSecret):
		text = "THE MATCH OF " + l.Name
	case len(exceptions) > 1:
		text = "[" + strings.Join(exceptions, ", ") + "]"
	}
	switch m := wide.matches[0]; {
	case len(wide.matches) > 1:
		return fmt.Sprintf("in each match of %s, add except: %s", wide.Name, text)
	case len(m.Except) > 0:
		return fmt.Sprintf("in the match of %s, add to the list under except: %s", wide.Name, text)
	case m.IsEmpty():
		return fmt.Sprintf("in %s, add match: {except: %s}", wide.Name, text)
	}
	return fmt.Sprintf("in the match of %s, add except: %s", wide.Name, text)
}

// mayHaveSecret reports whether a pattern of m must stay out of the log, to which warnings go.
func mayHaveSecret(m matchspec.Match) bool {
	return slices.ContainsFunc([]map[string]string{m.Headers, m.Cookies, m.Query}, func(patterns map[string]string) bool {
		return !every(slices.Collect(maps.Values(patterns)), func(pattern string) bool { return pattern == "*" })
	})
}

// sharedEmptyKey warns about a limit per header, cookie or parameter that also counts the requests without
// one, although another limit is written for just those.
func (d *linter) sharedEmptyKey(l *scopedLimit) {
	if !l.enforced() || len(l.Per) != 1 || l.Default.Blocked {
		return
	}
	if _, chosen := l.Keys[""]; chosen {
		return
	}
	key := l.Per[0]
	for i, m := range l.matches {
		excepted := slices.ContainsFunc(m.Except, func(e matchspec.Match) bool { return forbids(&e, key) })
		if requires(&m, key) || excepted {
			continue
		}
		for _, other := range d.scopedLimits() {
			if other.Name != l.Name && slices.ContainsFunc(other.matches, func(o matchspec.Match) bool { return isOnlyForThoseWithout(&o, key) && m.Overlaps(&o) }) {
				d.warnf(entryPath(d.Report, l.path+".match", i), "also applies to the requests without the %v, for which %s is written, and they all share one count here; add %s: %s to this limit's match",
					key, other.Name, key.From, respell.Mapping(map[string]string{key.Name: "*"}))
				return
			}
		}
	}
}

// requires reports whether m requires a header, cookie or parameter.
func requires(m *matchspec.Match, s policy.Source) bool {
	_, required := map[policy.From]map[string]string{policy.Header: m.Headers, policy.Cookie: m.Cookies, policy.Query: m.Query}[s.From][s.Name]
	return required
}

func forbids(m *matchspec.Match, s policy.Source) bool {
	return s.From == policy.Header && slices.Contains(m.WithoutHeaders, http.CanonicalHeaderKey(s.Name))
}

// isOnlyForThoseWithout reports whether m is for the requests that lack a header, cookie or parameter.
func isOnlyForThoseWithout(m *matchspec.Match, s policy.Source) bool {
	return forbids(m, s) || slices.ContainsFunc(m.Except, func(e matchspec.Match) bool { return requires(&e, s) })
}

// beyondBudget warns about a key limit that allows one key more than the budget that all requests pay.
func (d *linter) beyondBudget(path string, l *policy.Limit) {
	b := d.c.commonBudget()
	if b == nil || l.Shadow || l.Unit != "" || l.CostOf != "" || d.isCeiling(l) {
		return
	}
	for _, a := range l.Default.Amounts {
		// Add one, because parsing has rounded the rate down.
		if a.Period > 0 && unitsIn(b.Limit.Rate, max(a.Period, b.BurstInForce()))+1 < a.Units {
			d.warnf(path+".limit", "%v is out of reach: budget %s allows only %v for all keys together; "+
				"lower this amount or, if the backend can take more, raise the budget's limit", a, b.Name, b.Limit)
			return
		}
	}
}

// commonBudget returns the budget in requests that every request at this node pays unless it is exempt, or nil.
func (c *Config) commonBudget() *Budget {
	if len(c.Listeners) == 0 || len(c.Envoy) > 0 || c.LimitAPI != nil {
		return nil
	}
	name := c.Listeners[0].Default.Budget
	pays := func(l Listener) bool {
		return l.OnUnknown != Allow && l.Default.Budget == name && every(l.Rules, func(r ClassRule) bool { return r.Allow || r.Budget == name })
	}
	if b := c.budget(name); b != nil && !b.Shadow && b.Limit.Unit == Requests && every(c.Listeners, pays) {
		return b
	}
	return nil
}
