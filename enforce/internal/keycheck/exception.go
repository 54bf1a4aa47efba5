package keycheck

import (
	"net/http"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// exception is one compiled entry of a match's except.
type exception struct {
	rule match.Rule

	// These are for Envoy descriptors.
	headers []string // those that the rule reads, in canonical form
	entries []entryGlob
}

func compileException(m *policy.Match) exception {
	var e exception
	request := *m
	for _, name := range m.HeaderNames() {
		e.headers = append(e.headers, http.CanonicalHeaderKey(name))
	}
	for name, want := range m.Descriptor {
		if request.Path == "" && match.IsPathEntry(name, want) { // or /login?.css would be excepted as *.css
			request.Path, want = want, "*"
		}
		e.entries = append(e.entries, entryGlob{Source: policy.Source{From: policy.Descriptor, Name: name}, want: glob.New(want)})
	}
	e.rule = match.Compile(request)
	return e
}

func (c *condition) exceptsRequest(f *match.Request) bool {
	for i := range c.exceptions {
		if e := &c.exceptions[i]; len(e.entries) == 0 && e.rule.Excepts(f) {
			return true
		}
	}
	return false
}

// exceptsDescriptor excepts no malformed request, so that the limit refuses it.
func (c *condition) exceptsDescriptor(d *Descriptor, all []Descriptor) bool {
	for i := 0; d.request.Problem == "" && i < len(c.exceptions); i++ {
		if e := &c.exceptions[i]; e.hasEntriesIn(d) {
			if f := d.withHeaders(e.headers, all); e.rule.Excepts(&f) {
				return true
			}
		}
	}
	return false
}

// hasEntriesIn reports whether d has each entry of the exception, and no other value for it.
func (e *exception) hasEntriesIn(d *Descriptor) bool {
	for i := range e.entries {
		g, found := &e.entries[i], false
		for _, entry := range d.Entries {
			if entry.Key == g.Name {
				if found = g.want.Matches(entry.Value); !found {
					return false
				}
			}
		}
		if !found {
			return false
		}
	}
	return true
}
