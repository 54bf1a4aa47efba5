package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/strict"
)

const aboutFields = `A configuration is a [YAML or JSON file](files.md#yaml). ` + "`subak config check FILE`" + ` names every
error with its fix, and ` + "`subak config example`" + ` prints a file with all fields. In a heading, ` + "`[]`" + ` marks a list.

Most fields outside of lists are also [flags and environment variables](commands.md#subak-run).
Flags win over the environment, which wins over the file. Of several files the later one wins, and
a list replaces a list.`

// fields writes the page of the configuration.
type fields struct {
	*page
	comments map[string]string       // by TYPE.FIELD
	paths    map[reflect.Type]string // the one section that describes each type
}

func configuration(dir string) *page {
	f := fields{newPage("Configuration", "the comments in internal/config", aboutFields), map[string]string{}, map[reflect.Type]string{}}
	files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // without files, every field lacks its description
	for _, file := range files {
		f.readComments(file)
	}
	f.section("", reflect.TypeFor[config.Config]())
	return f.page
}

func (f fields) readComments(file string) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
	if err != nil {
		f.faults = append(f.faults, err)
		return
	}
	for node := range ast.Preorder(tree) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			if s, ok := spec.Type.(*ast.StructType); ok {
				for _, field := range s.Fields.List {
					for _, name := range field.Names {
						f.comments[spec.Name.Name+"."+name.Name] = field.Doc.Text()
					}
				}
			}
		}
	}
}

// section lists the fields of t, and then gives each new type among them a section.
func (f fields) section(path string, t reflect.Type) {
	if path != "" {
		f.printf("\n## `%s`\n", path)
	}
	f.printf("\n")
	var below []reflect.Type
	for field := range t.Fields() {
		name := strict.FieldName(field)
		if name == "" {
			continue
		}
		at := strict.Join(path, name)
		// A doc comment begins with the field's name in Go, which the name in the file replaces.
		f.printf("* **`%s`** %s", name, f.describe("field "+at, strings.TrimPrefix(f.comments[t.Name()+"."+field.Name], field.Name)))
		inner := field.Type
		for !strict.IsLeaf(inner) && (inner.Kind() == reflect.Slice || inner.Kind() == reflect.Pointer) {
			if inner.Kind() == reflect.Slice {
				at += "[]"
			}
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && !strict.IsLeaf(inner) {
			if f.paths[inner] == "" {
				f.paths[inner], below = at, append(below, inner)
			}
			f.printf(" [Its fields](#%s).", strings.NewReplacer(".", "", "[]", "").Replace(f.paths[inner]))
		} else if c, ok := reflect.New(inner).Interface().(strict.Chooser); ok {
			f.printf(" Values: `%s`.", strings.Join(c.Choices(), "`, `"))
		}
		f.printf("\n")
	}
	for _, inner := range below {
		f.section(f.paths[inner], inner)
	}
}
