package tree

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/subak-io/subak/internal/base/textfile"
)

// This file interprets YAML in the same way as yaml.v2, the library that envoyproxy/ratelimit uses.
// It parses with yaml.v3, which has the same scanner as yaml.v2, but reports line numbers and runs
// in linear time. Where yaml.v3 interprets values differently, this file applies the rules of
// yaml.v2 to the raw nodes.

const (
	// marksMax limits the number of YAML punctuation marks in a file, as an estimate of its number
	// of values. It is checked before parsing, because the YAML library uses about 200 bytes of
	// memory per value. A descriptor with a limit has about six marks.
	marksMax = 2_000_000
	// These limits are needed because YAML aliases can expand exponentially, or refer to
	// themselves.
	valuesMax  = 2 * marksMax
	nestingMax = 4 * MaxDepth
)

// reader holds the state of reading one file.
type reader struct {
	file            string
	errs, warnings  diagnostics
	values, nesting int
	descriptors     int
	stopped         bool // parsing was aborted, for example at a size limit
}

func (r *reader) errorf(n *yaml.Node, format string, args ...any) {
	if !r.stopped {
		r.errs.add(r.file, n.Line, format, args...)
	}
}

func (r *reader) stop(n *yaml.Node, format string, args ...any) {
	r.errorf(n, format, args...)
	r.stopped = true
}

func (r *reader) warn(n *yaml.Node, format string, args ...any) {
	r.warnings.add(r.file, n.Line, format, args...)
}

// document returns the content of the first document, or nil.
func (r *reader) document(raw []byte) *yaml.Node {
	text, err := textfile.Read(bytes.NewReader(raw), MaxBytes)
	if err != nil {
		r.errs.add(r.file, 1, "%v", err)
		return nil
	}
	if countSyntaxMarks(text) > marksMax {
		r.errs.add(r.file, 1, "the file has more than %d fields and list items; fix: split it", marksMax)
		return nil
	}
	defer func() { // a file that makes the library panic must not stop a running node
		if p := recover(); p != nil {
			r.errs.add(r.file, 1, "the YAML parser failed: %v; fix: simplify the file", p)
		}
	}()
	var first, next yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&first); errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		line, what := explain(err, text)
		r.errs.add(r.file, line, "invalid YAML: %s", what)
		return nil
	}
	for err == nil && (next.Kind == 0 || isNull(next.Content[0])) {
		err = decoder.Decode(&next)
	}
	if !errors.Is(err, io.EOF) {
		r.warn(&next, "only the first YAML document is read; fix: give what follows --- a file of its own")
	}
	return first.Content[0]
}

func countSyntaxMarks(text []byte) (n int) {
	for _, mark := range []string{":", ",", "- ", "-\n", "?", "[", "{"} {
		n += bytes.Count(text, []byte(mark))
	}
	return n
}

// explain finds the line and the cause of the library's error, which does not always name a line.
func explain(err error, text []byte) (line int, what string) {
	what = strings.TrimPrefix(err.Error(), "yaml: ")
	const fix = "; fix: check indentation, brackets and quotes from this line on, and quote a value that begins with *"
	lineAt := func(i int) int { return 1 + bytes.Count(text[:max(i, 0)], []byte("\n")) }
	if _, err := fmt.Sscanf(what, "line %d:", &line); err == nil {
		_, what, _ = strings.Cut(what, ": ")
		if i := bytes.Index(text, []byte("\n\t")); i >= 0 && lineAt(i+1)-line <= 1 && lineAt(i+1) >= line {
			return lineAt(i + 1), what + "; fix: indent with spaces, not tabs"
		}
		return line, what + fix
	}
	if name, ok := strings.CutPrefix(what, "unknown anchor '"); ok {
		name, _, _ = strings.Cut(name, "'")
		return lineAt(bytes.Index(text, []byte("*"+name))), what + "; fix: quote a value that begins with *"
	}
	if i := bytes.IndexFunc(text, func(c rune) bool {
		return c == utf8.RuneError || unicode.IsControl(c) && !unicode.IsSpace(c)
	}); i >= 0 {
		return lineAt(i), what + "; fix: remove the odd character, or save the file as UTF-8"
	}
	return 1, what + fix
}

