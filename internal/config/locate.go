package config

import (
	"slices"
	"strings"
)

// LoadAdmin reads the section admin as [Load] does. Errors in other sections do not count:
// a node is asked for its status most of all while its file is wrong.
func LoadAdmin(files, env []string) (Admin, error) {
	r, c := read(files, env, nil)
	faults := slices.DeleteFunc(r.Faults(), func(f Fault) bool {
		return f.Field != "" && f.Field != "admin" && !strings.HasPrefix(f.Field, "admin.")
	})
	if len(faults) > 0 {
		return Admin{}, faults
	}
	return c.Admin, nil
}
