package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/config/respell"
)

// matchUse says where a match stands.
type matchUse uint8

const (
	inRule      matchUse = iota
	inExemption          // a rule with allow
	inLimit
	inException
	inClass
)

// literal reports whether only the path as it is written matches, because the match removes a charge.
func (u matchUse) literal() bool { return u == inExemption || u == inException }

func (r *ClassRule) use() matchUse {
	if r.Allow {
		return inExemption
	}
	return inRule
}

// misspelling is a condition that is written as for another program.
type misspelling struct {
	respell.Mistake
	// field is the condition's name. entry is the header, cookie, parameter or descriptor key, if it has several.
	field, entry string
	use          matchUse
	entriesOnly  bool // the match is that of an Envoy rule, which has no field around its entries
	hasOthers    bool // the match has further conditions
}

// misspellings returns the conditions of m that probably do not mean what their author thinks.
func (m *Match) misspellings(use matchUse) (all []misspelling) {
	add := func(field, entry string, found *respell.Mistake) {
		if found != nil {
			all = append(all, m.fit(misspelling{Mistake: *found, field: field, entry: entry, use: use}))
		}
	}
	addEach := func(field string, patterns map[string]string, find func(name, pattern string) *respell.Mistake) {
		for _, name := range slices.Sorted(maps.Keys(patterns)) {
			add(field, name, find(name, patterns[name]))
		}
	}
	add("method", "", respell.Methods(m.Method))
	if m.Host != "" {
		add("host", "", respell.Host(m.Host))
	}
	// Nobody exempts every path, and a method or a query shows that the home page is meant.
	if homePage := m.Path == "/" && (use.literal() || len(m.Method)+len(m.Query) > 0); m.Path != "" && !homePage {
		add("path", "", respell.Path(m.Path, use.literal()))
	}
	addEach("query", m.Query, respell.Query)
	addEach("header", m.Header, respell.Header)
	add("without_header", "", respell.WithoutHeader(m.WithoutHeader))
	addEach("cookie", m.Cookie, respell.Cookie)
	if m.Model != "" {
		add("model", "", respell.Model(m.Model))
	}
	addEach("descriptor", m.Descriptor, respell.Descriptor)
	return all
}

// fit adapts the fixes of s to the other conditions of m, so that the match is valid once they are followed.
func (m *Match) fit(s misspelling) misspelling {
	rest := m.without(s.field, s.entry)
	s.hasOthers = !rest.empty()
	for _, fix := range s.Fixes {
		for i := range fix.Write {
			c := &fix.Write[i]
			if len(rest.Method) > 0 {
				c.Methods = nil
			}
			if rest.Host != "" {
				c.Host = ""
			}
			if rest.Path != "" {
				c.Path = ""
			}
			if len(rest.Network) > 0 {
				c.Networks = nil
			}
			if len(c.WithoutHeaders) > 0 {
				c.WithoutHeaders = slices.Concat(rest.WithoutHeader, c.WithoutHeaders)
			}
			if !s.hasOthers && len(c.Fields()) == 0 { // most matches need a condition
				c.Path = "/*"
			}
		}
	}
	return s
}

// without returns a copy of m that lacks one condition.
func (m *Match) without(field, entry string) Match {
	rest := *m
	drop := func(patterns map[string]string) map[string]string {
		patterns = maps.Clone(patterns)
		delete(patterns, entry)
		return patterns
	}
	switch field {
	case "method":
		rest.Method = nil
	case "host":
		rest.Host = ""
	case "path":
		rest.Path = ""
	case "query":
		rest.Query = drop(m.Query)
	case "header":
		rest.Header = drop(m.Header)
	case "without_header":
		rest.WithoutHeader = nil
	case "cookie":
		rest.Cookie = drop(m.Cookie)
	case "model":
		rest.Model = ""
	case "descriptor":
		rest.Descriptor = drop(m.Descriptor)
	}
	return rest
}

