package main

import (
	"reflect"
	"regexp"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
)

const aboutFields = `A configuration is a [YAML or JSON file](files.md#yaml). ` + "`subak config check FILE`" + ` names every
error with its fix, and ` + "`subak config example`" + ` prints a file with all fields. Editors can [check and complete it](files.md#in-an-editor).
In a heading, ` + "`[]`" + ` marks a list.

Most fields outside of lists are also [flags and environment variables](commands.md#subak-run).
Flags override the environment, which overrides the files. A later file overrides an earlier one, and
replaces its lists entirely. The [glossary](../start/glossary.md) defines the terms.`

// manualPage matches the path of a manual page in a field's comment, which becomes a link.
var manualPage = regexp.MustCompile(`\bdocs/(\w+/[\w-]+\.md)`)

// fields writes the configuration reference page.
type fields struct {
	*page
	comments
	paths map[reflect.Type]string // the path of the section that documents each type
}

func configuration(dir string) *page {
	f := fields{newPage("Configuration", "the comments in internal/config", aboutFields), readComments(dir), map[reflect.Type]string{}}
	f.section("", reflect.TypeFor[config.Config]())
	return f.page
}

// section lists the fields of t, and then writes a section for each struct type among them that has
// none yet.
func (f fields) section(path string, t reflect.Type) {
	if path != "" {
		f.printf("\n## `%s`\n", path)
	}
	f.printf("\n")
	var below []reflect.Type
	for field := range t.Fields() {
		name := yamlfile.FieldName(field)
		if name == "" {
			continue
		}
		at := yamlfile.Join(path, name)
		about := f.describe("field "+at, f.of(t.Name(), field.Name, ""))
		f.printf("* **`%s`** %s", name, manualPage.ReplaceAllString(about, "[$1](../$1)"))
		inner := field.Type
		for !yamlfile.IsLeaf(inner) && (inner.Kind() == reflect.Slice || inner.Kind() == reflect.Pointer) {
			if inner.Kind() == reflect.Slice {
				at += "[]"
			}
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && !yamlfile.IsLeaf(inner) {
			if f.paths[inner] == "" {
				f.paths[inner] = at
				below = append(below, inner)
			}
			f.printf(" [Fields](#%s).", strings.NewReplacer(".", "", "[]", "").Replace(f.paths[inner]))
		} else if c, ok := reflect.New(inner).Interface().(yamlfile.Chooser); ok {
			f.printf(" Values: `%s`.", strings.Join(c.Choices(), "`, `"))
		}
		f.printf("\n")
	}
	for _, inner := range below {
		f.section(f.paths[inner], inner)
	}
}
