package manual

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// unfollowedAdvice is how many places in the table still say "unfollowed". It may only fall.
const unfollowedAdvice = 1

const adviceTable = "testdata/advice.txt"

// adviceFolders have the code whose warnings and remedies reach an operator other than through the log.
func adviceFolders() []string {
	return []string{"internal/config", "internal/admin", "internal/base/yamlfile", "internal/model/api", "cmd/internal/cli/init.go"}
}

// Users do what a message tells them, so each needs a test that does the same. A place is counted under its
// package and function, which leaves the table right when a message is reworded or moved within them.
func TestEveryPieceOfAdviceHasATestThatFollowsItOrAReason(t *testing.T) {
	found, tests := adviceInSource(t), testNames(t)
	listed, byVerdict := map[string]int{}, map[string]int{}
	for i, line := range strings.Split(read(t, adviceTable), "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		places, verdict, err := parseAdviceLine(fields, tests)
		if err != nil {
			t.Errorf("%s:%d: %v", adviceTable, i+1, err)
		}
		listed[fields[0]] += places
		byVerdict[verdict] += places
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(found)), maps.Keys(listed))))) {
		if len(found[name]) != listed[name] {
			t.Errorf("%s gives advice in %d places, and %s lists %d; its first lines say what to write\n%s",
				name, len(found[name]), adviceTable, listed[name], strings.Join(found[name], "\n"))
		}
	}
	if got := byVerdict["unfollowed"]; got != unfollowedAdvice {
		t.Errorf("%d places are unfollowed, not %d: give new advice a test, or lower unfollowedAdvice", got, unfollowedAdvice)
	}
	t.Log(byVerdict)
}

func parseAdviceLine(fields []string, tests map[string]bool) (places int, verdict string, err error) {
	if len(fields) < 4 {
		return 0, "", fmt.Errorf("want a function, a number of places, a verdict and some words, got %q", fields)
	}
	if places, err = strconv.Atoi(fields[1]); err != nil {
		return 0, "", err
	}
	switch verdict = fields[2]; {
	case tests[verdict]:
		return places, "followed", nil
	case slices.Contains([]string{"no-fix", "other", "relays", "unfollowed"}, verdict):
		return places, verdict, nil
	}
	return places, "", fmt.Errorf("there is no test %s", verdict)
}

// adviceInSource returns the positions of the advice, by "package.function" or by an alarm's constant.
func adviceInSource(t *testing.T) map[string][]string {
	found, files := map[string][]string{}, token.NewFileSet()
	for _, folder := range adviceFolders() {
		eachGoFile(t, filepath.Join(root, folder), func(path string) {
			if strings.HasSuffix(path, "_test.go") {
				return
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, decl := range file.Decls {
				function := "variables"
				if f, ok := decl.(*ast.FuncDecl); ok {
					function = f.Name.Name
				}
				for n := range ast.Preorder(decl) {
					if alarm := alarmKind(n); alarm != "" || givesAdvice(n) {
						name := file.Name.Name + "." + cmp.Or(alarm, function)
						found[name] = append(found[name], files.Position(n.Pos()).String())
					}
				}
			}
		})
	}
	return found
}

// alarmKind returns the name of the kind of alarm that n declares, or "".
func alarmKind(n ast.Node) string {
	if spec, ok := n.(*ast.ValueSpec); ok && lastName(spec.Type) == "AlarmKind" && len(spec.Values) > 0 {
		return spec.Names[0].Name
	}
	return ""
}

func givesAdvice(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CompositeLit:
		return lastName(n.Type) == "Remedy" && len(n.Elts) > 0
	case *ast.CallExpr:
		method, isMethod := n.Fun.(*ast.SelectorExpr)
		switch lastName(n.Fun) {
		case "warn", "warnf", "warnAs", "faultf", "faultIf":
			return true
		case "fail": // the function of that name only rejects a request to the admin API
			return isMethod
		case "Warn":
			return !isMethod || !strings.EqualFold(lastName(method.X), "log")
		case "append":
			return strings.EqualFold(lastName(n.Args[0]), "warnings") && !n.Ellipsis.IsValid()
		}
	}
	return false
}

// lastName returns c for the expressions c and a.b.c, and "" for all others.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// testNames returns the tests of the repository, whatever their build tags.
func testNames(t *testing.T) map[string]bool {
	names, declaration := map[string]bool{}, regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	eachGoFile(t, root, func(path string) {
		if !strings.HasSuffix(path, "_test.go") {
			return
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range declaration.FindAllSubmatch(text, -1) {
			names[string(found[1])] = true
		}
	})
	return names
}

func eachGoFile(t *testing.T, dir string, visit func(path string)) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "node_modules"}, entry.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go"):
			visit(path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
