package policy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

// This part says what a proxy that decides by itself must know of key limits: which requests to
// ask its node about, and what a refusal depends on. subak snippet writes that down, and the node
// notices by its digest when a snippet is out of date.

// DigestField is the header in which a proxy sends the digest of its plan.
const DigestField = "X-Subak-Keys"

// ProxyPlan does not change with amounts, plans or single keys.
type ProxyPlan struct {
	When []ProxyCondition // any of them; the strict ones come last

	// Requests that agree in method, host and these have the same keys.
	Headers             []string // in lower case
	Path, Query, Client bool
}

// ProxyCondition describes at least the requests that a limit matches. The node knows which it really does.
type ProxyCondition struct {
	Methods []string // or any request with a method override
	Word    string   // every spelling of the path without escapes has it, in some case
	Strict  bool
}

// PlanForProxy returns the plan of some limits.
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

// Digest is short, and empty if no request needs to be asked about.
func (p ProxyPlan) Digest() string {
	if len(p.When) == 0 {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(nil, p.When, p.Headers, p.Path, p.Query, p.Client))
	return fmt.Sprintf("%x", sum[:8])
}