// follow resolves n if it is an alias, and counts it towards valuesMax.
func (r *reader) follow(n *yaml.Node) *yaml.Node {
	if r.values++; r.values > valuesMax {
		r.stop(n, "with its aliases written out, the file has too many values; fix: use fewer aliases inside anchors")
	}
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// enter increases and checks the nesting depth. Each call must be paired with leave.
func (r *reader) enter(n *yaml.Node) {
	if r.nesting++; r.nesting > nestingMax {
		r.stop(n, "this is nested too deeply, or is an anchor that contains itself; fix: write it flatter")
	}
}

func (r *reader) leave() { r.nesting-- }

// items visits the items of a list. Null is the empty list.
func (r *reader) items(n *yaml.Node, what string, visit func(*yaml.Node)) {
	if n.Kind != yaml.SequenceNode {
		if !isNull(n) {
			r.errorf(n, "%s must be a list; fix: begin each item with a dash", what)
		}
		return
	}
	r.enter(n)
	defer r.leave()
	for i := 0; i < len(n.Content) && !r.stopped; i++ {
		visit(r.follow(n.Content[i]))
	}
}

// fields visits the fields of a mapping in order, so that later fields override earlier ones. A
// merge (<<) likewise overrides the fields above it. Null has no fields.
func (r *reader) fields(n *yaml.Node, what string, visit func(key, value *yaml.Node)) {
	if n.Kind != yaml.MappingNode {
		if !isNull(n) {
			r.errorf(n, "%s must have fields; fix: write them as NAME: VALUE", what)
		}
		return
	}
	r.enter(n)
	defer r.leave()
	for i := 0; i+1 < len(n.Content) && !r.stopped; i += 2 {
		key, value := r.follow(n.Content[i]), r.follow(n.Content[i+1])
		switch {
		case key.Kind != yaml.ScalarNode:
			r.errorf(key, "a field's name must be text; fix: if {{ }} is a template, render it first")
		case key.Tag != "!!merge":
			visit(key, value)
		case n.Content[i+1].Kind == yaml.SequenceNode:
			for j := len(value.Content) - 1; j >= 0 && !r.stopped; j-- {
				r.merge(r.follow(value.Content[j]), visit)
			}
		default:
			r.merge(value, visit)
		}
	}
}

func (r *reader) merge(n *yaml.Node, visit func(key, value *yaml.Node)) {
	if isNull(n) {
		r.errorf(n, "<< has no value; fix: write <<: *ANCHOR")
	}
	r.fields(n, "the value of <<", visit)
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// scalar returns nil, a bool, an int64, a float64 or a string, by the rules of YAML 1.1.
func (r *reader) scalar(n *yaml.Node) any {
	if n.Style == 0 || n.Tag == "!!bool" {
		switch n.Value {
		case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "true", "True", "TRUE":
			return true
		case "n", "N", "no", "No", "NO", "off", "Off", "OFF", "false", "False", "FALSE":
			return false
		}
	}
	switch n.Tag {
	case "!!int":
		if i, err := strconv.ParseInt(strings.ReplaceAll(n.Value, "_", ""), 0, 64); err == nil {
			return i
		}
		fallthrough
	case "!!float":
		var f float64
		if n.Decode(&f) == nil {
			return f
		}
	case "!!binary":
		if data, err := base64.StdEncoding.DecodeString(n.Value); err == nil && utf8.Valid(data) {
			return string(data)
		}
	case "!!null":
		return nil
	case "!!bool":
	default:
		return n.Value
	}
	r.errorf(n, "%.80q is not a valid %s; fix: remove the tag", n.Value, n.Tag)
	return nil
}

// text reads a string field. Numbers and booleans are returned as they are written.
func (r *reader) text(key, n *yaml.Node) string {
	if n.Kind != yaml.ScalarNode {
		r.errorf(n, "%s must be text; fix: put it in quotes", key.Value)
		return ""
	}
	switch v := r.scalar(n).(type) {
	case nil:
		return ""
	case string:
		return v
	}
	return n.Value
}

func (r *reader) flag(key, n *yaml.Node) bool {
	on, ok := r.scalar(n).(bool)
	if !ok && !isNull(n) {
		r.errorf(n, "%s is neither true nor false; fix: write one of the two, without quotes", key.Value)
	}
	return on
}

// jsonValue converts a metadata value to the types that encoding/json uses.
func (r *reader) jsonValue(n *yaml.Node) any {
	switch n.Kind {
	case yaml.MappingNode:
		m := map[string]any{}
		r.fields(n, "", func(key, value *yaml.Node) { m[fmt.Sprint(r.scalar(key))] = r.jsonValue(value) })
		return m
	case yaml.SequenceNode:
		list := []any{}
		r.items(n, "", func(item *yaml.Node) { list = append(list, r.jsonValue(item)) })
		return list
	}
	v := r.scalar(n)
	if i, ok := v.(int64); ok {
		return float64(i)
	}
	return v
}
