package match

import "strings"

// matchesModel ignores letter case, as Azure and Ollama do. A request that names no model matches
// no pattern.
func (r *Rule) matchesModel(f *Request) bool {
	return f.anyModel || f.Model != "" && r.model.Matches(strings.ToLower(f.Model))
}

// TurnsOnModel reports whether the rules that match a request depend on its language model, so that
// the body must be read first.
func (rs *Rules) TurnsOnModel(f *Request) (turns bool) {
	f.anyModel = true
	found, unmatched := rs.MatchEveryMethod(f, make([]int, 0, 4))
	for _, i := range found {
		turns = turns || rs.list[i].model != nil
	}
	// Match omits a Void rule (one whose budget is missing), but such a rule still hides the rules
	// after it.
	for i := range rs.byHost.Find(f.Hostname).All {
		r := &rs.list[i]
		mayHaveHiddenOthers := unmatched && r.Void
		if !turns && mayHaveHiddenOthers && r.model != nil {
			turns = r.Covers(f)
		}
	}
	f.anyModel = false
	return turns
}
