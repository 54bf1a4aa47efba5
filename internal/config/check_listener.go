package config

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

const (
	maxHops          = 16
	maxJitter        = time.Minute
	maxResponse      = 24 * time.Hour
	maxBackendWeight = 1_000_000
	maxCost          = 1_000_000_000

	jitterFix = "write 0s for none, or a few seconds"
)

func (k frontendChecker) listeners() {
	checkTypicalCosts(k.Report, k.c.Budgets)
	ls := k.c.Listeners
	k.unique("listeners", len(ls), func(i int) string { return ls[i].Name })
	for i := range ls {
		k.listener(fmt.Sprintf("listeners[%d]", i), &ls[i])
	}
	k.steering()
}

func (k frontendChecker) listener(path string, l *Listener) {
	if !k.Given(path + ".listen") {
		k.Fault(path+".listen", "is missing", "write an IP address and a port, such as 0.0.0.0:8080")
	}
	k.behindCache(path, l)
	k.hops(path, l)
	for i := range l.Backends {
		k.backend(fmt.Sprintf("%s.backends[%d]", path, i), &l.Backends[i])
	}
	k.masked(path+".trusted_peers", l.TrustedPeers)
	k.masked(path+".proxy_protocol_from", l.ProxyProtocolFrom)
	between(k.Report, path+".retry_jitter", l.RetryJitter, 0, maxJitter, jitterFix)
	between(k.Report, path+".response_timeout", l.ResponseTimeout, 1, maxResponse, "write 60s")
	k.headers(path+".add_headers", l.AddHeaders)
	k.addable(path+".add_headers", l.AddHeaders)
	k.forwardAuth(path, l)
	k.listenerQuota(path, l)
	if k.listenerBudget(path, l) && (l.Default != Target{} || !allHaveBudgets(l.Backends)) {
		k.listenerDefault(path, l)
	}
	k.tls(path+".tls", &l.TLS)
	k.limits(path+".limits", &l.Limits)
	k.floodLimits(path+".limits", l)
	between(k.Report, path+".retry.attempts", l.Retry.Attempts, 0, maxAttempts, "write 1, or 0 for none")
	k.tenant(path+".tenant", l.Tenant, l.Auth != nil)
	k.egress(path+".egress", l.Egress)
	for i := range l.Rules {
		k.rule(fmt.Sprintf("%s.rules[%d]", path, i), l, &l.Rules[i])
		k.tenant(fmt.Sprintf("%s.rules[%d].tenant", path, i), l.Rules[i].Tenant, l.Auth != nil)
	}
	k.costs(path, l)
	k.routing(path, l)
	k.concurrencyAndShed(path, l)
	k.waits(path, l)
	k.clearance(path, l)
	k.gateway(path, l)
	k.trust(path, l)
}

// listenerBudget copies the listener's budget to its default and to the rules that name none. It
// returns false after an error that makes validating the default pointless.
func (k frontendChecker) listenerBudget(path string, l *Listener) bool {
	if l.Budget == "" {
		return true
	}
	for i := range l.Rules {
		if !l.Rules[i].Allow {
			l.Rules[i].Budget = cmp.Or(l.Rules[i].Budget, l.Budget)
		}
	}
	if !k.known(path+".budget", "budget", l.Budget, namesOf(k.c.Budgets)) {
		return false
	}
	if l.Default == (Target{}) {
		if l.OnUnknown != ToDefault {
			return true
		}
		if classes := namesOf(k.c.budget(l.Budget).Classes); len(classes) > 1 {
			k.Fault(path+".budget", fmt.Sprintf("%s has %d classes, and the listener does not say which one to charge", l.Budget, len(classes)),
				fmt.Sprintf("add default: {class: %s}", classes[len(classes)-1]))
			return false
		}
	}
	l.Default.Budget = cmp.Or(l.Default.Budget, l.Budget)
	return true
}

// classOrOnly returns class, or the budget's only class if none is written.
func (c *Config) classOrOnly(budget, class string) string {
	if b := c.budget(budget); class == "" && b != nil && len(b.Classes) == 1 {
		return b.Classes[0].Name
	}
	return class
}

func (k frontendChecker) backend(path string, b *Backend) {
	u, err := url.Parse(b.URL)
	switch {
	case b.URL == "":
		k.Fault(path+".url", "is missing", "write http://HOST:PORT or https://HOST:PORT")
	case err != nil || !slices.Contains([]string{"http", "https", "h2c"}, u.Scheme) || u.Hostname() == "":
		k.Fault(path+".url", fmt.Sprintf("%q is not an HTTP URL", b.URL), "write http://HOST:PORT or https://HOST:PORT")
	default:
		k.backendPath(path+".url", u)
	}
	between(k.Report, path+".weight", b.Weight, 1, maxBackendWeight, "write a whole number from 1; remove a backend that should get nothing")
}

// forwardAuth validates the forward-auth check, which is enabled by default on a listener without
// backends.
func (k frontendChecker) forwardAuth(path string, l *Listener) {
	if len(l.Backends) == 0 && !k.Given(path+".check.enabled") {
		l.Check.Enabled = true
	}
	switch {
	case len(l.Backends) > 0 || l.Check.Enabled || k.Bad(path+".backends"):
	case l.Quota.Enabled:
		k.Fault(path+".check.enabled", "is false, but a listener for quotas always has the check", "remove it")
	default:
		k.Fault(path+".check.enabled", "is false and there are no backends: the listener would do nothing", "list backends, or enable the check")
	}
	if !strings.HasPrefix(l.Check.Path, "/") || strings.ContainsAny(l.Check.Path, "*?# ") {
		k.Fault(path+".check.path", fmt.Sprintf("%q is not a path", l.Check.Path), "write /v1/check")
	}
	between(k.Report, path+".check.refusal_status", l.Check.RefusalStatus, 400, 499, "write 403 for nginx, 429 for Traefik and Caddy")
}

