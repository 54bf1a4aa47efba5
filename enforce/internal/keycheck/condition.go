package keycheck

import (
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// condition is one compiled match of a limit.
type condition struct {
	rule match.Rule
	host string // the pattern, in normal form

	exceptions []exception

	// The other fields are for Envoy descriptors, whose headers are matched through entries.
	entries     []entryGlob
	absent      []source // the headers of without_header
	onlyEnvoy   bool
	readsCookie bool
}

type entryGlob struct {
	policy.Source
	want glob.Pattern
	path *match.Rule // set if the entry is a request's path, of which other spellings match too
}

func compileCondition(m *policy.Match) condition {
	c := condition{rule: match.Compile(*m), host: hostname.Pattern(m.Host), onlyEnvoy: len(m.Descriptor) > 0, readsCookie: len(m.Cookies) > 0}
	for name, want := range m.Headers {
		header := policy.Source{From: policy.Header, Name: name}
		if header.IsHost() {
			want = hostname.Pattern(want)
		}
		c.entries = append(c.entries, entryGlob{Source: header, want: glob.New(want)})
	}
	for name, want := range m.Descriptor {
		g := entryGlob{Source: policy.Source{From: policy.Descriptor, Name: name}, want: glob.New(want)}
		if match.IsPathEntry(name, want) {
			g.path = new(match.Compile(match.Pattern{Path: want}))
		}
		c.entries = append(c.entries, g)
	}
	for _, name := range m.WithoutHeaders {
		c.absent = append(c.absent, sourceOf(policy.Source{From: policy.Header, Name: name}))
	}
	for i := range m.Except {
		c.exceptions = append(c.exceptions, compileException(&m.Except[i]))
	}
	return c
}

func indexByHost(limits []limit) *match.Index {
	return match.NewIndex(len(limits), func(i int) (patterns []string) {
		for k := range limits[i].conditions {
			patterns = append(patterns, limits[i].conditions[k].host)
		}
		return patterns
	})
}

// nextLimit returns the first limit at or after from that may apply to one of the descriptors, or
// the number of limits.
func (c *compiled) nextLimit(from int, all []Descriptor) int {
	next := len(c.limits)
	for i := range all {
		f := &all[i].request
		if f.Problem != "" { // see matchesDescriptor
			return from
		}
		if run := c.byHost.Find(f.Hostname).From(from); len(run) > 0 {
			next = min(next, run[0])
		}
	}
	return next
}

func (l *limit) matchesRequest(f *match.Request) bool {
	if l.readsClearance && f.Clearance == 0 {
		return false
	}
	for i := 0; !l.onlyEnvoy && i < len(l.conditions); i++ {
		if c := &l.conditions[i]; !c.onlyEnvoy && c.rule.Covers(f) && !c.exceptsRequest(f) {
			return true
		}
	}
	return false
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
		c := &l.conditions[i]
		if !c.matchesEntries(d) {
			continue
		}
		coversRequest := malformed || c.coversDescribed(d, all)
		if coversRequest && c.absentFromCall(all) && !c.exceptsDescriptor(d, all) {
			return true
		}
	}
	return false
}

func (c *condition) coversDescribed(d *Descriptor, all []Descriptor) bool {
	if !c.readsCookie {
		return c.rule.CoversDescribed(&d.request)
	}
	return c.rule.CoversDescribed(new(d.withHeaders([]string{"Cookie"}, all)))
}

// withHeaders returns the request that d describes, with the named headers taken from the entries of
// all descriptors of the call, because each shows only a part of the request.
func (d *Descriptor) withHeaders(names []string, all []Descriptor) match.Request {
	f := d.request
	for _, name := range names {
		for i := range all {
			for _, e := range all[i].Entries {
				if !match.Alike(e.Key, name) {
					continue
				}
				if f.Header == nil {
					f.Header = http.Header{}
				}
				f.Header[name] = append(f.Header[name], e.Value)
			}
		}
	}
	return f
}

func (c *condition) matchesEntries(d *Descriptor) bool {
	for i := range c.entries {
		if !c.entries[i].matches(d) {
			return false
		}
	}
	return true
}

// matches is also true for a malformed host, so that the limit refuses the request.
func (g *entryGlob) matches(d *Descriptor) bool {
	if g.path != nil && strings.HasPrefix(d.request.URI, "/") {
		hasEntry := slices.ContainsFunc(d.Entries, func(e Entry) bool { return entryMatches(e.Key, g.Source) })
		return hasEntry && (d.request.Problem != "" || g.path.CoversDescribed(&d.request))
	}
	if !g.IsHost() {
		return slices.ContainsFunc(d.Entries, func(e Entry) bool { return entryMatches(e.Key, g.Source) && g.want.Matches(e.Value) })
	}
	if d.request.Hostname == "" {
		return d.host() != ""
	}
	return g.want.Matches(d.request.Hostname)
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
