// Command reference writes the generated pages of docs/reference: configuration fields, commands
// and metrics. It also writes the JSON Schema and the OpenAPI description in cmd/internal/cli/schemas.
// Run it from the top of the repository, as make reference does.
//
// It has no descriptions of its own. They are the doc comments in internal/config, the commands'
// help and the metrics' help. Whatever lacks one is an error.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	pages, err := generate(".")
	for path, text := range pages {
		if err == nil {
			err = os.WriteFile(path, []byte(text), 0o644) //nolint:gosec // everybody may read the manual
		}
	}
	if err != nil {
		log.Fatal(err)
	}
}

// generate returns the generated files, keyed by path, for the repository at root.
func generate(root string) (map[string]string, error) {
	pages := map[string]string{}
	var errs []error
	for name, p := range map[string]*page{
		"docs/reference/configuration.md":            configuration(filepath.Join(root, "internal/config")),
		"docs/reference/commands.md":                 commands(),
		"docs/reference/metrics.md":                  metrics(),
		"cmd/internal/cli/schemas/subak.schema.json": configurationSchema(filepath.Join(root, "internal/config")),
		"cmd/internal/cli/schemas/openapi.json":      openAPI(filepath.Join(root, "internal/model/api")),
	} {
		pages[filepath.Join(root, name)] = p.text.String()
		errs = append(errs, p.errs...)
	}
	return pages, errors.Join(errs...)
}

// page is the text of a generated file, and the errors found while generating it.
type page struct {
	text strings.Builder
	errs []error
}

func newPage(title, source, introduction string) *page {
	p := &page{}
	p.printf("<!-- Written by make reference. To change it, edit %s. -->\n\n# %s\n\n%s\n", source, title, introduction)
	return p
}

func (p *page) printf(format string, args ...any) { fmt.Fprintf(&p.text, format, args...) }

// describe returns a description as one line of Markdown. If the description is empty, it records
// an error that identifies the undocumented item by the argument what.
func (p *page) describe(what, description string) string {
	words := strings.Fields(description)
	if len(words) == 0 {
		p.errs = append(p.errs, fmt.Errorf("%s has no description", what))
	}
	return strings.NewReplacer("*", `\*`, "|", `\|`, "<", `\<`).Replace(strings.Join(words, " "))
}
