package yamlfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A reference inserts external text into a value: ${env:NAME} or ${file:PATH}, optionally with a
// default, as in ${env:NAME:-text}. References are expanded once, after parsing, so the text cannot
// inject YAML structure or further references. $${env: escapes a reference.
var (
	reference = regexp.MustCompile(`\$?\$\{(?:env|file):([^}]*\})?`)
	opening   = regexp.MustCompile(`\$\{(?:env|file):`)
	variable  = regexp.MustCompile(`^env:[A-Za-z_]\w*$`)
	// otherReference matches the variable syntax of shells and other programs, such as ${NAME}.
	otherReference = regexp.MustCompile(`\$\{(?i:env[.:])?([A-Z_][A-Z\d_]*)[^}]*\}`)
)

// ErrUnset is wrapped by [Sources].Read when a variable or file is unset, so that the reference's
// default applies.
var ErrUnset = errors.New("unset")

// Sources supplies the texts of references.
type Sources struct {
	// Read returns the text of env:NAME or file:PATH. Its error contains a [*ValueError].
	Read func(source string) (string, error)
	// Locate, if set, returns the path that ${file:path} means in the given file. Read and [References]
	// then have that path.
	Locate func(file, path string) (string, error)
	// Needed, if set, selects the fields whose references are resolved. Other fields with
	// references are left unchanged.
	Needed func(path string) bool
}

// References records the values that came from environment variables or other files. Any of them
// may be a secret.
type References struct {
	fields map[string]referencedValue // by path
	texts  map[string]string          // by source
}

// referencedValue describes a value that contains ${env:} or ${file:} references: its unexpanded
// text, and the variables and files that it refers to.
type referencedValue struct {
	written string
	sources []string
}

// Escape escapes s so that it is not expanded as a reference.
func Escape(s string) string { return opening.ReplaceAllString(s, "$$$0") }

// expand replaces the ${env:} and ${file:} references in a value. refers reports whether the value
// had any. ok is false if the caller must leave the field unchanged, because a reference failed or
// this field's references are not to be resolved.
func (d *decoder) expand(path, written string) (text string, refers, ok bool) {
	delete(d.refs.fields, path)
	var sources []string
	var failed error
	needed := d.Sources.Needed == nil || d.Sources.Needed(path)
	text = reference.ReplaceAllStringFunc(written, func(ref string) string {
		if strings.HasPrefix(ref, "$$") {
			return strings.ReplaceAll(ref, "$${", "${")
		}
		source, fallback, hasFallback := strings.Cut(strings.TrimSuffix(ref[len("${"):], "}"), ":-")
		source, err := d.locate(source)
		sources = append(sources, source)
		if !needed {
			return ""
		}
		if err != nil {
			failed = cmp.Or(failed, err)
			return ""
		}
		value, err := d.read(ref, source)
		if hasFallback && errors.Is(err, ErrUnset) {
			return fallback
		}
		failed = cmp.Or(failed, err)
		return value
	})
	if bad, is := errors.AsType[*ValueError](failed); is {
		d.Unreadable(d.Place(path), path, bad.What, bad.Fix)
	}
	if sources != nil {
		d.refs.fields[path] = referencedValue{written, sources}
	} else if m := otherReference.FindStringSubmatch(written); m != nil && !opening.MatchString(written) {
		d.Warn(path, fmt.Sprintf("%s is not replaced; for a variable write ${env:%s}", m[0], m[1]))
	}
	return text, sources != nil, failed == nil && (needed || sources == nil)
}

func (d *decoder) locate(source string) (string, error) {
	path, isFile := strings.CutPrefix(source, "file:")
	if !isFile || path == "" || d.Sources.Locate == nil {
		return source, nil
	}
	path, err := d.Sources.Locate(d.file, path)
	return "file:" + path, err
}

