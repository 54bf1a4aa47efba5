package snippet

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// Traffic Server 9 has one line for each record, and version 10 has YAML. Both are read into a list of records.

// record is a value and its dotted name. Its span begins after the name, and includes the value.
type record struct {
	span
	name, value string
	inYAML      bool
}

// records reads a records file, or a file of conf_remap. The text tells the form, because the latter has any name.
func (t *trafficServerFiles) records(name string) (all []record) {
	recordLine := regexp.MustCompile(`(?s)^(?:CONFIG|LOCAL)\s+(\S+)\s+\S+\s+(.*)`)
	for _, l := range t.lines(name) {
		if found := recordLine.FindStringSubmatch(l.text()); found != nil {
			all = append(all, record{span: span{l.file, l.end - len(found[2]), l.end}, name: found[1], value: strings.TrimSpace(found[2])})
		}
	}
	if all != nil {
		return all
	}
	for _, s := range t.yamlRecords(name) {
		if root, rest, _ := strings.Cut(s.name, "."); root == "records" || root == "ts" { // its name before 10.0
			s.name = "proxy.config." + rest
			all = append(all, s)
		}
	}
	return all
}

// applying returns the last record of a name, which overrides the others.
func applying(all []record, name string) (last record) {
	for _, s := range all {
		if s.name == name {
			last = s
		}
	}
	return last
}

// yamlRecords returns the scalars of all documents of a file. The items of a list share its name.
func (t *trafficServerFiles) yamlRecords(name string) (all []record) {
	f := t.read(name)
	if f == nil {
		return nil
	}
	parsed, err := parser.ParseBytes([]byte(f.Text), 0, parser.AllowDuplicateMapKey())
	if err != nil {
		t.errs = append(t.errs, fmt.Errorf("%s: invalid YAML: %s", f.Path, yaml.FormatError(err, false, false)))
		return nil
	}
	for _, document := range parsed.Docs {
		all = append(all, t.flatten(f, document.Body, document.Start)...)
	}
	return all
}

// flatten returns the scalars within a node, with names relative to it. The node follows the token after.
func (t *trafficServerFiles) flatten(f *File, node ast.Node, after *token.Token) (all []record) {
	switch n := node.(type) {
	case *ast.MappingNode:
		for _, pair := range n.Values {
			all = append(all, t.flatten(f, pair, nil)...)
		}
	case *ast.MappingValueNode:
		for _, s := range t.flatten(f, n.Value, n.Start) {
			if !n.Key.IsMergeKey() {
				s.name = strings.TrimSuffix(n.Key.GetToken().Value+"."+s.name, ".")
			}
			all = append(all, s)
		}
	case *ast.SequenceNode:
		for _, item := range n.Values {
			all = append(all, t.flatten(f, item, after)...)
		}
	case *ast.TagNode:
		return t.flatten(f, n.Value, after)
	case *ast.LiteralNode:
		return t.flatten(f, n.Value, after)
	case *ast.AnchorNode:
		all = t.flatten(f, n.Value, after)
		t.anchors[n.Name.GetToken().Value] = all
	case *ast.AliasNode:
		for _, s := range t.anchors[n.Value.GetToken().Value] {
			if s.name == "" { // other settings may share this scalar, so a fix must not change it at its anchor
				s.span = between(f, after, n.Start)
			}
			all = append(all, s)
		}
	case *ast.NullNode:
		return []record{{span: between(f, after, after), value: "NULL", inYAML: true}}
	case ast.ScalarNode:
		return []record{{span: between(f, after, n.GetToken().Next), value: strings.TrimSpace(n.GetToken().Value), inYAML: true}}
	}
	return all
}

// between returns the text from one token to another. nil stands for the file's start or end.
func between(f *File, from, to *token.Token) span {
	s := span{f, 0, len(f.Text)}
	if from != nil {
		s.start = offsetOf(f, from.Position)
	}
	if to != nil {
		s.end = max(s.start, offsetOf(f, to.Position))
	}
	return s
}

// offsetOf converts a line and a column, which counts characters, to bytes.
func offsetOf(f *File, at *token.Position) (offset int) {
	line := 1
	for text := range strings.Lines(f.Text) {
		if line == at.Line {
			characters := []rune(text)
			return offset + len(string(characters[:min(max(at.Column-1, 0), len(characters))]))
		}
		line, offset = line+1, offset+len(text)
	}
	return offset
}

// rewrite replaces one word of a value, so that the quotes and the other settings of its line stay.
func (cs *conflicts) rewrite(s record, word, with, why string) {
	at := regexp.MustCompile(`(?:^|[\s,"'])(` + regexp.QuoteMeta(word) + `)(?:$|[\s,"'}\]])`).FindStringSubmatchIndex(s.text())
	if at == nil { // an alias, or a value with escapes
		cs.refuse(s.span, fmt.Sprintf("%s; write %s for %s", why, with, word))
		return
	}
	if s.inYAML {
		why += "; keep the indentation"
	}
	cs.replace(span{s.file, s.start + at[2], s.start + at[3]}, with, why)
}
