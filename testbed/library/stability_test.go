package library

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEveryImportablePackageOutsideTheAPISaysThatItMayChange(t *testing.T) {
	const warning = "API may change at any time."
	api := []string{".", "enforce/limit", "enforce/limit/grpclimit", "enforce/limit/httplimit", "enforce/limit/keylimit"}
	comments := packageComments(t, "../..")
	for _, dir := range api {
		if comments[dir] == "" || strings.Contains(comments[dir], warning) {
			t.Errorf("%s is part of the API, but is missing or says that it may change", dir)
		}
	}
	for dir, comment := range comments {
		if !slices.Contains(api, dir) && !strings.Contains(comment, warning) {
			t.Errorf("the package comment of %s lacks the line %q", dir, "Its "+warning)
		}
	}
}

// packageComments returns the comment of each package that another module can import, by its directory.
func packageComments(t *testing.T, root string) map[string]string {
	comments := map[string]string{}
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case entry.IsDir():
			_, noModule := os.Stat(filepath.Join(root, path, "go.mod"))
			if noModule == nil || slices.Contains([]string{".git", "bin", "internal", "node_modules", "testdata"}, entry.Name()) {
				return fs.SkipDir
			}
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, path), nil, parser.PackageClauseOnly|parser.ParseComments)
			if err == nil && file.Name.Name != "main" {
				comments[filepath.Dir(path)] += file.Doc.Text()
			}
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return comments
}
