package yamlfile

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// decoder decodes one YAML file into a struct, recording the position of each value.
type decoder struct {
	*Report
	file    string
	anchors *anchors
	notUTF8 bool // the parser has replaced some bytes with U+FFFD
	values  int  // number of values decoded so far
}

// Decode decodes data, called file in messages, over the struct that into points to.
// Fields that data leaves out keep their values.
func (r *Report) Decode(file string, data []byte, into any) {
	d := &decoder{Report: r, file: file, notUTF8: !utf8.Valid(data)}
	root, ok := d.parse(data)
	if !ok {
		return
	}
	d.anchors = findAnchors(root)
	d.structure("", root, reflect.ValueOf(into).Elem())
	if d.values > maxValues { // decoding stopped early, so the other errors would be misleading
		d.faults = nil
		d.Unreadable(Origin{File: file, Line: 1}, "", fmt.Sprintf("the file has more than %d values, with its aliases written out", maxValues), "use fewer aliases or values")
	}
}

func (d *decoder) origin(t *token.Token) Origin {
	if t == nil || t.Position == nil {
		return Origin{File: d.file, Line: 1}
	}
	return Origin{d.file, t.Position.Line, t.Position.Column}
}

// count counts one value, and reports whether the total is still within maxValues.
func (d *decoder) count() bool {
	d.values++
	return d.values <= maxValues
}

// value decodes one node into v.
func (d *decoder) value(path string, n ast.Node, v reflect.Value) {
	n, ok := d.resolve(path, n)
	switch {
	case !ok:
	case IsLeaf(v.Type()):
		d.leaf(path, n, v)
	case v.Kind() == reflect.Pointer && v.Type().Elem().Kind() == reflect.Struct:
		if v.IsNil() { // otherwise an earlier file wrote the section, and its other fields stay
			v.Set(reflect.New(v.Type().Elem()))
			SetDefaults(v.Elem())
		}
		if !d.decodeSwitch(path, n, v) {
			d.structure(path, n, v.Elem())
		}
	case v.Kind() == reflect.Struct:
		d.structure(path, n, v)
	case v.Kind() == reflect.Slice:
		d.list(path, n, v)
	case v.Kind() == reflect.Map:
		d.table(path, n, v)
	default:
		panic(fmt.Sprintf("yamlfile: no YAML for fields of type %s", v.Type()))
	}
}

// decodeSwitch handles a section that may be written as just true or false (see [OrSwitch]), and
// reports whether n has that form. On entry, v points to the section; false sets v to nil.
func (d *decoder) decodeSwitch(path string, n ast.Node, v reflect.Value) bool {
	if _, ok := v.Interface().(OrSwitch); !ok {
		return false
	}
	if _, _, ok := scalar(n); !ok {
		return false
	}
	var on bool
	d.leaf(path, n, reflect.ValueOf(&on).Elem())
	if !on {
		v.SetZero()
	}
	return true
}

// resolve looks through anchors and aliases.
func (d *decoder) resolve(path string, n ast.Node) (ast.Node, bool) {
	for range maxNesting {
		switch node := n.(type) {
		case *ast.AnchorNode:
			n = node.Value
		case *ast.AliasNode:
			name := node.Value.GetToken().Value
			target, ok := d.anchors.target(node)
			if !ok {
				d.Unreadable(d.Place(path), path, fmt.Sprintf("alias *%s has no anchor", name),
					fmt.Sprintf("if it is a pattern, write %q with the quotes; otherwise mark a value with &%s, or write the value here", "*"+name, name))
				return nil, false
			}
			n = target
		case *ast.TagNode:
			d.Unreadable(d.Place(path), path, fmt.Sprintf("has the YAML tag %s", node.Start.Value), "remove the tag")
			return nil, false
		case nil, *ast.NullNode:
			d.Unreadable(d.Place(path), path, "has no value", "write a value or remove the field")
			return nil, false
		default:
			return n, true
		}
	}
	d.Unreadable(d.Place(path), path, "aliases form a cycle", "write the value here")
	return nil, false
}

// structure decodes a mapping into a struct; every key must be a field, except
// for top-level keys that start with x-, which are for anchors.
func (d *decoder) structure(path string, n ast.Node, v reflect.Value) {
	d.mapping(path, n, func(key string, at Origin, child ast.Node) {
		for f, field := range v.Fields() {
			if FieldName(f) == key && key != "" {
				d.value(Join(path, key), child, field)
				return
			}
		}
		if path == "" && strings.HasPrefix(key, "x-") || slices.Contains(d.Retired, Join(path, key)) {
			return
		}
		names := FieldNames(v.Type())
		what, fix := unknownField(key, names)
		if d.Misplaced != nil {
			fix = cmp.Or(d.Misplaced(path, key), fix)
		}
		d.Unreadable(at, Join(path, key), what, fix)
		if meant := Nearest(key, names); meant != "" {
			d.misspelt[Join(path, meant)] = true
		}
	})
}

