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

// section is a part of the user's file that begins with a keyword such as frontend.
type section struct {
	header []string // the words of its first line
	start  int      // the index of that line
	lines  []string // the lines after it
}

func (s section) kind() string { return s.header[0] }

func (s section) name() string { return strings.Join(s.header, " ") }

func isMarker(line string) bool { return strings.TrimSpace(line) == marker }

func (s section) isMarked() bool { return slices.ContainsFunc(s.lines, isMarker) }

// sectionsOf divides a file's lines. Those above the first keyword form a section of the kind "".
func sectionsOf(lines []string) []section {
	kinds := strings.Fields("global defaults frontend listen backend peers resolvers userlist mailers cache program ring http-errors fcgi-app log-forward crt-store")
	sections := []section{{header: []string{""}}}
	for i, line := range lines {
		if k := keywords(line); len(k) > 0 && slices.Contains(kinds, k[0]) {
			sections = append(sections, section{header: k, start: i})
			continue
		}
		last := &sections[len(sections)-1]
		last.lines = append(last.lines, line)
	}
	return sections
}

// firstLimited returns the index of the line before which Subak's sections are inserted. That line
// starts the first section that contains the marker "# subak", or the comment directly above that
// section.
func firstLimited(lines []string) (at int, err error) {
	at = -1
	sections := sectionsOf(lines)
	for _, s := range sections {
		switch k := s.header; {
		case len(k) == 4 && k[2] == "from" && k[3] == "subak":
			return 0, fmt.Errorf("%s %s takes the rules from a separate snippet; remove \"from subak\", and stop loading that file", k[0], k[1])
		case s.kind() == "global" && at >= 0:
			return 0, errors.New("a global section follows a section that is to be limited; move it up, because Lua must be loaded after it")
		case !s.isMarked():
			continue
		case !slices.Contains([]string{"backend", "frontend", "listen"}, s.kind()):
			return 0, fmt.Errorf("the line %q is outside a frontend, backend or listen section; move it into one", marker)
		case at < 0:
			at = s.start
		}
		if slices.ContainsFunc(sections, func(b section) bool { return b.isMarked() && s.routesTo(b) }) {
			return 0, fmt.Errorf("%s and its backend both have the line %q, so a request could count twice; keep it only in the backend", s.name(), marker)
		}
	}
	if at < 0 {
		return 0, fmt.Errorf("no backend is marked; add the line %q to each one that is to be limited, below its own http-request rules", marker)
	}
	for at > 0 && strings.HasPrefix(lines[at-1], "#") {
		at--
	}
	return at, nil
}

// routesTo reports whether a section may send requests to a backend. A name with % is chosen for each request.
func (s section) routesTo(backend section) bool {
	return backend.kind() == "backend" && len(backend.header) > 1 && slices.ContainsFunc(s.lines, func(line string) bool {
		k := keywords(line)
		if len(k) < 2 {
			return false
		}
		choosesBackend := k[0] == "use_backend" || k[0] == "default_backend"
		mayNameIt := k[1] == backend.header[1] || strings.Contains(k[1], "%")
		return choosesBackend && mayNameIt
	})
}

// insert returns the user's file with the snippet in it.
func (w *writer) insert(p *plan, t *template.Template) (string, error) {
	f := w.Into
	lines, err := usersLines(f)
	if err != nil {
		return "", err
	}
	at, errAt := firstLimited(lines)
	p.counters, err = freeCounters(lines, p.CountsTenants())
	if err := errors.Join(errAt, err); err != nil {
		return "", fmt.Errorf("%s: %w", f.Path, err)
	}
	w.warnOfMiscounts(sectionsOf(lines))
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
		if isMarker(line) {
			block("    ", "rules")
		}
	}
	return out.String(), err
}
