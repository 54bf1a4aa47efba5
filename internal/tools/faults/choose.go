package main

import (
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var hunkHeader = regexp.MustCompile(`^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// addedLines returns the lines that a diff without context adds or changes. Its paths are relative to root.
func addedLines(root, diff string) map[line]bool {
	added := map[line]bool{}
	file := ""
	for text := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(text, "+++ b/"); ok {
			file = filepath.Join(root, strings.TrimSpace(name))
		}
		hunk := hunkHeader.FindStringSubmatch(text)
		if hunk == nil {
			continue
		}
		first, _ := strconv.Atoi(hunk[1])
		count := 1
		if hunk[2] != "" {
			count, _ = strconv.Atoi(hunk[2])
		}
		for i := range count {
			added[line{file, first + i}] = true
		}
	}
	return added
}

var listedFault = regexp.MustCompile(`(?m)^(\S+):\d+: (.*) \([^()]*\)$`)

// listedIn keeps the faults that a report names. It ignores line numbers, which an edit since then may have moved.
func listedIn(report, root string, faults []*fault) []*fault {
	type entry struct{ file, change string }
	listed := map[entry]bool{}
	for _, match := range listedFault.FindAllStringSubmatch(report, -1) {
		listed[entry{filepath.Join(root, match[1]), match[2]}] = true
	}
	return slices.DeleteFunc(faults, func(f *fault) bool { return !listed[entry{f.place.file, f.change}] })
}

// sample draws up to n lines, and one fault in each. faults must be sorted by place.
func sample(faults []*fault, n int, random *rand.Rand) (drawn []*fault) {
	var lines [][]*fault
	for i, f := range faults {
		if i == 0 || f.place != faults[i-1].place {
			lines = append(lines, nil)
		}
		lines[len(lines)-1] = append(lines[len(lines)-1], f)
	}
	for _, i := range random.Perm(len(lines))[:min(n, len(lines))] {
		drawn = append(drawn, lines[i][random.IntN(len(lines[i]))])
	}
	sortByPlace(drawn)
	return drawn
}
