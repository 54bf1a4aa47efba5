package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/subak-io/subak/internal/sim/rig"
)

func moduleTree(t *testing.T) fs.FS {
	t.Helper()
	root, err := rig.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	return os.DirFS(root)
}

// renameVariables appends a suffix to every variable, parameter and receiver of a file.
func renameVariables(t *testing.T, text string) string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", text, 0)
	if err != nil {
		t.Fatal(err)
	}
	p := patcher{text: text, start: file.FileStart}
	for n := range ast.Preorder(file) {
		if id, ok := n.(*ast.Ident); ok && id.Obj != nil && id.Obj.Kind == ast.Var {
			p.wrap(id, "", "Renamed")
		}
	}
	return p.result()
}

func TestMarkersFollowRenamedVariablesIntoOtherFilesAndPackages(t *testing.T) {
	tree := moduleTree(t)
	before, err := patchTree(tree, Mutants())
	if err != nil {
		t.Fatal(err)
	}
	newPath := func(path string) string { return "moved/" + strings.ReplaceAll(path, "/", "-") }
	refactor := func(text string) string {
		return strings.Replace(renameVariables(t, text), "package ", "package moved", 1)
	}
	moved := fstest.MapFS{}
	for path := range before {
		text, _ := fs.ReadFile(tree, path)
		moved[newPath(path)] = &fstest.MapFile{Data: []byte(refactor(string(text)))}
	}
	after, err := patchTree(moved, Mutants())
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range before {
		if got := after[newPath(path)]; got != refactor(text) || !strings.Contains(got, "Renamed") {
			t.Errorf("%s is patched differently after the move:\n%s", path, got)
		}
	}
}

func TestAMarkerPatchesItsStatementOrSaysWhyNot(t *testing.T) {
	for _, c := range []struct{ marker, stmt, want string }{
		{"m drop", "g(a)", "if !ON {g(a)}"},
		{"m early", "g(a)", "if ON {g(a)}; first()"},
		{"m set true at 1 3", "if a && b && c {}", "if Pick(ON, a, true) && b && Pick(ON, c, true) {}"},
		{"m set #2", "x = min(a, b)", "x = Pick(ON, min(a, b), (b))"},
		{"m add $0.N($2) at 2.1", "return g(a, T{k: c})", "T{k: Pick(ON, c, (c) + (r).N((b)))}"},
		{"m set 1\n//mutant:m set 2 at 1 2", "x = a + b", "Pick(ON, Pick(ON, a, 2) + Pick(ON, b, 2), 1)"},
		{"m shuffle", "for range a {}", "range Shuffle(ON, a) {}"},
		{"m drop\n", "g(a)", `p.go:4:1: mutant "m": the marker is not directly above a statement`},
		{"m set 0 at 3", "x = a + b", "no operand 3"},
		{"m set $3", "x = a", "no $3"},
		{"m set b", "x = a", "names b"},
		{"m set 0", "return", "no value"},
		{"m flip", "x = a", `unknown operation "flip"`},
		{"other drop", "x = a", `"other" is not in`},
	} {
		source := "package p\nfunc (r T) f(a, b int) {\nfirst()\n" + markerPrefix + c.marker + "\n" + c.stmt + "\n}\n"
		texts, err := patchTree(fstest.MapFS{"p.go": {Data: []byte(source)}}, []Mutant{{Name: "m"}})
		got := strings.NewReplacer(`mutation.On("m")`, "ON", "mutation.", "").Replace(texts["p.go"])
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.marker, got, c.want)
		}
	}
	if _, err := patchTree(fstest.MapFS{}, []Mutant{{Name: "m"}}); err == nil {
		t.Error("a mutant without a marker was accepted")
	}
}
