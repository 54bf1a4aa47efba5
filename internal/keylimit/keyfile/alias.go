package keyfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/base/csvfile"
)

// aliasPrefix begins the cell that takes the place of an alias's amounts. A bare name would make a
// misspelled amount look like an alias, and a spreadsheet would read "=name" as a formula.
const aliasPrefix = "same as "

// TargetOf returns the name whose line a host or a wildcard shares, or nil if it is no alias. The caller
// must not change the result. It does not allocate.
func (l *List) TargetOf(name []byte) []byte {
	if l == nil || l.aliases == 0 {
		return nil
	}
	if p := *l.slotOf(name); p != 0 {
		if target := l.at(p).target; target != nil && l.Find(target) != nil {
			return target
		}
	}
	return nil
}

func isAlias(cells []byte) bool {
	return len(cells) > len(aliasPrefix) && bytes.EqualFold(cells[:len(aliasPrefix)], []byte(aliasPrefix))
}

// targetOf returns the target in cells for which isAlias is true.
func (r *reader) targetOf(cells []byte) ([]byte, error) {
	written := strings.TrimSpace(string(cells[len(aliasPrefix):]))
	if strings.Contains(written, "\n") {
		return nil, errors.New("an alias cannot have amounts of its own; fix: remove them, or the alias")
	}
	target, err := r.canonical(written)
	if err != nil {
		return nil, fmt.Errorf("after %q: %w", strings.TrimSpace(aliasPrefix), err)
	}
	return []byte(target), nil
}

// checkAliases runs after the last line, because an alias may come before its target. A target must
// have amounts, so there are no chains or cycles.
func (r *reader) checkAliases() {
	if r.aliases == 0 {
		return
	}
	var bad []entry
	for _, e := range r.entries() {
		if e.target != nil && e.line != keptLine && r.Find(e.target) == nil {
			bad = append(bad, e)
		}
	}
	for _, e := range bad {
		r.skip(e.line, r.about(string(e.key), fmt.Errorf("no line gives %s an amount; fix: name a host that has one", csvfile.Quote(string(e.target)))))
		r.keepPreviousOfAlias(e)
	}
	for p, e := range r.entries() {
		switch {
		case e.target == nil:
		case *r.slotOf(e.key) == p && r.Find(e.target) != nil:
			r.addToDigest(e)
		default:
			r.dangling++
		}
	}
}
