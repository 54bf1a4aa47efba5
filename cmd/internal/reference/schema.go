package main

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
)

// object is a JSON object under construction.
type object = map[string]any

// jsonPage writes a value as a file. Keys are sorted, so the same source gives the same bytes.
func jsonPage(value object, errs ...error) *page {
	p := &page{}
	out := json.NewEncoder(&p.text)
	out.SetEscapeHTML(false)
	out.SetIndent("", " ")
	p.errs = append(errs, out.Encode(value))
	return p
}

// fileSchema writes the JSON Schema of the configuration, in draft 7, which has the best editor
// support.
//
// The schema must accept every file that Subak loads, because false errors teach users to ignore
// the editor's messages. The accepted spellings of each field are therefore derived from the
// configuration decoder. All other validation is left to subak config check.
type fileSchema struct {
	comments
	definitions object
}

func configurationSchema(dir string) *page {
	s := fileSchema{readComments(dir), object{
		"reference": object{"type": "string", "pattern": `\$\{(env|file):[^}]+\}`},
		"duration":  object{"type": "string", "pattern": `^\s*[-+]?(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)\s*$`},
	}}
	root := s.structure(reflect.TypeFor[config.Config](), false)
	root["$schema"], root["title"] = "http://json-schema.org/draft-07/schema#", "Subak configuration"
	root["patternProperties"] = object{"^x-": object{"description": "A place for anchors. Subak ignores it."}}
	root["definitions"] = s.definitions
	return jsonPage(root)
}

func definition(name string) object { return object{"$ref": "#/definitions/" + name} }

// always matches the comment of a field that is unconditionally required.
var always = regexp.MustCompile(`Required(\.|, unique)`)

// structure returns the schema of a struct. A field is marked required only if the struct is a list
// entry. Any field outside a list may be absent from the file, because it can also come from
// another file, a flag or the environment.
func (s fileSchema) structure(t reflect.Type, inList bool) object {
	properties, required := object{}, []string{}
	for field := range t.Fields() {
		name := yamlfile.FieldName(field)
		if name == "" {
			continue
		}
		value, about := s.value(field.Type, false), s.of(t.Name(), field.Name, name)
		if value["$ref"] != nil { // draft 7 ignores keywords next to $ref
			value = object{"allOf": []any{value}}
		}
		if text, ok := field.Tag.Lookup("default"); ok {
			value["default"] = asWritten(field.Type, text)
		}
		properties[name] = value
		value["description"] = about
		if inList && always.MatchString(about) {
			required = append(required, name)
		}
	}
	out := object{"type": "object", "properties": properties, "additionalProperties": false}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

func (s fileSchema) value(t reflect.Type, inList bool) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return s.value(t.Elem(), inList)
	case yamlfile.IsLeaf(t):
		return leaf(t)
	case t.Kind() == reflect.Map:
		return object{"type": "object", "additionalProperties": s.value(t.Elem(), false)}
	case t.Kind() == reflect.Slice:
		list := object{"type": "array", "items": s.value(t.Elem(), true)}
		if l, ok := reflect.New(t).Interface().(yamlfile.WordOrList); ok {
			words := slices.DeleteFunc([]string{"auto", "all", "none"}, func(word string) bool { return !l.SetWord(word) })
			return object{"anyOf": []any{list, object{"enum": words}, definition("reference")}}
		}
		if _, ok := reflect.Zero(t).Interface().(yamlfile.OneOrList); ok {
			return object{"anyOf": []any{list["items"], list}}
		}
		return list
	}
	name := t.Name()
	if inList && t == reflect.TypeFor[config.Match]() {
		name = "KeyMatch" // other schemas may refer to this released name
	} else if inList {
		name += "Entry"
	}
	if s.definitions[name] == nil {
		s.definitions[name] = object{} // a type may contain itself
		s.definitions[name] = s.structure(t, inList)
	}
	if _, ok := reflect.Zero(t).Interface().(yamlfile.OrSwitch); ok {
		return object{"anyOf": []any{definition(name), leaf(reflect.TypeFor[bool]())}}
	}
	return definition(name)
}

// takes reports whether the decoder accepts text for a field of type t.
func takes(t reflect.Type, text string) bool {
	return yamlfile.SetText(reflect.New(t).Elem(), text) == nil
}

// leaf returns the schema of a scalar field. An editor parses 1.2 as a number and false as a
// boolean, while the decoder sees only text, so the schema may allow several JSON types.
func leaf(t reflect.Type) object {
	var forms []any
	var words []string
	chooser, chooses := reflect.New(t).Interface().(yamlfile.Chooser)
	switch {
	case chooses:
		words = chooser.Choices()
	case t.Kind() == reflect.Bool:
		words = []string{"true", "false"}
	case t == reflect.TypeFor[time.Duration]():
		forms = append(forms, definition("duration"), object{"const": 0})
	case t.PkgPath() == "" && t.Kind() != reflect.String:
		forms = append(forms, object{"type": "integer"})
	default:
		kinds := []string{"string"}
		if takes(t, "1") {
			kinds = append(kinds, "number")
		}
		if takes(t, "false") {
			kinds = append(kinds, "boolean")
		}
		if !takes(t, "1") && takes(t, "0") {
			return object{"anyOf": []any{object{"type": kinds}, object{"const": 0}}}
		}
		return object{"type": kinds}
	}
	if len(words) > 0 {
		forms = append(forms, spellings(t, words)...)
	}
	return object{"anyOf": append(forms, definition("reference"))}
}

// spellings returns the schemas for a field with a fixed set of values. Editors offer the canonical
// values for completion. Other spellings, such as YES for true, are accepted but not suggested.
func spellings(t reflect.Type, words []string) []any {
	var offered []any
	for _, word := range words {
		offered = append(offered, asWritten(t, word))
	}
	forms := []any{object{"enum": offered}}
	var others []any
	for _, word := range slices.Concat(words, []string{"true", "false", "yes", "no", "on", "off", "y", "n"}) {
		for _, text := range []string{word, strings.ToUpper(word[:1]) + word[1:], strings.ToUpper(word)} {
			if !takes(t, text) {
				continue
			}
			for _, v := range []any{text, asScalar(text)} {
				if !slices.Contains(offered, v) && !slices.Contains(others, v) {
					others = append(others, v)
				}
			}
		}
	}
	if len(others) > 0 {
		forms = append(forms, object{"enum": others, "doNotSuggest": true})
	}
	return forms
}

// asWritten converts text to its JSON value for a field of type t. It stays a string if t is a
// string type.
func asWritten(t reflect.Type, text string) any {
	if t.Kind() == reflect.String {
		return text
	}
	return asScalar(text)
}

// asScalar returns the value that a YAML parser produces for unquoted text.
func asScalar(text string) any {
	if text == "true" || text == "false" {
		return text == "true"
	}
	if number, err := strconv.ParseFloat(text, 64); err == nil {
		return number
	}
	return text
}
