package cli

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
)

func TestRunHelpNamesExactlyTheFieldsWithoutAFlag(t *testing.T) {
	help := subak(t, nil, "run", "--help-all").out
	_, exceptions, _ := strings.Cut(help, "These fields have no flag")
	exceptions, _, _ = strings.Cut(exceptions, "\n\n")
	var named []string
	for _, match := range regexp.MustCompile(`"([a-z_.]+)"`).FindAllStringSubmatch(exceptions, -1) {
		named = append(named, match[1])
	}
	fields := fieldsOutsideLists(reflect.TypeFor[config.Config](), "")
	for _, field := range fields {
		hasFlag := strings.Contains(help, " "+field+" (env "+config.EnvPrefix)
		isNamed := slices.ContainsFunc(named, func(name string) bool { return isInSection(field, name) })
		if hasFlag == isNamed {
			t.Errorf("%s: has a flag: %t; the help names it as an exception: %t", field, hasFlag, isNamed)
		}
	}
	for _, name := range named {
		if !slices.ContainsFunc(fields, func(field string) bool { return isInSection(field, name) }) {
			t.Errorf("the help names %s, which is no field", name)
		}
	}
}

func isInSection(field, section string) bool { return strings.HasPrefix(field+".", section+".") }

// fieldsOutsideLists returns the paths of the fields below t, without the lists of sections such as budgets.
func fieldsOutsideLists(t reflect.Type, path string) []string {
	switch {
	case yamlfile.IsLeaf(t):
		return []string{path}
	case t.Kind() == reflect.Pointer:
		return fieldsOutsideLists(t.Elem(), path)
	case t.Kind() == reflect.Slice && !yamlfile.IsLeaf(t.Elem()):
		return nil
	case t.Kind() != reflect.Struct:
		return []string{path}
	}
	var paths []string
	for f := range t.Fields() {
		if name := yamlfile.FieldName(f); name != "" {
			paths = append(paths, fieldsOutsideLists(f.Type, yamlfile.Join(path, name))...)
		}
	}
	return paths
}
