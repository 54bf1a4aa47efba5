package keycheck

import (
	"net/netip"
	"slices"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// condition is one compiled match of a limit.
type condition struct {
	rule        match.Rule // includes the header patterns
	requestLine match.Rule // for Envoy descriptors, whose headers are matched through entries
	entries     []entryGlob
	absent      []source // the headers of without_header
	onlyEnvoy   bool
}

type entryGlob struct {
	policy.Source
	want glob.Pattern
}

func compileCondition(m *policy.Match) condition {
	p := match.Pattern{Methods: m.Methods, Path: m.Path, Host: m.Host, Cleared: m.Cleared}
	for _, text := range m.Networks {
		network, _ := netip.ParsePrefix(text) // the limits have been validated
		p.Network = append(p.Network, network)
	}
	c := condition{requestLine: match.Compile(p), onlyEnvoy: len(m.Descriptor) > 0}
	p.Headers = m.Headers
	c.rule = match.Compile(p)
	for name, want := range m.Headers {
		c.entries = append(c.entries, entryGlob{policy.Source{From: policy.Header, Name: name}, glob.New(want)})
	}
	for name, want := range m.Descriptor {
		c.entries = append(c.entries, entryGlob{policy.Source{From: policy.Descriptor, Name: name}, glob.New(want)})
	}
	for _, name := range m.WithoutHeaders {
		c.absent = append(c.absent, sourceOf(policy.Source{From: policy.Header, Name: name}))
	}
	return c
}

func (l *limit) matchesRequest(f *match.Request) bool {
	if l.readsClearance && f.Clearance == 0 {
		return false
	}
	for i := 0; !l.onlyEnvoy && i < len(l.conditions); i++ {
		if c := &l.conditions[i]; !c.onlyEnvoy && c.rule.Covers(f) && (c.absent == nil || c.absentFromRequest(f)) {
			return true
		}
	}
	return false
}

// absentFromRequest reports whether a backend could find all of the headers missing. One empty value
// among several is enough, because a backend may read only that value.
func (c *condition) absentFromRequest(f *match.Request) bool {
	return !slices.ContainsFunc(c.absent, func(s source) bool {
		values := f.Header[s.header]
		return len(values) > 0 && !slices.ContainsFunc(values, s.isEmpty)
	})
}

func (s *source) isEmpty(value string) bool { return s.Normalize(value) == "" }

// matchesDescriptor reports whether the limit applies to d, one of the descriptors of a call. A
// malformed path also matches, so that the limit refuses the request.
func (l *limit) matchesDescriptor(d *Descriptor, all []Descriptor) bool {
	if l.readsClearance {
		return false
	}
	malformed := l.readsPath && d.request.Problem != ""
	for i := range l.conditions {
		if c := &l.conditions[i]; c.matchesEntries(d) && (malformed || c.requestLine.Covers(&d.request)) && c.absentFromCall(all) {
			return true
		}
	}
	return false
}

func (c *condition) matchesEntries(d *Descriptor) bool {
	for i := range c.entries {
		g := &c.entries[i]
		if !slices.ContainsFunc(d.Entries, func(e Entry) bool { return entryMatches(e.Key, g.Source) && g.want.Matches(e.Value) }) {
			return false
		}
	}
	return true
}

// absentFromCall looks at all descriptors, because each shows only a part of the request.
func (c *condition) absentFromCall(all []Descriptor) bool {
	for i := range c.absent {
		for k := range all {
			if s := &c.absent[i]; !s.isEmpty(all[k].read(s).text) {
				return false
			}
		}
	}
	return true
}
