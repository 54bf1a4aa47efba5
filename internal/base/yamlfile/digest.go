package yamlfile

import (
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
)

// Digest returns a short hash, never 0, of the selected fields that the files have set. It covers their paths, and
// their texts after references are replaced. So it ignores defaults, comments, and the order of a mapping's keys.
func (r *Report) Digest(selected func(path string) bool) uint32 {
	h := fnv.New32a()
	for _, path := range slices.Sorted(maps.Keys(r.origins)) {
		if selected(path) {
			h.Write(strconv.AppendQuote(strconv.AppendQuote(nil, path), r.texts[path]))
		}
	}
	return max(h.Sum32(), 1)
}
