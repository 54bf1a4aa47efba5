package envoy

import (
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
)

// Envoy sends a request's path as the client spelled it, with its query. Rules match it as a listener's do.

func isPath(key string) bool { return key == "path" || key == ":path" }

// IsPathPattern reports whether a rule's entry is matched as a request's path.
func IsPathPattern(key, pattern string) bool { return match.IsPathEntry(key, pattern) }

// pathIn returns the entry with a request's target. ok is false if there is none, or several, or if the key
// has some other kind of value.
func pathIn(pairs []Pair) (target Pair, ok bool) {
	count := 0
	for _, p := range pairs {
		if isPath(p.Key) {
			target = p
			count++
		}
	}
	return target, count == 1 && strings.HasPrefix(target.Value, "/")
}

// pathMatch is memory that findAll reuses.
type pathMatch struct {
	request match.Request
	among   match.Candidates
	rules   []int
}

// findAll appends what a descriptor is charged to. That is one finding, unless origins may read its path in
// several ways. The first is that of the standard reading.
func (m *Matcher) findAll(domain string, pairs []Pair, scratch *pathMatch, found []finding) []finding {
	d := m.domains[domain]
	if d == nil || d.paths == nil {
		return append(found, m.find(domain, pairs))
	}
	target, ok := pathIn(pairs)
	if !ok {
		return append(found, m.find(domain, pairs))
	}
	scratch.among.Reset()
	readsPath := false
	for i := range d.candidates(pairs).All {
		r := &d.rules[i]
		if r.path != nil && r.path.key != target.Key || !r.matchesRest(pairs) {
			continue
		}
		scratch.among.Add(i)
		if r.path == nil { // it hides the later rules
			break
		}
		readsPath = true
	}
	if !readsPath {
		return append(found, m.find(domain, pairs))
	}
	scratch.request = match.Request{}
	scratch.request.Describe("", target.Value, "", "")
	if scratch.request.Problem != "" {
		return append(found, finding{malformed: true})
	}
	var unmatched bool
	scratch.rules, unmatched = d.paths.MatchAmong(&scratch.request, &scratch.among, scratch.rules[:0])
	for _, i := range scratch.rules {
		found = append(found, d.byRule(i))
	}
	if unmatched {
		found = append(found, m.withoutRule(d))
	}
	return found
}
