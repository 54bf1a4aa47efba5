package respell

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

var methodName = compile(`[A-Z][A-Z_-]*`)

func commonMethods() []string {
	return []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}
}

// Methods translates the entries of a list of methods.
func Methods(entries []string) *Mistake {
	var r reader
	if len(entries) == 1 && withMethod().MatchString(entries[0]) {
		r.note("has a path, which has a field of its own")
		return settled(r.mistake(r.path(entries[0])), false).certainIf(true)
	}
	if len(entries) == 1 && traefikCall().MatchString(entries[0]) {
		return settled(r.mistake(r.traefik(entries[0])), false).certainIf(true)
	}
	return r.mistake([]Conditions{{Methods: r.methods(entries)}}).certainIf(r.what != nearMethod)
}

const nearMethod = "has a method that is probably misspelled"

// methods returns nil for all methods.
func (r *reader) methods(entries []string) (methods []string) {
	for _, entry := range entries {
		entry = strings.ToUpper(entry)
		names := methodName().FindAllString(entry, -1)
		switch {
		case slices.Contains([]string{"*", ".*", "ANY", "ALL"}, entry):
			r.note("is no wildcard, but the name of a method that no client sends")
			return nil
		case entry == "UNSAFE": // django-ratelimit
			r.note("has no names for groups of methods")
			names = []string{"POST", "PUT", "PATCH", "DELETE"}
		case strings.HasPrefix(entry, "!"):
			r.note("cannot be negated")
			names = slices.DeleteFunc(commonMethods(), func(m string) bool { return slices.Contains(names, m) })
		case len(names) != 1 || names[0] != entry:
			r.note("needs one method in each entry")
			if len(names) == 0 || strings.ContainsAny(entry, "*/0123456789") {
				r.giveUp("write names such as [GET, POST]")
			}
		}
		methods = append(methods, each(names, r.method)...)
	}
	return distinct(methods, strings.ToUpper)
}

func (r *reader) method(name string) string {
	meant := yamlfile.Nearest(name, commonMethods())
	if meant == "" || meant == name {
		return name
	}
	r.note(nearMethod)
	return meant
}