// fix says what to write in place of the condition.
func (s *misspelling) fix() string {
	if len(s.Fixes) == 0 {
		return s.Advice
	}
	var choices []string
	for _, fix := range s.Fixes {
		choices = append(choices, strings.TrimPrefix(fix.Meaning+", ", ", ")+s.instruction(fix.Write))
	}
	return strings.Join(choices, "; ")
}

func (s *misspelling) instruction(write []respell.Conditions) string {
	texts := s.texts(write)
	switch fields := write[0].Fields(); {
	case len(write) == 1 && len(fields) == 0:
		return "remove it"
	case len(write) == 1 && len(fields) == 1:
		return "write " + texts[0][1:len(texts[0])-1]
	case len(write) == 1:
		return "write " + texts[0]
	}
	text := "write a list of matches, [" + strings.Join(texts, ", ") + "]"
	if s.use == inRule || s.use == inExemption {
		text = "write a rule for each of " + strings.Join(texts, " and ")
	}
	if s.hasOthers {
		text += ", and repeat the other conditions in each"
	}
	return text
}

// texts returns each alternative of a fix as a YAML mapping.
func (s *misspelling) texts(write []respell.Conditions) (texts []string) {
	for _, c := range write {
		if s.entriesOnly {
			texts = append(texts, respell.Mapping(c.Descriptor))
		} else {
			texts = append(texts, c.String())
		}
	}
	return texts
}

// spellings reports the misspelled conditions of the match at path.
func (d *linter) spellings(path string, m Match, use matchUse, written writtenPaths) {
	for _, s := range written.confirm(m).misspellings(use) {
		at := path + "." + s.field
		if s.entry != "" {
			at += "." + s.entry
		}
		d.misspelled(at, &s)
	}
}

// writtenPaths has the paths of a list of matches, by the key of their descriptor entry, or else by "".
type writtenPaths map[[2]string]bool

func (w writtenPaths) add(m *Match) {
	w[[2]string{"", m.Path}] = true
	for key, pattern := range m.Descriptor {
		w[[2]string{key, pattern}] = true
	}
}

// confirm returns m without the last slash of a path that the list also has without it. Whoever writes both
// spellings knows that neither is a prefix.
func (w writtenPaths) confirm(m Match) *Match {
	confirmed := func(key, path string) string {
		if bare := strings.TrimSuffix(path, "/"); bare != "" && w[[2]string{key, bare}] {
			return bare
		}
		return path
	}
	m.Path, m.Descriptor = confirmed("", m.Path), maps.Clone(m.Descriptor)
	for key, pattern := range m.Descriptor {
		m.Descriptor[key] = confirmed(key, pattern)
	}
	return &m
}

func (d *linter) misspelled(path string, s *misspelling) {
	_, isReferenced := d.References().Written(path)
	switch {
	case isReferenced && s.entry != "": // it may be a secret, which looks like anything and must not be logged
	case s.Certain:
		d.faultf(path, "%s; fix: %s", s.What, s.fix())
	default:
		d.warnAs(s.What, path, s.What+"; "+s.fix())
	}
}

// listSpellings lints a list of matches, and their exceptions.
func (d *linter) listSpellings(path string, all Matches, use matchUse) {
	written := writtenPaths{}
	for i := range all {
		written.add(&all[i])
	}
	for i := range all {
		at := entryPath(d.Report, path, i)
		d.spellings(at, all[i], use, written)
		d.listSpellings(at+".except", all[i].Except, inException)
	}
}

// descriptorSpellings lints the rules of an Envoy domain, whose matches have only descriptor entries.
func (d *linter) descriptorSpellings(path string, rules []DescriptorRule) {
	written := writtenPaths{}
	for _, r := range rules {
		written.add(&Match{Descriptor: r.Match})
	}
	for i, r := range rules {
		for _, s := range written.confirm(Match{Descriptor: r.Match}).misspellings(inRule) {
			s.entriesOnly = true
			d.misspelled(rulePath(path, i)+".match."+s.entry, &s)
		}
	}
}
