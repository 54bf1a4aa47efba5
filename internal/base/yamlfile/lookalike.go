package yamlfile

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
)

// This file detects text that looks correct in an editor but parses differently, such as invisible
// characters and ambiguous numbers.

const noBreakSpace = "\u00a0"

// layout matches the parts of a line outside its value: the indentation, dashes
// and key at its start, and the spaces at its end.
var layout = regexp.MustCompile(`(?m)^[ \x{a0}-]*([\w.-]+[ \x{a0}]*:[ \x{a0}]*)?|[ \x{a0}]+$`)

// plainSpaces replaces the no-break spaces in YAML copied from web pages with ordinary spaces,
// except inside values.
func plainSpaces(text string) string {
	if !strings.Contains(text, noBreakSpace) {
		return text
	}
	return layout.ReplaceAllStringFunc(text, func(s string) string { return strings.ReplaceAll(s, noBreakSpace, " ") })
}

// invisible returns the first non-printable character in s.
func invisible(s string) (rune, bool) {
	for _, r := range s {
		if !unicode.IsPrint(r) && r != '\n' {
			return r, true
		}
	}
	return 0, false
}

// unknownField returns the problem and fix for a key that is not among names.
func unknownField(key string, names []string) (what, fix string) {
	if r, ok := invisible(key); ok {
		return fmt.Sprintf("unknown field with the invisible character %U in its name", r), "type the name and the spaces around it again"
	}
	if key != "" && unicode.IsDigit(rune(key[0])) {
		return "unknown field, or the rest of a number after a comma", "write numbers without commas, such as 1500 or 1.5"
	}
	return "unknown field", Suggestion(key, names)
}

// warnDamagedText warns about an unquoted text that was probably damaged by copying.
func (r *Report) warnDamagedText(path, text string) {
	if first, _ := utf8.DecodeRuneInString(text); strings.ContainsRune("“„‘", first) {
		r.Warn(path, fmt.Sprintf(`the curly quotes of %s count as part of the value; use straight quotes (")`, text))
	} else if c, ok := invisible(text); ok {
		r.Warn(path, fmt.Sprintf("the invisible character %U counts as part of %q; type the value again, or put it in quotes", c, text))
	} else if (text == "true" || text == "false") && strings.HasSuffix(path, ".name") {
		r.Warn(path, fmt.Sprintf("is %s, which Helm and other tools make of no, off, n, yes, on and y; put the name in quotes", text))
	}
}

// warnAmbiguousValue warns about a value that may have been meant differently.
func (r *Report) warnAmbiguousValue(path, text string, v reflect.Value) {
	r.WarnAmbiguousNumber(path, text)
	if d, ok := v.Interface().(Warner); ok && d.Warning(text) != "" {
		r.Warn(path, d.Warning(text))
	}
}

// cutAtComma detects a number that a comma has split into several list entries, as in [2,500/day].
// If entry i starts such a number, it returns the entire number.
func cutAtComma(list *ast.SequenceNode, i int, entry reflect.Type) (whole string, ok bool) {
	whole, quoted, _ := scalar(list.Values[i])
	if !list.IsFlowStyle || quoted || !isNumber(strings.TrimPrefix(whole, "$")) || !IsLeaf(entry) || SetText(reflect.New(entry).Elem(), whole) == nil {
		return "", false
	}
	for _, n := range list.Values[i+1:] {
		next, _, _ := scalar(n)
		if next == "" || !unicode.IsDigit(rune(next[0])) {
			break
		}
		whole, ok = whole+","+next, true
		if !isNumber(next) {
			break
		}
	}
	return whole, ok
}

var grouped = regexp.MustCompile(`^([1-9]\d{0,2})[.,](\d{3})([^\d.,].*)?$`)

// TwoReadings reports whether text starts with an ambiguous number such as 1.500, which is 1.5 in
// some locales and 1500 in others. It returns an unambiguous spelling of text for each meaning.
func TwoReadings(text string) (small, large string, ok bool) {
	m := grouped.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		return "", "", false
	}
	fraction := strings.TrimRight(m[2], "0")
	if fraction == m[2] {
		fraction += "0"
	}
	return strings.TrimSuffix(m[1]+"."+fraction, ".") + m[3], m[1] + m[2] + m[3], true
}

// NumberWarning returns a warning that says how an ambiguous number (see [TwoReadings]) was parsed.
// It returns "" for other values, and for a percentage such as 33.333%.
func NumberWarning(text string) string {
	small, large, ok := TwoReadings(text)
	if !ok || strings.HasSuffix(text, "%") && !strings.HasSuffix(text, "0%") {
		return ""
	}
	return fmt.Sprintf("the point in %s is read as a decimal point; write %s to confirm that, or %s", text, small, large)
}
