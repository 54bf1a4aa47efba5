package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
)

// comments are the doc comments of a package, by TYPE and TYPE.FIELD.
type comments map[string]string

// readComments leaves out a file that is not Go; the compiler names it.
func readComments(dir string) comments {
	c := comments{}
	files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // without files, every field lacks its description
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

// of returns the comment of a field in one line. A doc comment begins with the field's name in
// Go, which the name that users see replaces.
func (c comments) of(owner, field, seen string) string {
	words := strings.Fields(c[owner+"."+field])
	if len(words) > 0 && words[0] == field {
		words[0] = seen
	}
	return strings.Join(words, " ")
}