// list decodes a sequence, replacing what an earlier file wrote.
func (d *decoder) list(path string, n ast.Node, v reflect.Value) {
	if list, ok := v.Addr().Interface().(WordOrList); ok {
		if word, _, ok := scalar(n); ok {
			if word, _, ok = d.expand(path, word); !ok || list.SetWord(word) {
				d.forget(path + "[")
				d.texts[path] = word
				return
			}
		}
	}
	s, ok := n.(*ast.SequenceNode)
	if _, one := v.Interface().(OneOrList); one && !ok {
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		d.entry(path, n, v.Index(0))
		return
	}
	if !ok {
		d.wrongKind(path, n, "a list", "write each entry on its own line after a dash, or [a, b]")
		return
	}
	if v.Len() > 0 {
		d.warnReplaced(path, v.Len())
		d.forget(path + "[")
	}
	v.Set(reflect.MakeSlice(v.Type(), len(s.Values), len(s.Values)))
	for i, child := range s.Values {
		if !d.count() {
			return
		}
		at := fmt.Sprintf("%s[%d]", path, i)
		d.origins[at] = d.origin(start(child))
		if whole, ok := cutAtComma(s, i, v.Type().Elem()); ok {
			d.Unreadable(d.Place(path), path, fmt.Sprintf("the comma in %s ends an entry of the list", whole),
				"write thousands without a separator and decimals with a point, such as 2500 or 2.5")
			return
		}
		d.entry(at, child, v.Index(i))
	}
}

// entry decodes one entry of a list, over its defaults.
func (d *decoder) entry(path string, n ast.Node, v reflect.Value) {
	if v.Kind() == reflect.Struct && !IsLeaf(v.Type()) {
		SetDefaults(v)
	}
	d.value(path, n, v)
}

// warnReplaced warns that a later file replaces an entire list, since users may expect it to append
// or merge.
func (d *decoder) warnReplaced(path string, entries int) {
	if was, ok := d.origins[path+"[0]"]; ok {
		d.Warn(path, fmt.Sprintf("replaces the whole list of %s (%d there), with all its fields; to vary one value, write ${env:NAME} in one file", was.File, entries))
	}
}

// start returns a node's first token. The library's GetToken would return the colon for a block
// mapping.
func start(n ast.Node) *token.Token {
	if n == nil {
		return nil
	}
	if m, ok := n.(*ast.MappingNode); ok && len(m.Values) > 0 && !m.IsFlowStyle {
		return m.Values[0].Key.GetToken()
	}
	return n.GetToken()
}

// table decodes a mapping with arbitrary keys into a Go map, over the entries of earlier files.
func (d *decoder) table(path string, n ast.Node, v reflect.Value) {
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	d.mapping(path, n, func(key string, at Origin, child ast.Node) {
		if opening.MatchString(key) {
			d.Unreadable(at, Join(path, key), "has a reference in its name", "write the name here: only values are replaced")
			return
		}
		item := reflect.New(v.Type().Elem()).Elem()
		if item.Type() == reflect.TypeFor[string]() {
			d.noteRetypedName(Join(path, key), key)
		}
		if earlier := v.MapIndex(reflect.ValueOf(key)); earlier.IsValid() {
			item.Set(earlier)
		}
		d.value(Join(path, key), child, item)
		v.SetMapIndex(reflect.ValueOf(key), item)
	})
}

// leaf decodes one scalar by its text in the file, so that 0.3 and 1e3 never
// pass through a float.
func (d *decoder) leaf(path string, n ast.Node, v reflect.Value) {
	text, quoted, ok := scalar(n)
	if !ok {
		d.wrongKind(path, n, "a single value", "write one value after the colon")
		return
	}
	text, refers, ok := d.expand(path, text)
	if !ok {
		return
	}
	d.texts[path] = text
	if quoted && !refers && isBoolOrInt(v) && SetText(reflect.New(v.Type()).Elem(), text) == nil {
		d.Unreadable(d.Place(path), path, fmt.Sprintf("%q is a quoted string", text), "remove the quotes")
		return
	}
	if d.notUTF8 && strings.ContainsRune(text, utf8.RuneError) {
		d.Unreadable(d.Place(path), path, fmt.Sprintf("%q has a character that is not UTF-8", text), "save the file as UTF-8")
		return
	}
	if bad, ok := errors.AsType[*ValueError](SetText(v, text)); ok {
		fix := bad.Fix
		if v.Kind() == reflect.Bool && d.Misshapen != nil {
			fix = cmp.Or(d.Misshapen(path), fix)
		}
		if m := otherReference.FindStringSubmatch(text); m != nil && !refers {
			fix = fmt.Sprintf("for a variable write ${env:%s}", m[1])
		}
		d.Unreadable(d.Place(path), path, bad.What, fix)
	} else if v.Kind() != reflect.String {
		d.warnAmbiguousValue(path, text, v)
	} else if !quoted {
		d.warnDamagedText(path, text)
		if isPlain(v) {
			d.noteRetypedText(path, text)
		}
	}
}

func isBoolOrInt(v reflect.Value) bool {
	kind := v.Kind()
	isInt := kind == reflect.Int || kind == reflect.Int64
	return isPlain(v) && (kind == reflect.Bool || isInt)
}

// isPlain reports whether v has a built-in type rather than a named type.
func isPlain(v reflect.Value) bool { return v.Type().PkgPath() == "" }

// scalar returns the text of a scalar node, and whether it stood in quotes.
func scalar(n ast.Node) (text string, quoted, ok bool) {
	switch node := n.(type) {
	case *ast.StringNode:
		return node.Value, node.Token.Type == token.SingleQuoteType || node.Token.Type == token.DoubleQuoteType, true
	case *ast.LiteralNode:
		return node.Value.Value, true, true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.InfinityNode, *ast.NanNode:
		return n.GetToken().Value, false, true
	}
	return "", false, false
}

func (d *decoder) wrongKind(path string, n ast.Node, want, fix string) {
	got := "a single value"
	switch n.(type) {
	case ast.MapNode:
		got = "a set of fields"
	case *ast.SequenceNode:
		got = "a list"
	}
	if d.Misshapen != nil {
		fix = cmp.Or(d.Misshapen(path), fix)
	}
	d.Unreadable(d.Place(path), path, fmt.Sprintf("is %s where %s is expected", got, want), fix)
}
