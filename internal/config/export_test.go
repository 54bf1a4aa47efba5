package config

import (
	"fmt"

	"github.com/subak-io/subak/internal/config/respell"
)

// MatchUse and the following constants let the tests that need a listener's decisions, and so cannot be in this
// package, follow the fixes of its messages.
type MatchUse = matchUse

const (
	InRule      = inRule
	InExemption = inExemption
	InLimit     = inLimit
	InException = inException
	InClass     = inClass
)

// FollowFix finds the first misspelling of a match that is written in YAML. It returns the fix as it is printed,
// and for each of its meanings the matches that result if a user pastes each alternative over the condition.
func FollowFix(written string, use MatchUse) (printed string, meanings [][]string, err error) {
	decode := func(text string, into *Match) {
		r := newReport("match")
		r.Decode("match", []byte(text), into)
		if !r.OK() {
			err = fmt.Errorf("%s: %w", text, r.Faults())
		}
	}
	var m Match
	decode(written, &m)
	all := m.misspellings(use)
	if len(all) == 0 {
		return "", nil, err
	}
	s := &all[0]
	for _, fix := range s.Fixes {
		var matches []string
		for _, text := range s.texts(fix.Write) {
			var fresh Match
			decode(written, &fresh)
			fixed := fresh.without(s.field, s.entry)
			decode(text, &fixed)
			matches = append(matches, respell.Conditions(fixed.Spec()).String())
		}
		meanings = append(meanings, matches)
	}
	return s.fix(), meanings, err
}
