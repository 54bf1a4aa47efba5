package keycheck

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Tenant says where a request's tenant is found.
type Tenant struct {
	Header string // in canonical form
	Name   string // used if Header is empty
}

// AddRequest adds the keys of an HTTP request. The request must be well formed (f.Problem is
// empty).
func (ks *keySet) AddRequest(f *match.Request, tenant Tenant) {
	ks.noPreflight = f.Method != http.MethodOptions
	for i := range ks.byHost.Find(f.Hostname).All {
		l := &ks.limits[i]
		if !l.matchesRequest(f) {
			continue
		}
		it, from := ks.itemOf(l, 1), len(ks.text)
		it.team = f.Team != "" && tenant == Tenant{Name: f.Team} && len(l.per) == 1 && l.per[0].From == policy.Tenant
		for k := range l.per {
			part, ambiguity := l.per[k].ofRequest(f, tenant)
			if l.sharesSite && l.per[k].From == policy.Host {
				part = ks.siteOf(f)
			}
			ks.appendPart(&it, k, f, part, ambiguity)
		}
		if len(l.Plans) > 0 && f.Vouched() {
			plan, ambiguity := l.planBy.ofRequest(f, tenant)
			it.setPlan(plan, ambiguity)
		}
		if l.classes != nil || ks.MayChallenge {
			ks.classify(&it, f)
		}
		ks.add(it, from)
	}
}

// ReadsPath reports whether the keys, plans or classes of a request for this host can depend on its path.
func (ks *keySet) ReadsPath(host string) bool {
	for i := range ks.byHost.Find(host).All {
		l := &ks.limits[i]
		for k := range l.conditions {
			if c := &l.conditions[k]; c.rule.MayMatchHost(host) && (c.readsPath(host) || l.countsByPath(host)) {
				return true
			}
		}
	}
	return false
}

func (c *condition) readsPath(host string) bool {
	return c.rule.ReadsPath() || slices.ContainsFunc(c.exceptions, func(e exception) bool { return e.rule.ReadsPath() && e.rule.MayMatchHost(host) })
}

func (l *limit) countsByPath(host string) bool {
	inKey := slices.ContainsFunc(l.per, func(s source) bool { return s.From == policy.Path })
	inClass := l.classes != nil && l.classes.rules.ReadPath(host)
	return inKey || inClass || l.planBy.From == policy.Path
}

// appendPart normalizes the k-th part of a key, and appends it to the check's text.
func (ks *keySet) appendPart(it *item, k int, f *match.Request, part string, ambiguity ambiguity) {
	s := &it.per[k]
	it.recordAmbiguity(s, ambiguity)
	if s.From == policy.Client {
		ks.text = it.AppendClient(ks.text, f.Client)
	} else if s.From == policy.Clearance && f.Clearance != 0 {
		ks.text = strconv.AppendUint(ks.text, f.Clearance, 16)
	}
	// All requests that lack a value share one key, and a header or a tenant may be the host.
	isSendersValue := s.From != policy.Host && s.From != policy.Path && part != "" && part != f.Hostname
	it.personal = it.personal || isSendersValue || s.From == policy.Client || s.From == policy.Clearance
	part = s.Normalize(part)
	if k < len(it.per)-1 {
		ks.text = policy.AppendPart(ks.text, part)
	} else {
		ks.text = append(ks.text, part...)
	}
}

func (it *item) setPlan(plan string, ambiguity ambiguity) {
	it.recordAmbiguity(&it.planBy, ambiguity)
	it.plan = strings.TrimSpace(plan)
}

func (it *item) recordAmbiguity(s *source, ambiguity ambiguity) {
	if ambiguity != unambiguous && it.problem == "" {
		it.problem = fmt.Sprintf("the %v %s", s.Source, ambiguity)
	}
}

// ofRequest extracts one part of a key from an HTTP request. appendPart handles the client's
// address.
func (s *source) ofRequest(f *match.Request, tenant Tenant) (string, ambiguity) {
	switch s.From {
	case policy.Header:
		if s.header == "Host" {
			return f.Hostname, unambiguous
		}
		return fromHeader(f.Header, s.header)
	case policy.Query:
		return fromQuery(f.URI, s.Name)
	case policy.Cookie:
		var v value
		for _, line := range f.Header["Cookie"] {
			v.readCookies(line, s.Name)
		}
		return v.text, v.ambiguity
	case policy.Host:
		return f.Hostname, unambiguous
	case policy.Path:
		return f.FoldedPath(), unambiguous
	case policy.Tenant:
		if tenant.Header != "" && tenant.Header != "Host" && f.Vouched() {
			return fromHeader(f.Header, tenant.Header)
		} else if tenant.Header != "" {
			return f.TrustedValue(tenant.Header), unambiguous
		}
		return tenant.Name, unambiguous
	}
	return "", unambiguous
}

// fromHeader reads a header. It rejects lookalike names, because CGI and WSGI servers treat _ and -
// in a name as equal.
func fromHeader(h http.Header, name string) (string, ambiguity) {
	var v value
	for _, text := range h[name] {
		v.add(text)
	}
	if strings.ContainsAny(name, "-_") {
		for other := range h {
			if len(other) == len(name) && other != name && match.Alike(other, name) {
				return "", lookalike
			}
		}
	}
	return v.text, v.ambiguity
}
