// Package keycheck applies key limits to a request, in the same way for every door.
//
// A door opens a [Hold], adds what it knows of the request, and has the tab paid before the
// budgets. So a request that its key refuses is no demand on them. If a budget then refuses, the
// door refunds the tab. docs/reference/keys-at-frontends.md says how keys are read, and why.
//
// A [Checker] is safe for concurrent use, and a Tab belongs to one request. With tokens at hand,
// nothing here allocates for a request in its usual spelling.
package keycheck

import (
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Checker follows the key limits of a node.
type Checker struct {
	service *keylimit.Service
	style   answer.Style
	last    atomic.Pointer[compiled]
}

// New returns a door. service may be nil.
func New(service *keylimit.Service, style answer.Style) *Checker {
	return &Checker{service: service, style: style}
}

// Open returns an empty tab, or nil if there are no key limits. The caller must close it.
func (d *Checker) Open() *Hold {
	if limits := d.service.Limits(); limits != nil {
		return d.open(limits)
	}
	return nil
}

func (d *Checker) open(limits *keylimit.Limits) *Hold {
	c := d.last.Load()
	if c == nil || c.Limits != limits {
		c = compile(limits, d.style)
		d.last.Store(c)
	}
	t := holdPool.Get().(*Hold)
	t.compiled = c
	return t
}

// compiled is the limits of one configuration, ready for requests.
type compiled struct {
	*keylimit.Limits
	limits []limit
}

type limit struct {
	*keylimit.Entry
	responses *answer.Class
	per       []source
	planBy    source

	rule               match.Rule // with the headers
	ruleWithoutHeaders match.Rule // without: a descriptor has them among its entries
	entries            []entryGlob
	readsRule          bool // its cost or its key depends on the request's rule
	onlyEnvoy          bool // it reads a descriptor
	readsPath          bool // or the host, so that these must be well formed

	readsClient bool // for its key
	outgoing    bool // it is the keylimit.Entry.Outgoing of the limit before it
}

// source is a policy.Source with a header's name in canonical form.
type source struct {
	policy.Source
	header string
}

type entryGlob struct {
	policy.Source
	want glob.Pattern
}

func sourceOf(s policy.Source) source { return source{s, http.CanonicalHeaderKey(s.Name)} }

func compile(limits *keylimit.Limits, style answer.Style) *compiled {
	c := &compiled{Limits: limits}
	for _, e := range limits.Entries {
		c.limits = append(c.limits, compileLimit(e, style))
		if e.Outgoing != nil {
			l := compileLimit(e.Outgoing, style)
			l.outgoing = true
			c.limits = append(c.limits, l)
		}
	}
	return c
}

func compileLimit(e *keylimit.Entry, style answer.Style) limit {
	l := limit{Entry: e, responses: style.NewKeyLimit(e.Name), planBy: sourceOf(e.PlanBy)}
	for _, s := range e.Per {
		l.per = append(l.per, sourceOf(s))
	}
	l.compileMatch(&e.Match)
	l.readsRule = e.CostOf != "" || slices.Contains(e.Per, policy.Source{From: policy.Tenant})
	l.readsClient = slices.Contains(e.Per, policy.Source{From: policy.Client})
	l.onlyEnvoy = e.OnlyEnvoy()
	l.readsPath = e.Match.Path != "" || e.Match.Host != "" || slices.Contains(e.Per, policy.Source{From: policy.Path})
	return l
}

func (l *limit) compileMatch(m *policy.Match) {
	p := match.Pattern{Methods: m.Methods, Path: m.Path, Host: m.Host}
	for _, text := range m.Networks {
		network, _ := netip.ParsePrefix(text) // the limits were checked
		p.Network = append(p.Network, network)
	}
	l.ruleWithoutHeaders = match.Compile(p)
	p.Headers = m.Headers
	l.rule = match.Compile(p)
	for name, want := range m.Headers {
		l.entries = append(l.entries, entryGlob{policy.Source{From: policy.Header, Name: name}, glob.New(want)})
	}
	for name, want := range m.Descriptor {
		l.entries = append(l.entries, entryGlob{policy.Source{From: policy.Descriptor, Name: name}, glob.New(want)})
	}
}