func (d *decoder) read(ref, source string) (string, error) {
	const escape = "; to keep it as text, write $${"
	switch {
	case !strings.HasSuffix(ref, "}") || strings.Contains(ref[len("${"):], "${"):
		return "", Wrong("has a reference without its closing brace, or one inside another", "write ${env:NAME} or ${file:PATH}"+escape)
	case source == "file:" || strings.HasPrefix(source, "env:") && !variable.MatchString(source):
		return "", Wrong(ref+" names no variable or file", "write ${env:NAME}, ${env:NAME:-default} or ${file:PATH}"+escape)
	case d.Sources.Read == nil:
		return "", Wrong(ref+" is not replaced in this kind of file", "write the value here"+escape)
	}
	if text, ok := d.refs.texts[source]; ok { // cached, so that all fields see the same text
		return text, nil
	}
	text, err := d.Sources.Read(source)
	if err == nil {
		d.refs.texts[source] = text
	}
	return text, err
}

// References returns the references decoded so far, or nil if there are none.
func (r *Report) References() *References {
	if len(r.refs.fields) == 0 {
		return nil
	}
	return &r.refs
}

// CopyReferences must be called when the fields below the path from are copied to the path to. It
// marks the copies of values that came from ${env:} or ${file:} references, so that messages hide
// those possible secrets under the new path too.
func (r *Report) CopyReferences(from, to string) {
	for path, field := range maps.Clone(r.refs.fields) {
		if rest, ok := strings.CutPrefix(path, from+"."); ok {
			r.refs.fields[to+"."+rest] = field
		}
	}
}

// Written returns a field's unexpanded text, if the field contains a reference.
func (f *References) Written(path string) (text string, ok bool) {
	if f == nil {
		return "", false
	}
	field, ok := f.fields[path]
	return field.written, ok
}

// Sources returns what a field refers to, as env:NAME or file:PATH.
func (f *References) Sources(path string) []string {
	if f == nil {
		return nil
	}
	return f.fields[path].sources
}

// Files lists the files that were read.
func (f *References) Files() (files []string) {
	if f == nil {
		return nil
	}
	for _, source := range slices.Sorted(maps.Keys(f.texts)) {
		if file, ok := strings.CutPrefix(source, "file:"); ok {
			files = append(files, file)
		}
	}
	return files
}

// A value from an ${env:} or ${file:} reference may be a secret. It is hidden in all messages if it
// has at least hiddenAnywhere bytes, and in messages about its own field if it has at least
// hiddenAtField. Shorter values would match message text by chance, and are not secrets.
const (
	hiddenAnywhere = 8 // bytes
	hiddenAtField  = 4
)

var quotation = regexp.MustCompile(`"(?:[^"\\]|\\.)+"`)

// Hide replaces referenced values in a message by their references, to keep secrets out of logs.
// path is the field that the message is about, or "".
func (f *References) Hide(path, message string) string {
	if f == nil || len(f.texts) == 0 {
		return message
	}
	own := f.fields[path]
	var pairs []string
	longestFirst := func(a, b string) int {
		return cmp.Or(cmp.Compare(len(f.texts[b]), len(f.texts[a])), cmp.Compare(a, b))
	}
	for _, source := range slices.SortedFunc(maps.Keys(f.texts), longestFirst) {
		switch text, ref := f.texts[source], "${"+source+"}"; {
		case len(text) >= hiddenAnywhere:
			pairs = append(pairs, text, ref, strings.TrimSuffix(strconv.Quote(text)[1:], `"`), ref)
		case len(text) >= hiddenAtField && slices.Contains(own.sources, source):
			message = replaceWord(message, text, ref)
		}
	}
	// A message may also quote a part of the value, such as its unit.
	return quotation.ReplaceAllStringFunc(strings.NewReplacer(pairs...).Replace(message), func(quoted string) string {
		part, _ := strconv.Unquote(quoted)
		if part != "" && slices.ContainsFunc(own.sources, func(source string) bool { return strings.Contains(f.texts[source], part) }) {
			return "in " + own.written
		}
		return quoted
	})
}

// replaceWord replaces each occurrence of old in s, except where a letter follows it. For example,
// hiding the invalid value 1M/m must not corrupt the suggested fix 1M/min in the same message.
func replaceWord(s, old, with string) string {
	parts := strings.Split(s, old)
	for i := 1; i < len(parts); i++ {
		if next, _ := utf8.DecodeRuneInString(parts[i]); unicode.IsLetter(next) {
			parts[i] = old + parts[i]
		} else {
			parts[i] = with + parts[i]
		}
	}
	return strings.Join(parts, "")
}
