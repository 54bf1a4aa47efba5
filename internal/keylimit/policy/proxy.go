package policy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

// This file supports proxies, such as nginx, that admit requests without calling their node. A
// ProxyPlan tells such a proxy which requests it must still send to the node because a key limit
// may apply, and which request fields a refusal depends on. subak snippet writes the plan into the
// proxy's configuration. The proxy sends a digest of its plan, so that the node can detect an
// outdated configuration.

// DigestField is the header in which a proxy sends the digest of its ProxyPlan.
const DigestField = "X-Subak-Keys"

// ProxyPlan describes which requests key limits may apply to, and which fields their keys are read
// from. It does not depend on amounts, customer plans or individual keys.
type ProxyPlan struct {
	When []ProxyCondition // a request needs a check if it meets any of these; strict conditions come last

	// Two requests have the same keys if they agree in method, host and the following fields.
	Headers             []string // in lower case
	Path, Query, Client bool
}

// ProxyCondition matches a superset of the requests that a limit applies to. The node does the
// exact matching.
type ProxyCondition struct {
	Methods []string // a request with a header such as X-HTTP-Method-Override matches whatever its method
	Word    string   // text that every matching path contains once it is unescaped, ignoring case
	Strict  bool
}

// PlanForProxy returns the ProxyPlan for the limits.
func PlanForProxy(limits []Limit) (p ProxyPlan) {
	var strict []ProxyCondition
	for i := range limits {
		l := &limits[i]
		if l.OnlyEnvoy() || l.OnlyCallers() {
			continue
		}
		for _, m := range l.Matches() {
			if len(m.Descriptor) > 0 {
				continue
			}
			if w := (ProxyCondition{m.Methods, longestWord(m.Path), l.Strict && !l.Shadow}); w.Strict {
				strict = append(strict, w)
			} else {
				p.When = append(p.When, w)
			}
		}
		for _, m := range l.AllMatches() { // a refusal of one class does not hold for the others
			if len(m.Descriptor) == 0 {
				p.readsMatch(&m)
			}
		}
		for _, s := range append(slices.Clone(l.Per), l.PlanBy) {
			p.reads(s)
		}
	}
	slices.Sort(p.Headers)
	p.Headers = slices.Compact(p.Headers)
	p.When = slices.CompactFunc(append(p.When, strict...), func(a, b ProxyCondition) bool {
		return slices.Equal(a.Methods, b.Methods) && a.Word == b.Word && a.Strict == b.Strict
	})
	return p
}

func (p *ProxyPlan) readsMatch(m *Match) {
	p.Path, p.Client = p.Path || m.Path != "", p.Client || m.ReadsClient()
	p.Query = p.Query || len(m.Query) > 0
	if m.Cleared != nil {
		p.reads(Source{From: Clearance})
	}
	if len(m.Methods) > 0 {
		overrides := methodoverride.Headers()
		p.Headers, p.Query = append(p.Headers, overrides[:]...), true
	}
	for _, name := range m.HeaderNames() {
		p.reads(Source{From: Header, Name: name})
	}
}

func (p *ProxyPlan) reads(s Source) {
	switch s.From {
	case Header:
		p.Headers = append(p.Headers, strings.ToLower(s.Name))
	case Cookie:
		p.Headers = append(p.Headers, "cookie")
	case Clearance: // the cookie is valid only in one network
		p.Headers, p.Client = append(p.Headers, "cookie"), true
	case Path:
		p.Path = true
	case Query:
		p.Query = true
	case Client:
		p.Client = true
	}
}

func longestWord(pattern string) (longest string) {
	separatesWords := func(r rune) bool {
		isLetter := 'a' <= r && r <= 'z'
		isDigit := '0' <= r && r <= '9'
		return !isLetter && !isDigit
	}
	for word := range strings.FieldsFuncSeq(strings.ToLower(pattern), separatesWords) {
		if len(word) > len(longest) {
			longest = word
		}
	}
	return longest
}

// Digest returns a short hash of the plan, or "" if no request needs a check.
func (p ProxyPlan) Digest() string {
	if len(p.When) == 0 {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(nil, p.When, p.Headers, p.Path, p.Query, p.Client))
	return fmt.Sprintf("%x", sum[:8])
}
