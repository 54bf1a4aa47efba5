package snippet

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

// The snippet is inserted into the user's own HAProxy file, in marked blocks that the next run
// replaces. A separate file would not work. HAProxy has no include directive, and neither order of
// two files is right: Lua must be loaded after the user's global section but before the user's
// frontends, and those frontends must still inherit the user's defaults section.

const (
	marker     = "# subak"
	blockBegin = "# subak: begin. Written by subak snippet haproxy --into, which replaces these lines."
	blockEnd   = "# subak: end"
)

// File is the path and the content of the user's HAProxy configuration.
type File struct{ Path, Text string }

// counters holds the numbers of the two HAProxy sticky counters (sc0 to sc2) that the generated
// rules use.
type counters struct{ tenant, bucket int }

// usersLines returns the lines of a file without the blocks that an earlier run inserted.
func usersLines(f File) (lines []string, err error) {
	begun := 0
	for i, line := range strings.Split(strings.TrimSuffix(f.Text, "\n"), "\n") {
		switch text := strings.TrimSpace(line); {
		case text == blockBegin && begun == 0:
			begun = i + 1
		case text == blockEnd && begun > 0:
			begun = 0
		case text == blockBegin:
			return nil, unterminatedBlock(f, begun)
		case begun == 0:
			lines = append(lines, line)
		}
	}
	if begun > 0 {
		return nil, unterminatedBlock(f, begun)
	}
	return lines, nil
}

func unterminatedBlock(f File, line int) error {
	return fmt.Errorf("%s:%d: the lines of an earlier run have no end; put %q after the last of them", f.Path, line, blockEnd)
}

func keywords(line string) []string {
	text, _, _ := strings.Cut(line, "#")
	return strings.Fields(text)
}

// freeCounters chooses HAProxy sticky counters that the user's own rules do not track. If two rules
// tracked the same counter, HAProxy would silently ignore the second rule.
func freeCounters(lines []string, tenants bool) (counters, error) {
	free, tracks := []int{0, 1, 2}, regexp.MustCompile(`^[^#]*\strack-sc(\d)\s`)
	for _, line := range lines {
		if found := tracks.FindStringSubmatch(line); found != nil {
			free = slices.DeleteFunc(free, func(n int) bool { return strconv.Itoa(n) == found[1] })
		}
	}
	need := 1
	if tenants {
		need = 2
	}
	if len(free) < need {
		return counters{}, fmt.Errorf("the snippet needs %d of the sticky counters sc0 to sc2, and your rules leave %d; free one", need, len(free))
	}
	return counters{tenant: free[len(free)-need], bucket: free[len(free)-1]}, nil
}

// firstLimited returns the index of the line before which Subak's sections are inserted. That line
// starts the first frontend that contains the marker "# subak", or the comment directly above that
// frontend.
func firstLimited(lines []string) (at int, err error) {
	sections := strings.Fields("global defaults frontend listen backend peers resolvers userlist mailers cache program ring http-errors fcgi-app log-forward crt-store")
	at = -1
	section := 0
	kind := ""
	for i, line := range lines {
		if k := keywords(line); len(k) > 0 && slices.Contains(sections, k[0]) {
			section, kind = i, k[0]
			if len(k) == 4 && k[2] == "from" && k[3] == "subak" {
				return 0, fmt.Errorf("%s %s takes the rules from a separate snippet; remove \"from subak\", and stop loading that file", kind, k[1])
			}
			if kind == "global" && at >= 0 {
				return 0, errors.New("a global section follows a frontend that is to be limited; move it up, because Lua must be loaded after it")
			}
		}
		switch {
		case strings.TrimSpace(line) != marker:
		case kind != "frontend" && kind != "listen":
			return 0, fmt.Errorf("the line %q is outside a frontend or listen section; move it into one", marker)
		case at < 0:
			at = section
		}
	}
	if at < 0 {
		return 0, fmt.Errorf("no frontend is marked; add the line %q to each one that is to be limited, where its limits are to apply", marker)
	}
	for at > 0 && strings.HasPrefix(lines[at-1], "#") {
		at--
	}
	return at, nil
}

// insert returns the user's file with the snippet in it.
func (p *plan) insert(t *template.Template, f File) (string, error) {
	lines, err := usersLines(f)
	if err != nil {
		return "", err
	}
	at, errAt := firstLimited(lines)
	p.counters, err = freeCounters(lines, p.CountsTenants())
	if err := errors.Join(errAt, err); err != nil {
		return "", fmt.Errorf("%s: %w", f.Path, err)
	}
	var out strings.Builder
	block := func(indent, name string) {
		out.WriteString(indent + blockBegin)
		err = errors.Join(err, t.ExecuteTemplate(&out, name, p))
		out.WriteString("\n" + indent + blockEnd + "\n")
	}
	for i, line := range lines {
		if i == at {
			block("", "sections")
		}
		out.WriteString(line + "\n")
		if strings.TrimSpace(line) == marker {
			block("    ", "rules")
		}
	}
	return out.String(), err
}
