package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/config/respell"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This file warns about key limits that a client escapes by what it sends, unless a limit for each address remains.

// forgery is how a client makes a request for any resource meet a match.
type forgery uint8

const (
	noForgery forgery = iota
	byValue           // of a header, cookie or parameter
	byHost            // most origins serve their default site under any name
	bySuffix          // many routers ignore the end of /login.css
)

// forgeryOf returns how any client can make requests that match m meet the exception e. A trusted proxy does not
// change that, because it passes on its clients' headers unless it is told otherwise.
func forgeryOf(m, e *matchspec.Match) forgery {
	headers := len(e.Headers)
	if _, host := e.Headers["Host"]; host {
		headers--
	}
	start, _, hasStar := strings.Cut(e.Path, "*")
	ownStart, _, _ := strings.Cut(m.Path, "*")
	switch {
	case len(e.Networks) > 0, e.Cleared != nil && *e.Cleared:
		return noForgery
	case headers+len(e.WithoutHeaders)+len(e.Cookies)+len(e.Query) > 0:
		return byValue
	case !matchspec.PatternCovers(e.Path, cmp.Or(m.Path, "/*")):
		if hasStar && strings.HasPrefix(cmp.Or(ownStart, "/"), start) {
			return bySuffix
		}
		return noForgery // the operator has named the resources
	case !matchspec.PatternCovers(hostPatternOf(e), hostPatternOf(m)):
		return byHost
	}
	return noForgery
}

func hostPatternOf(m *matchspec.Match) string {
	return hostname.Pattern(cmp.Or(m.Host, m.Headers["Host"]))
}

// fix says how to narrow a match that has this forgery.
func (f forgery) fix() string {
	if f == bySuffix {
		return "begin its path with a folder, such as /static/*"
	}
	return "add network to it"
}

// forgeableExemption is forgeableExceptions for a rule with allow. Rules with other headers than Host need
// trusted_peers.
func (d *linter) forgeableExemption(path string, written *Match) {
	m := written.Spec().WithCanonicalHeaders()
	switch how := forgeryOf(&matchspec.Match{}, &m); {
	case len(m.Cookies)+len(m.Query) > 0 && len(m.Networks)+len(m.Headers) == 0:
		d.warnf(path, "lets any client exempt itself from all limits with a cookie or a parameter; add network, unless the value is a secret")
	case how == byHost:
		d.warnf(path, "lets any client exempt itself from all limits by naming this host, if your origin serves the same site under any name; %s", how.fix())
	case how == bySuffix:
		d.warnf(path, "lets any client exempt itself from all limits by the end of a path, if your origin ignores it, as many do in /login.css; %s", how.fix())
	}
}

// boundedPerAddress reports whether a limit other than l gives each address an amount for all requests that
// match m, whatever headers, cookies and parameters they have besides.
func (d *linter) boundedPerAddress(l *scopedLimit, m matchspec.Match) bool {
	return slices.ContainsFunc(d.scopedLimits(), func(other scopedLimit) bool {
		bounds := len(other.Default.Amounts) > 0 || other.Default.Blocked
		if other.Name == l.Name || !other.enforced() || !bounds || !perAddress(&other.Limit) {
			return false
		}
		return slices.ContainsFunc(other.matches, func(o matchspec.Match) bool {
			o.ExceptNetworks = nil // the operator has chosen those clients
			forgeable := func(e *matchspec.Match) bool { return forgeryOf(&o, e) != noForgery }
			return o.Covers(&m) && !exceptsAny(&o, &m, forgeable)
		})
	})
}

func (d *linter) forgeableExceptions(l *scopedLimit) {
	for i, m := range l.matches {
		for j, e := range m.Except {
			at := entryPath(d.Report, entryPath(d.Report, l.path+".match", i)+".except", j)
			excepted, _ := m.Intersect(&e)
			how := forgeryOf(&m, &e)
			if !l.Shadow && how != noForgery && !d.hasReferencedValue(at, new(l.written.Match[i].Except[j].Spec())) && !d.boundedPerAddress(l, excepted) {
				d.warnAs("forgeable exception", at, fmt.Sprintf("any client can escape %s by sending a request that meets this exception, unless your proxy or origin prevents that; "+
					"%s, or keep a higher limit for each address, such as %s", l.Name, how.fix(), l.ceiling(m)))
			}
		}
	}
}

// hasReferencedValue reports whether a pattern of the match at path is from a variable or a file, and so
// probably a secret that clients do not know.
func (d *linter) hasReferencedValue(path string, m *matchspec.Match) bool {
	for field, patterns := range map[string]map[string]string{"header": m.Headers, "cookie": m.Cookies, "query": m.Query} {
		for name := range patterns {
			if _, referenced := d.References().Written(path + "." + field + "." + name); referenced {
				return true
			}
		}
	}
	return false
}

// isCeiling reports whether l is probably there for the clients that escape another limit, and so is meant to be generous.
func (d *linter) isCeiling(l *policy.Limit) bool {
	escapable := func(m matchspec.Match) bool {
		return len(m.Headers) > 0 || slices.ContainsFunc(m.Except, func(e matchspec.Match) bool { return forgeryOf(&m, &e) != noForgery })
	}
	return perAddress(l) && slices.ContainsFunc(d.scopedLimits(), func(other scopedLimit) bool {
		return other.Name != l.Name && slices.ContainsFunc(other.matches, escapable)
	})
}

func perAddress(l *policy.Limit) bool {
	return slices.Equal(l.Per, []policy.Source{{From: policy.Client}})
}

// ceiling returns a key limit for each address that covers the requests of m, in YAML.
func (l *scopedLimit) ceiling(m matchspec.Match) string {
	const factor = 10 // leaves room for the clients behind one address
	amount := policy.Amount{Units: 1000, Period: time.Minute}
	if len(l.Default.Amounts) > 0 && l.Unit == "" {
		amount = l.Default.Amounts[0]
		amount.Units = min(amount.Units, policy.MaxUnits/factor) * factor
	}
	match := ""
	if scope := (respell.Conditions{Methods: m.Methods, Host: m.Host, Path: m.Path}); len(scope.Fields()) > 0 {
		match = ", match: " + scope.String()
	}
	return fmt.Sprintf("{name: each-address, per: {client: true}%s, limit: %v}", match, amount)
}

// optionalHeaders warns if the clients of a listener that names no proxy escape a limit by leaving out a
// header.
func (d *linter) optionalHeaders(limit int, listener string) {
	l := &d.scopedLimits()[limit]
	for i, m := range l.matches {
		// A limit for crawlers can only be meant for those that name themselves.
		names := slices.DeleteFunc(slices.Collect(maps.Keys(m.Headers)), func(name string) bool { return name == "Host" || name == "User-Agent" })
		if len(names) == 0 {
			continue
		}
		escaping := m
		if m.Headers[names[0]] == "*" && len(names) == 1 {
			escaping.Headers = maps.Clone(m.Headers)
			delete(escaping.Headers, names[0])
			escaping.WithoutHeaders = slices.Concat(m.WithoutHeaders, names)
		} else {
			escaping.Headers = nil
		}
		if !d.boundedPerAddress(l, escaping) {
			d.warnf(entryPath(d.Report, l.path+".match", i)+".header", "any client of listener %s escapes this limit by leaving the header out; "+
				"add a limit for each address that covers those requests, or let your own proxy set the header, and name the proxy in trusted_peers", listener)
		}
	}
}
