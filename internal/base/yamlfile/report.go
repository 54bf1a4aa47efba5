package yamlfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Fault is one error in a file, with its location and fix.
type Fault struct {
	// Place is the error's location: FILE:LINE, FILE:LINE:COLUMN for YAML syntax errors, "env NAME"
	// or "flag --NAME".
	Place string `json:"place"`
	// File, Line and Column are the parts of Place; zero where there are none.
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`
	Column int    `json:"column,omitempty"`
	// Field is the field's path, such as budgets[0].classes[1].reserve. It is empty for a YAML
	// syntax error.
	Field string `json:"field,omitempty"`
	What  string `json:"what"`
	Fix   string `json:"mend"`
}

// Error is PLACE: FIELD: what is wrong; fix: what to write.
func (f Fault) Error() string { return f.Problem() + "; fix: " + f.Fix }

// Problem is the message without the fix.
func (f Fault) Problem() string {
	field := f.Field
	if _, ok := invisible(field); ok {
		field = strconv.Quote(field)
	}
	if field != "" {
		field += ": "
	}
	return fmt.Sprintf("%s: %s%s", f.Place, field, f.What)
}

// Faults lists all errors of a configuration, sorted by location. It is named after the key
// "faults" in the output of subak config check --json.
type Faults []Fault

// Error returns one line per error.
func (fs Faults) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap lets errors.As find an individual Fault.
func (fs Faults) Unwrap() []error {
	errs := make([]error, len(fs))
	for i, f := range fs {
		errs[i] = f
	}
	return errs
}

// Origin is the location that a value came from.
type Origin struct {
	File         string // a file's path, "env NAME" or "flag --NAME"
	Line, Column int    // from 1; 0 where there is none
}

// Fault returns an error at this location.
func (o Origin) Fault(field, what, fix string) Fault {
	f := Fault{Place: o.File, Field: field, What: what, Fix: fix}
	if o.Line > 0 {
		f.File = o.File
		f.Line = o.Line
		f.Column = o.Column
		f.Place = fmt.Sprintf("%s:%d", o.File, o.Line)
	}
	return f
}

// Report collects errors and warnings, and records where each field was set.
type Report struct {
	// Sources resolves ${env:} and ${file:} references. Set it before Decode, or references are
	// errors.
	Sources Sources
	// RedactPath, if set, returns the form of a field path to show in messages, for maps whose keys
	// are secrets.
	RedactPath func(path string) string
	// Retired lists the paths of fields that no longer exist, but that older files have. They are skipped.
	Retired []string
	// Misplaced, if set, may return the fix for an unknown field below path.
	Misplaced func(path, key string) (fix string)
	// Misshapen, if set, may return the fix for a field that is a list, a set of fields or a single
	// value, but should be another of the three, and for a boolean that is neither true nor false.
	Misshapen func(path string) (fix string)
	// TooLargeHint is appended to the fix for a file that is too large.
	TooLargeHint string

	refs         References
	main         Origin            // the location reported for fields that were never set
	origins      map[string]Origin // by field path
	texts        map[string]string // of the single values, by field path
	bad          map[string]bool   // fields with an error
	broken       map[string]bool   // fields whose value could not be read at all
	misspelt     map[string]bool   // fields whose name was probably meant by an unknown, misspelt key
	faults       Faults
	retyped      Faults
	warnings     []string
	emptyFileFix string // the fix suggested for an empty file
}

// New returns an empty report. Errors about fields that were never set are attributed to the file
// main. start is the fix to suggest for an empty file.
func New(main, start string) *Report {
	return &Report{
		main: Origin{File: main, Line: 1}, emptyFileFix: start, origins: map[string]Origin{}, texts: map[string]string{},
		bad: map[string]bool{}, broken: map[string]bool{}, misspelt: map[string]bool{},
		refs: References{map[string]referencedValue{}, map[string]string{}},
	}
}

// Given reports whether a field was set explicitly.
func (r *Report) Given(path string) bool { _, ok := r.origins[path]; return ok }

// Place returns where the field at path was set, or else where its nearest enclosing section was.
func (r *Report) Place(path string) Origin {
	for ; path != ""; path = parent(path) {
		if o, ok := r.origins[path]; ok {
			return o
		}
	}
	return r.main
}

// Bad reports whether the field has an error. Bad("") reports whether a file failed to parse.
func (r *Report) Bad(path string) bool { return r.bad[path] }

// OK reports whether no error has been recorded.
func (r *Report) OK() bool { return len(r.faults) == 0 }

// Written returns the sorted paths of all fields that were set.
func (r *Report) Written() []string { return slices.Sorted(maps.Keys(r.origins)) }

// Override records a new origin for the field at path, such as a flag that overrides the file.
func (r *Report) Override(path string, from Origin) {
	r.origins[path] = from
	maps.DeleteFunc(r.refs.fields, func(at string, _ referencedValue) bool { return at == path || strings.HasPrefix(at, path+"[") })
}

// forget removes the records of the fields below prefix, which a later file has replaced.
func (r *Report) forget(prefix string) {
	maps.DeleteFunc(r.origins, func(path string, _ Origin) bool { return strings.HasPrefix(path, prefix) })
	maps.DeleteFunc(r.texts, func(path, _ string) bool { return strings.HasPrefix(path, prefix) })
	maps.DeleteFunc(r.refs.fields, func(path string, _ referencedValue) bool { return strings.HasPrefix(path, prefix) })
}

// parent removes the last element of a path: a.b[1] gives a.b, and a.b gives a.
func parent(path string) string { return path[:max(0, strings.LastIndexAny(path, ".["))] }

func (r *Report) redactPath(path string) string {
	if r.RedactPath == nil {
		return path
	}
	return r.RedactPath(path)
}

// Unreadable records an error for a value that could not be parsed. Later errors for that field and
// its children are suppressed, so that one mistake gives one message.
func (r *Report) Unreadable(at Origin, path, what, fix string) {
	r.faults = append(r.faults, at.Fault(r.redactPath(path), r.refs.Hide(path, what), r.refs.Hide(path, fix)))
	r.bad[path] = true
	r.broken[path] = true
}

// Fault records an error for a value that was parsed but is invalid.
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

// Warn records a warning about a valid value that may not do what the author intended.
func (r *Report) Warn(path, what string) {
	r.warnings = append(r.warnings, fmt.Sprintf("%s: %s: %s", r.Place(path).Fault(path, "", "").Place, r.redactPath(path), r.refs.Hide(path, what)))
}

// Warnings returns the recorded warnings.
func (r *Report) Warnings() []string { return r.warnings }

// Faults returns the recorded errors, sorted by file in order of appearance, and then by line.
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

// distance returns the edit distance between two short words, counting substitutions, insertions,
// deletions and transpositions (optimal string alignment). It returns early once the distance
// reaches the argument enough, because one file may need thousands of names compared with thousands
// of others.
func distance(a, b string, enough int) int {
	const longest = 64
	if len(a) > longest || len(b) > longest || max(len(a)-len(b), len(b)-len(a)) >= enough {
		return enough
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	var rows [3][longest + 1]int
	before := rows[0][:len(b)+1]
	last := rows[1][:len(b)+1]
	row := rows[2][:len(b)+1]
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

// OneOf formats a list of alternatives for a message, truncating a long list.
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
