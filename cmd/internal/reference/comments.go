package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
)

// comments holds the doc comments of a package, keyed by TYPE and TYPE.FIELD.
type comments map[string]string

// readComments parses the doc comments in dir. It skips files with syntax errors, which the
// compiler reports.
func readComments(dir string) comments {
	c := comments{}
	files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // if no file matches, every field is reported as undocumented
	for _, file := range files {
		if tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments); err == nil && !strings.HasSuffix(file, "_test.go") {
			for _, decl := range tree.Decls {
				if decl, ok := decl.(*ast.GenDecl); ok && decl.Tok == token.TYPE {
					c.readTypes(decl)
				}
			}
		}
	}
	return c
}

func (c comments) readTypes(decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		spec, _ := spec.(*ast.TypeSpec)
		c[spec.Name.Name] = cmp.Or(spec.Doc.Text(), decl.Doc.Text())
		if s, ok := spec.Type.(*ast.StructType); ok {
			for _, field := range s.Fields.List {
				for _, name := range field.Names {
					c[spec.Name.Name+"."+name.Name] = cmp.Or(field.Doc.Text(), field.Comment.Text())
				}
			}
		}
	}
}

// of returns the doc comment of a struct field, joined into one line. The Go field name that begins
// the comment is replaced by the argument seen, which is the field's name in YAML or JSON.
func (c comments) of(owner, field, seen string) string {
	words := strings.Fields(c[owner+"."+field])
	if len(words) > 0 && words[0] == field {
		words[0] = seen
	}
	return strings.Join(words, " ")
}
