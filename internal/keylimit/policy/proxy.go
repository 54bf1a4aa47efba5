package policy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

// This file derives what a proxy that makes its own admission decisions must know about key limits:
// which requests it must send to its node for a check, and which request fields a refusal depends
// on. subak snippet writes this plan into the proxy's configuration. The node compares digests to
// detect an outdated snippet.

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
	Methods []string // a request with a method override always matches
	Word    string   // a substring of every unescaped spelling of a matching path, ignoring case
	Strict  bool
}

// PlanForProxy returns the ProxyPlan for the limits.
func PlanForProxy(limits []Limit) (p ProxyPlan) {
	var strict []ProxyCondition
	for i := range limits {
		l := &limits[i]
		if l.OnlyEnvoy() {
			continue
		}
		if w := (ProxyCondition{l.Match.Methods, longestWord(l.Match.Path), l.Strict && !l.Shadow}); w.Strict {
			strict = append(strict, w)
		} else {
			p.When = append(p.When, w)
		}
		p.Path, p.Client = p.Path || l.Match.Path != "", p.Client || len(l.Match.Networks) > 0
		if len(l.Match.Methods) > 0 {
			overrides := methodoverride.Headers()
			p.Headers, p.Query = append(p.Headers, overrides[:]...), true
		}
		for name := range l.Match.Headers {
			p.reads(Source{From: Header, Name: name})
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

func (p *ProxyPlan) reads(s Source) {
	switch s.From {
	case Header:
		p.Headers = append(p.Headers, strings.ToLower(s.Name))
	case Cookie:
		p.Headers = append(p.Headers, "cookie")
	case Path:
		p.Path = true
	case Query:
		p.Query = true
	case Client:
		p.Client = true
	}
}

func longestWord(pattern string) (longest string) {
	for word := range strings.FieldsFuncSeq(strings.ToLower(pattern), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }) {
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
