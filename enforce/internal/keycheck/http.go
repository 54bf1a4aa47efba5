package keycheck

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Tenant says where a request's tenant is found.
type Tenant struct {
	Header string // canonical
	Name   string // if there is no such header
}

// AddRequest adds the keys of an HTTP request that has no problem.
func (t *Tab) AddRequest(f *match.Request, tenant Tenant) {
	for i := range t.limits {
		l := &t.limits[i]
		if l.onlyEnvoy || !l.rule.Covers(f) {
			continue
		}
		it, from := t.itemOf(l, 1), len(t.text)
		it.team = f.Team != "" && tenant == Tenant{Name: f.Team} && len(l.per) == 1 && l.per[0].From == policy.Tenant
		for k := range l.per {
			part, flaw := l.per[k].ofRequest(f, tenant)
			t.appendPart(&it, k, f, part, flaw)
		}
		if len(l.Plans) > 0 && f.Vouched() {
			plan, flaw := l.planBy.ofRequest(f, tenant)
			it.setPlan(plan, flaw)
		}
		t.add(it, from)
	}
}

// ReadsClient reports whether a key of the tab has the client's address in it.
func (t *Tab) ReadsClient() bool {
	for i := 0; t != nil && i < len(t.items); i++ {
		if t.items[i].readsClient {
			return true
		}
	}
	return false
}

// appendPart appends the part of a key that its k-th source has read.
func (t *Tab) appendPart(it *item, k int, f *match.Request, part string, flaw flaw) {
	s := &it.per[k]
	it.note(s, flaw)
	if s.From == policy.Client {
		t.text = it.AppendClient(t.text, f.Client)
	}
	if part = s.Normal(part); k < len(it.per)-1 {
		t.text = policy.AppendPart(t.text, part)
	} else {
		t.text = append(t.text, part...)
	}
}

func (it *item) setPlan(plan string, flaw flaw) {
	it.note(&it.planBy, flaw)
	it.plan = strings.TrimSpace(plan)
}

func (it *item) note(s *source, flaw flaw) {
	if flaw != sound && it.problem == "" {
		it.problem = fmt.Sprintf("the %v %s", s.Source, flaw)
	}
}

// ofRequest reads a part of a key. The client's address is left to appendPart.
func (s *source) ofRequest(f *match.Request, tenant Tenant) (string, flaw) {
	switch s.From {
	case policy.Header:
		if s.header == "Host" {
			return f.Hostname, sound
		}
		return fromHeader(f.Header, s.header)
	case policy.Query:
		return fromQuery(f.URI, s.Name)
	case policy.Cookie:
		var v value
		for _, line := range f.Header["Cookie"] {
			v.readCookies(line, s.Name)
		}
		return v.text, v.flaw
	case policy.Path:
		return f.FoldedPath(), sound
	case policy.Tenant:
		if tenant.Header != "" && tenant.Header != "Host" && f.Vouched() {
			return fromHeader(f.Header, tenant.Header)
		} else if tenant.Header != "" {
			return f.TrustedValue(tenant.Header), sound
		}
		return tenant.Name, sound
	}
	return "", sound
}

// fromHeader reads a header. CGI and WSGI servers take _ in a name for -.
func fromHeader(h http.Header, name string) (string, flaw) {
	var v value
	for _, text := range h[name] {
		v.see(text)
	}
	if strings.ContainsAny(name, "-_") {
		for other := range h {
			if len(other) == len(name) && other != name && alike(other, name) {
				return "", lookalike
			}
		}
	}
	return v.text, v.flaw
}