// listenerDefault offers no on_unknown to a listener with charges, because only a default makes the requests
// that match no rule pay them.
func (k frontendChecker) listenerDefault(path string, l *Listener) {
	missing := l.OnUnknown == ToDefault && l.Default == Target{} && !k.Given(path+".default")
	if missing && l.hasCharges() && len(k.c.Budgets) > 0 {
		k.Fault(path+".default", "is missing", "write "+k.c.defaultFor(l))
		return
	}
	k.onUnknown(path, &l.OnUnknown, &l.Default)
}

func (l *Listener) hasCharges() bool { return len(l.Charges) > 0 || l.Egress != nil }

// defaultFor proposes a default. It avoids the budget of egress, which would refuse requests while downloads
// use it up.
func (c *Config) defaultFor(l *Listener) string {
	b := c.budget(cmp.Or(l.Default.Budget, l.Budget))
	if b == nil && len(l.Charges) > 0 {
		return "default: {" + c.shortest(Target{l.Charges[0].Budget, l.Charges[0].Class}).fields() + "}"
	}
	if i := slices.IndexFunc(c.Budgets, func(b Budget) bool { return b.Limit.Unit == Requests }); b == nil && i >= 0 {
		b = &c.Budgets[i]
	}
	if b == nil {
		return "default: {budget: requests}, and add {name: requests, limit: 1M/s} to budgets"
	}
	return "default: {" + c.lowestClass(b).fields() + "}"
}

// onUnknown validates how a frontend handles requests that match no rule.
func (k frontendChecker) onUnknown(path string, choice *OnUnknown, t *Target) {
	given := *t != Target{} || k.Given(path+".default")
	switch {
	case given:
		t.Class = k.c.classOrOnly(t.Budget, t.Class)
		k.target(path+".default", t.Budget, t.Class)
	case *choice != ToDefault:
	case len(k.c.Budgets) == 0 && k.Given("key_limits"): // only key limits exist, so there is no class to charge
		*choice = Allow
	case k.Given("key_limits"):
		k.Fault(path+".default", "is missing", "write default: {budget: ..., class: ...}, or on_unknown: allow to apply only key_limits")
	default:
		k.Fault(path+".default", "is missing", "write default: {budget: ..., class: ...}, or on_unknown: deny")
	}
}

// target checks a reference to a class.
func (k frontendChecker) target(path, budget, class string) {
	if k.known(path+".budget", "budget", budget, namesOf(k.c.Budgets)) {
		k.known(path+".class", "class", class, namesOf(k.c.budget(budget).Classes))
	}
}

func (k frontendChecker) rule(path string, l *Listener, r *ClassRule) {
	k.ruleMatch(path+".match", &r.Match, r.use())
	if r.Allow {
		k.allowsOnly(path, r.Cost, "budget", "class", "tenant", "charges", "egress", "wait", "backends")
		return
	}
	// Choosing a backend must not lift the origin's limit, so such a rule pays what unmatched requests pay.
	onlyRoutes := !k.Given(path+".budget") && l.onlyRoutes(r)
	if onlyRoutes && l.OnUnknown == ToDefault && cmp.Or(r.Budget, l.Default.Budget) == l.Default.Budget {
		r.Budget, r.Class = l.Default.Budget, l.Default.Class
		return
	}
	r.Class = k.c.classOrOnly(r.Budget, r.Class)
	if r.Budget != "" || !onlyRoutes && !allHaveBudgets(l.backendsOf(r)) {
		k.target(path, r.Budget, r.Class)
	}
	between(k.Report, path+".cost", r.Cost, 1, maxCost, "write a whole number from 1")
	k.egress(path+".egress", r.Egress)
}

// onlyRoutes reports whether a rule sets backends, wait or tenant, and says nothing about costs.
func (l *Listener) onlyRoutes(r *ClassRule) bool {
	routes := len(r.Backends) > 0 || r.Wait != nil || r.Tenant != nil
	setsCosts := r.Class != "" || r.Cost != 1 || len(r.Charges) > 0 || r.Egress != nil
	return routes && !setsCosts && !slices.ContainsFunc(l.backendsOf(r), Backend.hasBudgets)
}

// masked rejects a CIDR with host bits set, because either its address or its length is a typo.
func (k frontendChecker) masked(path string, networks []netip.Prefix) {
	for i, p := range networks {
		if p.IsValid() && p != p.Masked() {
			k.Fault(fmt.Sprintf("%s[%d]", path, i), fmt.Sprintf("%v has bits set beyond its prefix length", p), fmt.Sprintf("write %v", p.Masked()))
		}
	}
}

// addable rejects add_headers entries that control response framing, or that the node sets itself.
func (k frontendChecker) addable(path string, header map[string]string) {
	for name := range header {
		switch http.CanonicalHeaderKey(name) {
		case "Connection", "Content-Length", "Content-Type", "Date", "Retry-After", "Trailer", "Transfer-Encoding", "Upgrade":
			k.Fault(yamlfile.Join(path, name), "is set by the node itself", "remove it")
		}
	}
}

func (k frontendChecker) headers(path string, header map[string]string) {
	first := map[string]string{}
	for name, value := range header {
		canonical := http.CanonicalHeaderKey(name)
		other, again := first[canonical]
		first[canonical] = name
		at := yamlfile.Join(path, name)
		switch {
		case !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value):
			k.Fault(at, "is not an HTTP header", "write NAME: VALUE, such as X-Verified: \"1\"")
		case again:
			k.Fault(path, fmt.Sprintf("%s and %s are the same header", min(name, other), max(name, other)), "keep one of them")
		}
	}
}
