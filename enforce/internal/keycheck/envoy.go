package keycheck

import (
	"slices"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Entry is one entry of a descriptor.
type Entry struct{ Key, Value string }

// Descriptor is one descriptor of an Envoy's call.
type Descriptor struct {
	Number  int // its place in the call
	Entries []Entry
	Hits    int64  // 0 only asks
	Done    int64  // hits of work that has happened already
	Tenant  string // the entry that names its tenant

	request match.Request
}

// AddDescriptors adds the keys of a call. Each descriptor that a limit matches gives a key, if it
// has all parts of one. If none has, the call has one key whose missing parts are empty.
func (t *Hold) AddDescriptors(all []Descriptor) {
	for i := range all {
		d := &all[i]
		d.request.Describe(d.first("method"), d.first("path"), d.first("host", "authority"), d.first("remote_address"))
		for _, e := range d.Entries {
			if methodoverride.IsHeader(e.Key) {
				d.request.AddOverride(e.Value)
			}
		}
	}
	for i := range t.limits {
		l := &t.limits[i]
		var best *Descriptor
		maxParts := -1
		for k := range all {
			d := &all[k]
			if !d.matches(l) {
				continue
			}
			n := d.parts(l)
			if n == len(l.per) {
				t.addDescriptor(l, d)
			}
			if n > maxParts {
				best, maxParts = d, n
			}
		}
		if best != nil && maxParts < len(l.per) {
			t.addDescriptor(l, best)
		}
	}
}

func (t *Hold) addDescriptor(l *limit, d *Descriptor) {
	it, from := t.itemOf(l, d.Hits), len(t.text)
	if l.CostOf == "" {
		it.cost.Done = d.Done
	}
	if it.descriptor = d.Number; l.readsPath {
		it.problem = d.request.Problem
	}
	for k := range l.per {
		v := d.read(&l.per[k])
		t.appendPart(&it, k, &d.request, v.text, v.ambiguity)
	}
	if len(l.Plans) > 0 {
		v := d.read(&l.planBy)
		it.setPlan(v.text, v.ambiguity)
	}
	t.add(it, from)
}

// first returns the value of an entry that describes the request, with or without HTTP/2's colon.
func (d *Descriptor) first(names ...string) string {
	for _, e := range d.Entries {
		if e.Key != "" && (slices.Contains(names, e.Key) || e.Key[0] == ':' && slices.Contains(names, e.Key[1:])) {
			return e.Value
		}
	}
	return ""
}

// matches holds for a malformed path too, which the limit then refuses.
func (d *Descriptor) matches(l *limit) bool {
	for i := range l.entries {
		g := &l.entries[i]
		if !slices.ContainsFunc(d.Entries, func(e Entry) bool { return entryMatches(e.Key, g.Source) && g.want.Matches(e.Value) }) {
			return false
		}
	}
	return l.readsPath && d.request.Problem != "" || l.ruleWithoutHeaders.Covers(&d.request)
}

func entryMatches(key string, s policy.Source) bool {
	return key == s.Name || s.From != policy.Descriptor && alike(key, s.Name)
}

// parts returns how many parts of a limit's key the descriptor has.
func (d *Descriptor) parts(l *limit) (n int) {
	for k := range l.per {
		if v := d.read(&l.per[k]); v.seen || v.ambiguity != unambiguous {
			n++
		}
	}
	return n
}

// read finds a part of a key. A parameter or cookie without an entry of its own is read from the
// entry path or cookie. The client's address is left to appendPart.
func (d *Descriptor) read(s *source) (v value) {
	name := s.Source
	switch s.From {
	case policy.Client:
		return value{seen: d.request.Client.IsValid()}
	case policy.Path:
		return value{text: d.request.FoldedPath(), seen: d.request.URI != ""}
	case policy.Tenant:
		name = policy.Source{From: policy.Descriptor, Name: d.Tenant}
	case policy.Header:
		if s.header == "Host" {
			return value{text: d.request.Hostname, seen: d.request.Hostname != ""}
		}
	}
	for _, e := range d.Entries {
		if name.Name != "" && entryMatches(e.Key, name) {
			v.add(e.Value)
		}
	}
	switch {
	case v.seen:
	case s.From == policy.Query:
		v.text, v.ambiguity = fromQuery(d.request.URI, s.Name)
		v.seen = v.text != ""
	case s.From == policy.Cookie:
		v.readCookies(d.first("cookie"), s.Name)
	}
	return v
}
