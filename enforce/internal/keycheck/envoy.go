package keycheck

import (
	"slices"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/methodoverride"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Entry is one entry of a descriptor.
type Entry struct{ Key, Value string }

// Descriptor is one descriptor of an Envoy rate limit request.
type Descriptor struct {
	Number  int // its index in the request
	Entries []Entry
	Hits    int64  // 0 checks the limit without charging it
	Done    int64  // hits for work that is already complete
	Tenant  string // the name of the entry that holds the tenant

	request match.Request
}

// AddDescriptors adds the keys of an Envoy request. For each limit, every matching descriptor that
// has all parts of the key contributes one key. If no descriptor has all parts, the matching
// descriptor with the most parts is used, and the missing parts are empty.
func (ks *keySet) AddDescriptors(all []Descriptor) {
	for i := range all {
		d := &all[i]
		d.request.Describe(d.first("method"), d.first("path"), d.host(), d.first("remote_address"))
		for _, e := range d.Entries {
			if methodoverride.IsHeader(e.Key) {
				d.request.AddOverride(e.Value)
			}
		}
	}
	for i := ks.nextLimit(0, all); i < len(ks.limits); i = ks.nextLimit(i+1, all) {
		l := &ks.limits[i]
		var best *Descriptor
		maxParts := -1
		for k := range all {
			d := &all[k]
			if !l.matchesDescriptor(d, all) {
				continue
			}
			n := d.parts(l)
			if n == len(l.per) {
				ks.addDescriptor(l, d, all)
			}
			if n > maxParts {
				best, maxParts = d, n
			}
		}
		if best != nil && maxParts < len(l.per) {
			ks.addDescriptor(l, best, all)
		}
	}
	for i := range all {
		if d := &all[i]; d.request.Client.IsValid() {
			ks.watchForwarding(forwarding.Envoy, &d.request, d.first("x-forwarded-for"))
			break
		}
	}
}

func (ks *keySet) addDescriptor(l *limit, d *Descriptor, all []Descriptor) {
	it, from := ks.itemOf(l, d.Hits), len(ks.text)
	if l.CostOf == "" {
		it.cost.Done = d.Done
	}
	it.number = d.Number
	if l.readsPath {
		it.problem = d.request.Problem
	}
	for k := range l.per {
		v := d.read(&l.per[k])
		ks.appendPart(&it, k, &d.request, v.text, v.ambiguity)
	}
	if len(l.Plans) > 0 {
		v := d.read(&l.planBy)
		it.setPlan(v.text, v.ambiguity)
	}
	if l.classes != nil {
		it.class = l.classes.ofDescriptor(d, all)
	}
	ks.add(it, from)
}

// first returns the value of an entry that describes the request, with or without HTTP/2's colon.
func (d *Descriptor) first(names ...string) string {
	for _, e := range d.Entries {
		if e.Key == "" {
			continue
		}
		isPseudoHeader := e.Key[0] == ':'
		if slices.Contains(names, e.Key) || isPseudoHeader && slices.Contains(names, e.Key[1:]) {
			return e.Value
		}
	}
	return ""
}

func (d *Descriptor) host() string {
	for _, e := range d.Entries {
		if hostname.IsDescriptorKey(e.Key) {
			return e.Value
		}
	}
	return ""
}

func entryMatches(key string, s policy.Source) bool {
	return key == s.Name || s.From != policy.Descriptor && match.Alike(key, s.Name)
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

// read extracts one part of a key. A query parameter or cookie that has no entry of its own is
// parsed from the "path" or "cookie" entry. appendPart handles the client's address.
func (d *Descriptor) read(s *source) (v value) {
	name := s.Source
	switch s.From {
	case policy.Client:
		return value{seen: d.request.Client.IsValid()}
	case policy.Path:
		return value{text: d.request.FoldedPath(), seen: d.request.URI != ""}
	case policy.Host:
		return value{text: d.request.Hostname, seen: d.request.Hostname != ""}
	case policy.Tenant:
		if hostname.IsDescriptorKey(d.Tenant) {
			return value{text: d.request.Hostname, seen: d.request.Hostname != ""}
		}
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
