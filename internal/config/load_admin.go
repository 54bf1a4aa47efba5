package config

import (
	"slices"
	"strings"
)

// LoadAdmin loads only the admin section, as [Load] would. It ignores errors in other sections,
// because operators need a node's status most when its file is broken.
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
