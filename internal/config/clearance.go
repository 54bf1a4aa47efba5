package config

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/edge/page"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const minClearanceTTL, maxClearanceTTL = 10 * time.Second, 30 * 24 * time.Hour

func (c *Clearance) setting() *clearance.Config {
	if c == nil {
		return nil
	}
	return &clearance.Config{TTL: c.TTL, Challenge: c.Challenge}
}

// HasClearance reports whether a listener issues and checks clearances.
func (c *Config) HasClearance() bool {
	return slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Clearance != nil })
}

// RefusalPage is a listener's refusal_page: empty for the default, "true", "false", or a path.
type RefusalPage string

const builtInPage, noPage RefusalPage = "true", "false"

// Requested reports whether the file asks for a page. Every refused browser must then get it, whatever that costs a proxy.
func (p RefusalPage) Requested() bool { return p != "" && p != noPage }

func (p RefusalPage) isFile() bool { return p.Requested() && p != builtInPage }

// UnmarshalText parses a boolean or a path.
func (p *RefusalPage) UnmarshalText(text []byte) error {
	switch on, isBool := yamlfile.ParseBool(string(text)); {
	case !isBool:
		*p = RefusalPage(text)
	case on:
		*p = builtInPage
	default:
		*p = noPage
	}
	return nil
}

// MarshalYAML writes the form that was read.
func (p RefusalPage) MarshalYAML() (any, error) {
	if !p.isFile() {
		return p != noPage, nil
	}
	return string(p), nil
}

// Read returns the HTML of the operator's own page, or "" if there is none. The error is a [Faults].
func (p RefusalPage) Read() (string, error) {
	if !p.isFile() {
		return "", nil
	}
	const fix = "name an HTML file, or write true for the built-in page"
	wrong := func(line int, what, fix string) (string, error) {
		return "", Faults{yamlfile.Origin{File: string(p), Line: line}.Fault("refusal_page", what, fix)}
	}
	if info, err := os.Stat(string(p)); err == nil && !info.Mode().IsRegular() { // reading a pipe would block
		return wrong(1, "is not a regular file", fix)
	}
	text, err := textfile.ReadFile(string(p), page.FileBytesMax)
	if err != nil {
		what, fix := unreadable(err, fix)
		return wrong(1, what, fix)
	}
	if len(text) == 0 {
		return wrong(1, "is empty", fix)
	}
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) {
			return wrong(i+1, "is not UTF-8", "save it as UTF-8")
		}
	}
	return string(text), nil
}

func (k frontendChecker) clearance(path string, l *Listener) {
	if l.Clearance != nil {
		between(k.Report, path+".clearance.ttl", l.Clearance.TTL, minClearanceTTL, maxClearanceTTL, "write 1h")
	}
}

// clearances reports the settings that depend on a clearance, but cannot see one.
func (d *linter) clearances() {
	limits := d.c.KeyLimits
	limitsClear := false // some key limit may treat a cleared request better
	for i := range limits {
		p, path := limits[i].policy(), fmt.Sprintf("key_limits[%d]", i)
		if readsClearance(&p) {
			limitsClear = limitsClear || !p.Shadow && favorsCleared(&p)
			d.limitWithClearance(path)
		}
	}
	for i := range d.c.Listeners {
		path, l := fmt.Sprintf("listeners[%d]", i), &d.c.Listeners[i]
		d.listenerClearance(path, l, limitsClear)
		if _, err := l.ReadRefusalPage(); err != nil {
			d.warnf(path+".refusal_page", "a node does not start without this file: %v", err)
		}
	}
}

func readsClearance(p *policy.Limit) bool {
	return reads(p, policy.Clearance) || slices.ContainsFunc(p.AllMatches(), func(m policy.Match) bool { return m.Cleared != nil })
}

// favorsCleared reports whether a clearance can exempt a request from the limit, or change its class.
func favorsCleared(p *policy.Limit) bool {
	return slices.ContainsFunc(p.Matches(), func(m policy.Match) bool { return m.Cleared != nil && !*m.Cleared }) ||
		slices.ContainsFunc(p.Exceptions(), func(m policy.Match) bool { return m.Cleared != nil && *m.Cleared }) ||
		slices.ContainsFunc(p.Classes, func(c policy.Class) bool {
			return slices.ContainsFunc(c.Matches, func(m policy.Match) bool { return m.Cleared != nil })
		})
}

func (d *linter) limitWithClearance(path string) {
	if len(d.c.Listeners) > 0 && !d.c.HasClearance() {
		d.faultIf(d.hasAllFrontends(), path, "depends on a clearance, but no listener has one, so no request is cleared; fix: add clearance: {challenge: true} to a listener")
	}
	if len(d.c.Envoy) > 0 {
		d.warnf(path, "depends on a clearance, which the services for Envoy do not check, so all their requests are uncleared; replace those services with a listener that has the same limits and a clearance")
	}
}

func (d *linter) listenerClearance(path string, l *Listener, limitsClear bool) {
	var readers []string // the fields that depend on a clearance
	if l.Tenant != nil && l.Tenant.Clearance {
		readers = append(readers, path+".tenant.clearance")
	}
	for i, r := range l.Rules {
		if r.Match.Cleared != nil {
			readers = append(readers, fmt.Sprintf("%s.rules[%d].match.cleared", path, i))
		}
		if r.Tenant != nil && r.Tenant.Clearance {
			readers = append(readers, fmt.Sprintf("%s.rules[%d].tenant.clearance", path, i))
		}
	}
	if l.Clearance == nil {
		for _, at := range readers {
			d.faultf(at, "sees no cleared request, because the listener has no clearance; fix: add clearance: {challenge: true}")
		}
		return
	}
	if l.Clearance.Challenge && !limitsClear && !l.favorsCleared() {
		d.warnf(path+".clearance.challenge", "is never shown, because no rule or key limit treats a cleared request better; add a class with match: {cleared: true}")
	}
}

// favorsCleared reports whether a clearance can change a request's tenant or its charges.
func (l *Listener) favorsCleared() bool {
	byClearance := func(t *TenantSource) bool { return t != nil && t.Clearance }
	chargesOther := func(r ClassRule) bool {
		hasOtherTarget := r.Budget != "" && Target{r.Budget, r.Class} != l.Default
		return r.Allow || len(r.Charges) > 0 || hasOtherTarget
	}
	changesTenant := byClearance(l.Tenant) || slices.ContainsFunc(l.Rules, func(r ClassRule) bool { return byClearance(r.Tenant) })
	// Matching on the clearance makes a difference only if some rule charges otherwise than the default.
	matchesClearance := slices.ContainsFunc(l.Rules, func(r ClassRule) bool { return r.Match.Cleared != nil })
	changesCharges := matchesClearance && slices.ContainsFunc(l.Rules, chargesOther)
	return changesTenant || changesCharges
}

// clearanceDetails describes a listener's clearance and refusal page.
func (l *Listener) clearanceDetails() (lines []string) {
	if c := l.Clearance; c != nil {
		line := fmt.Sprintf("clearance: for %v, by a backend's %s", c.TTL, clearance.Header)
		if c.Challenge {
			line += ", or by a challenge under overload"
		}
		lines = append(lines, line)
	}
	switch l.RefusalPage {
	case "", noPage:
	case builtInPage:
		lines = append(lines, "refused browsers get the built-in page")
	default:
		lines = append(lines, "refused browsers get "+string(l.RefusalPage))
	}
	return lines
}
