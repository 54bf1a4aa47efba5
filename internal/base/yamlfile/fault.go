package yamlfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Fault is one mistake in the configuration.
type Fault struct {
	// Place is where the mistake was written: FILE:LINE, FILE:LINE:COLUMN for
	// mistakes in the YAML itself, "env NAME" or "flag --NAME".
	Place string `json:"place"`
	// File, Line and Column are the parts of Place; zero where there are none.
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`
	Column int    `json:"column,omitempty"`
	// Field is the path of the field, such as budgets[0].classes[1].reserve;
	// empty for a mistake in the YAML itself.
	Field string `json:"field,omitempty"`
	What  string `json:"what"`
	Fix   string `json:"mend"`
}

// Error is PLACE: FIELD: what is wrong; fix: what to write.
func (f Fault) Error() string {
	field := f.Field
	if _, ok := invisible(field); ok {
		field = strconv.Quote(field)
	}
	if field != "" {
		field += ": "
	}
	return fmt.Sprintf("%s: %s%s; fix: %s", f.Place, field, f.What, f.Fix)
}

// Faults is every mistake of one configuration, by place. It is named after the key
// "faults" in the output of subak config check --json.
type Faults []Fault

// Error is one line for each mistake.
func (fs Faults) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap lets errors.As find a single mistake.
func (fs Faults) Unwrap() []error {
	errs := make([]error, len(fs))
	for i, f := range fs {
		errs[i] = f
	}
	return errs
}

// Origin is the place a value came from.
type Origin struct {
	File         string // a file's path, "env NAME" or "flag --NAME"
	Line, Column int    // from 1; 0 where there is none
}

// Fault describes a mistake at this place.
func (o Origin) Fault(field, what, fix string) Fault {
	f := Fault{Place: o.File, Field: field, What: what, Fix: fix}
	if o.Line > 0 {
		f.File, f.Line, f.Column = o.File, o.Line, o.Column
		f.Place = fmt.Sprintf("%s:%d", o.File, o.Line)
	}
	return f
}

// Report collects mistakes and remembers where each field was written.
type Report struct {
	// Sources replaces references. Set it before Decode; without it they are refused.
	Sources Sources
	// RedactPath, if set, returns a path as messages may show it, for maps whose keys are secrets.
	RedactPath func(path string) string
	// Misplaced, if set, may return the fix for an unknown field below path.
	Misplaced func(path, key string) (fix string)
	// TooLargeHint is added to the fix of a file that is too large.
	TooLargeHint string

	refs         References
	main         Origin            // stands in for fields that were written nowhere
	origins      map[string]Origin // by field path
	bad          map[string]bool   // fields with a mistake
	broken       map[string]bool   // fields whose value could not be read at all
	misspelt     map[string]bool   // fields that an unknown one was probably meant to be
	faults       Faults
	warnings     []string
	emptyFileFix string // fix of an empty file
}

// New begins a report about the file main, which stands in for fields that were
// written nowhere. start is the fix of an empty file.
func New(main, start string) *Report {
	return &Report{
		main: Origin{File: main, Line: 1}, emptyFileFix: start, origins: map[string]Origin{},
		bad: map[string]bool{}, broken: map[string]bool{}, misspelt: map[string]bool{},
		refs: References{map[string]referencedValue{}, map[string]string{}},
	}
}

// Given reports whether a field was written at all.
func (r *Report) Given(path string) bool { _, ok := r.origins[path]; return ok }

// Place returns where path was written, or the nearest part around it.
func (r *Report) Place(path string) Origin {
	for ; path != ""; path = parent(path) {
		if o, ok := r.origins[path]; ok {
			return o
		}
	}
	return r.main
}

// Bad reports whether the field has a mistake. Bad("") means that a file is not YAML.
func (r *Report) Bad(path string) bool { return r.bad[path] }

// OK reports whether nothing was found yet.
func (r *Report) OK() bool { return len(r.faults) == 0 }

// Written returns the paths of all fields that were written, in order.
func (r *Report) Written() []string { return slices.Sorted(maps.Keys(r.origins)) }

// Override notes that the value of path comes from another place than before.
func (r *Report) Override(path string, from Origin) {
	r.origins[path] = from
	maps.DeleteFunc(r.refs.fields, func(at string, _ referencedValue) bool { return at == path || strings.HasPrefix(at, path+"[") })
}

// forget drops the fields below prefix, which a later file has replaced.
func (r *Report) forget(prefix string) {
	maps.DeleteFunc(r.origins, func(path string, _ Origin) bool { return strings.HasPrefix(path, prefix) })
	maps.DeleteFunc(r.refs.fields, func(path string, _ referencedValue) bool { return strings.HasPrefix(path, prefix) })
}

// parent cuts the last part off a path: a.b[1] gives a.b, that gives a.
func parent(path string) string { return path[:max(0, strings.LastIndexAny(path, ".["))] }

func (r *Report) redactPath(path string) string {
	if r.RedactPath == nil {
		return path
	}
	return r.RedactPath(path)
}

// Unreadable reports a value that could not be read. Later checks of it and of
// what belongs inside it stay silent: one mistake gives one message.
func (r *Report) Unreadable(at Origin, path, what, fix string) {
	r.faults = append(r.faults, at.Fault(r.redactPath(path), r.refs.Hide(path, what), r.refs.Hide(path, fix)))
	r.bad[path] = true
	r.broken[path] = true
}

// Fault reports a value that was read but is not valid.
func (r *Report) Fault(path, what, fix string) {
	for p := path; p != ""; p = parent(p) {
		if r.broken[p] || r.misspelt[p] && !r.Given(p) {
			r.bad[path] = true
			return
		}
	}
	if !r.bad[path] {
		r.faults = append(r.faults, r.Place(path).Fault(r.redactPath(path), r.refs.Hide(path, what), r.refs.Hide(path, fix)))
		r.bad[path] = true
	}
}

// WarnAmbiguousNumber records the [NumberWarning] of a value, if it has one.
func (r *Report) WarnAmbiguousNumber(path, text string) {
	if w := NumberWarning(text); w != "" {
		r.Warn(path, w)
	}
}

// Warn reports a value that is valid, but may not do what its writer meant.
func (r *Report) Warn(path, what string) {
	r.warnings = append(r.warnings, fmt.Sprintf("%s: %s: %s", r.Place(path).Fault(path, "", "").Place, r.redactPath(path), r.refs.Hide(path, what)))
}

// Warnings are about values that were read, but may not be what the writer meant.
func (r *Report) Warnings() []string { return r.warnings }

// Faults returns what was found, by file in order of appearance, then line.
func (r *Report) Faults() Faults {
	rank := map[string]int{}
	for _, f := range r.faults {
		if _, ok := rank[f.File]; !ok {
			rank[f.File] = len(rank)
		}
	}
	slices.SortStableFunc(r.faults, func(a, b Fault) int {
		return cmp.Or(cmp.Compare(rank[a.File], rank[b.File]), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return r.faults
}

// Nearest returns the known name closest to word, or "" when none is close
// enough to be a typo.
func Nearest(word string, known []string) string {
	best, least := "", 1+max(1, min(3, len(word)/3))
	word = strings.ToLower(word)
	for _, k := range known {
		if d := distance(word, strings.ToLower(k), least); d < least {
			best, least = k, d
		}
	}
	return best
}

// distance counts the edits between two short words: a letter wrong, missing or
// too many, or two neighbours swapped (optimal string alignment). It gives up at
// enough, because a file may compare thousands of names with thousands.
func distance(a, b string, enough int) int {
	const longest = 64
	if len(a) > longest || len(b) > longest || max(len(a)-len(b), len(b)-len(a)) >= enough {
		return enough
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	var rows [3][longest + 1]int
	before, last, row := rows[0][:len(b)+1], rows[1][:len(b)+1], rows[2][:len(b)+1]
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row[0] = i + 1
		for j := range len(b) {
			wrong := last[j]
			if a[i] != b[j] {
				wrong++
			}
			row[j+1] = min(wrong, row[j]+1, last[j+1]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		if slices.Min(row) >= enough {
			return enough
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}

// Suggestion says what to write in place of an unknown name.
func Suggestion(word string, known []string) string {
	if best := Nearest(word, known); best != "" {
		return fmt.Sprintf("did you mean %s?", best)
	}
	if len(known) == 0 {
		return "define it first"
	}
	return "write " + OneOf(known)
}

// OneOf lists a few names in words.
func OneOf(known []string) string {
	const most = 24
	if len(known) > most {
		return "one of " + strings.Join(known[:most], ", ") + ", ..."
	}
	if len(known) == 1 {
		return known[0]
	}
	return "one of " + strings.Join(known, ", ")
}
