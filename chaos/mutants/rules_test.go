package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const rulesPage = "docs/internals/protocol.md"

var (
	ruleRow  = regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|")
	ruleTest = regexp.MustCompile(`(?m)^func (TestRule[A-Za-z]+_)`)
	// citation matches a reference to protocol rules in a comment. It may list several rules and
	// continue on the next line.
	citation = regexp.MustCompile(`\b[Rr]ules?\s[\s/#]*"[a-z][a-z -]*"(?:(?:[\s,/#]|and|or)+"[a-z][a-z -]*")*`)
	quoted   = regexp.MustCompile(`"([^"]+)"`)
)

func matches(re *regexp.Regexp, text string) (found []string) {
	for _, m := range re.FindAllStringSubmatch(text, -1) {
		found = append(found, m[len(m)-1])
	}
	return found
}

// ruleProblems returns the mismatches between the documented protocol rules and the comments that
// cite them, their tests and their mutants.
func ruleProblems(t *testing.T, tree fs.FS, list []Mutant) (problems []string) {
	t.Helper()
	require := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	page, err := fs.ReadFile(tree, rulesPage)
	if err != nil {
		t.Fatal(err)
	}
	rules := matches(ruleRow, string(page))
	tested, mutated := map[string]bool{}, map[string]bool{}
	err = walk(tree, func(path, text string) error {
		for _, name := range matches(quoted, strings.Join(matches(citation, text), "")) {
			require(slices.Contains(rules, name), "%s cites %q, which is not in %s", path, name, rulesPage)
		}
		for _, prefix := range matches(ruleTest, text) {
			tested[prefix] = true
			known := slices.ContainsFunc(rules, func(r string) bool { return testPrefix(r) == prefix })
			require(known, "%s: %s names no rule", path, prefix)
		}
		return nil
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range list {
		require(slices.Contains(rules, m.rule()), "mutant %s names no rule", m.Name)
		require(!mutated[m.Name], "mutant %s is listed twice", m.Name)
		mutated[m.Name] = true
	}
	for _, rule := range rules {
		require(tested[testPrefix(rule)], "%s has no test %s...", rule, testPrefix(rule))
		require(mutated[rule], "%s has no mutant", rule)
	}
	return problems
}

func TestEveryCitedRuleExistsAndHasATestAndAMutant(t *testing.T) {
	for _, problem := range ruleProblems(t, moduleTree(t), Mutants()) {
		t.Error(problem)
	}
}

func TestMissingRulesTestsAndMutantsAreReported(t *testing.T) {
	got := ruleProblems(t, fstest.MapFS{
		rulesPage:   {Data: []byte("| `has-all` | |\n| `has-none` | |\n")},
		"a.go":      {Data: []byte("// See rules \"has-all\" and\n\t// \"typo\".\n")},
		"a_test.go": {Data: []byte("func TestRuleHasAll_X()\nfunc TestRuleGone_X()\n")},
	}, []Mutant{{Name: "has-all"}, {Name: "has-all"}, {Name: "has-none/variant"}, {Name: "gone"}})
	want := []string{
		`a.go cites "typo", which is not in docs/internals/protocol.md`,
		"a_test.go: TestRuleGone_ names no rule",
		"mutant has-all is listed twice",
		"mutant gone names no rule",
		"has-none has no test TestRuleHasNone_...",
		"has-none has no mutant",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
