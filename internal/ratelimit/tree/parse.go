package tree

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Parse parses one file. The error has one line per problem, as FILE:LINE: text. An empty file
// parses successfully, and [New] then rejects it because it has no domain.
func Parse(src Source) (File, error) {
	r := reader{file: src.Name}
	f := File{Name: src.Name, Line: 1}
	root := r.document(src.Text)
	if root != nil && root.Kind != yaml.MappingNode && !isNull(root) { // such as a README
		r.errorf(root, "the file must have fields; fix: begin with domain: NAME, or move this file out of the directory")
	} else if root != nil {
		r.checkFields(root, "the file")
	}
	if root != nil && r.errs.list == nil {
		r.values = 0
		r.fields(root, "the file", func(key, value *yaml.Node) {
			switch key.Value {
			case "domain":
				f.Domain, f.Line = r.text(key, value), key.Line
			case "descriptors":
				f.Descriptors = r.descriptorList(value)
			case "name": // Envoy Gateway writes the name of its xDS resource
			default:
				r.misplaced(key)
			}
		})
	}
	if err := r.errs.err(); err != nil {
		return File{}, err
	}
	f.Warnings = r.warnings.list
	return f, nil
}

// Recognize reports whether text looks like an envoyproxy/ratelimit configuration, valid or not. It
// also accepts a Kubernetes manifest, because [Parse] has a helpful error message for that case.
func Recognize(text []byte) bool {
	for line := range bytes.Lines(text) {
		for _, field := range []string{"domain:", "descriptors:", "apiVersion:"} {
			if bytes.HasPrefix(line, []byte(field)) {
				return true
			}
		}
	}
	f, _ := Parse(Source{Text: text}) // try a full parse, since the text may be JSON or indented YAML
	return f.Domain != ""
}

// fieldLocations maps each field of the format to a description of where it belongs.
var fieldLocations = map[string]string{
	"domain": "at the top of the file", "descriptors": "beside domain or key", "key": "in an item of descriptors",
	"value": besideKey, "rate_limit": besideKey, "metadata": besideKey, "shadow_mode": besideKey, "quota_mode": besideKey,
	"detailed_metric": besideKey, "value_to_metric": besideKey, "share_threshold": besideKey,
	"unit": inLimit, "requests_per_unit": inLimit, "unlimited": inLimit, "name": inLimit, "replaces": inLimit,
}

const besideKey, inLimit = "beside key", "inside rate_limit"

// checkFields validates the field names and values of a mapping, recursively, except inside
// metadata. Like the original service, it rejects unknown field names, but accepts known fields in
// the wrong position.
func (r *reader) checkFields(n *yaml.Node, what string) {
	type field struct{ key, value *yaml.Node }
	kept := make([]field, 0, 8)
	r.fields(n, what, func(key, value *yaml.Node) {
		switch i := slices.IndexFunc(kept, func(f field) bool { return f.key.Value == key.Value }); {
		case key.Value == "apiVersion":
			r.stop(key, "this is a Kubernetes manifest; fix: use the text under its data, as a file of its own")
		case fieldLocations[key.Value] == "":
			r.errorf(key, "unknown field %.80q; fix: %s", key.Value, suggestion(key.Value))
		case i < 0:
			kept = append(kept, field{key, value})
		default:
			if slices.Contains(n.Content, kept[i].key) { // overriding a field from a YAML merge (<<) is intentional, and gets no warning
				r.warn(kept[i].key, "%s is overridden by line %d; is a dash missing?", key.Value, key.Line)
			}
			kept[i] = field{key, value}
		}
	})
	r.enter(n)
	defer r.leave()
	for _, f := range kept {
		if f.key.Value != "metadata" {
			r.checkValue(f.key.Value, f.value)
		}
	}
}

func (r *reader) checkValue(field string, n *yaml.Node) {
	switch n.Kind {
	case yaml.MappingNode:
		r.checkFields(n, field)
	case yaml.SequenceNode:
		r.items(n, field, func(item *yaml.Node) {
			if item.Kind != yaml.MappingNode {
				r.errorf(item, "each item of %s must have fields; fix: write them as NAME: VALUE", field)
				return
			}
			r.checkFields(item, field)
		})
	default:
		if _, isFloat := r.scalar(n).(float64); !isFloat {
			return
		}
		if field == "requests_per_unit" {
			r.errorf(n, notRequests, n.Value)
		} else {
			r.errorf(n, "%s: %.80s reads as a fraction or a huge number; fix: put it in quotes", field, n.Value)
		}
	}
}

const notRequests = "requests_per_unit is %.80q; fix: write a whole number from 0 to 4294967295, in digits and without quotes"

func (r *reader) misplaced(key *yaml.Node) {
	r.warn(key, "%s has no effect here; fix: put it %s", key.Value, fieldLocations[key.Value])
}

func (r *reader) descriptorList(n *yaml.Node) []Descriptor {
	list := slices.Grow([]Descriptor(nil), min(len(n.Content), MaxDescriptors))
	r.items(n, "descriptors", func(item *yaml.Node) {
		if r.descriptors++; r.descriptors > MaxDescriptors {
			r.stop(item, tooMany, MaxDescriptors)
		}
		list = append(list, r.descriptor(item))
	})
	return list
}

func (r *reader) descriptor(n *yaml.Node) Descriptor {
	d := Descriptor{Line: n.Line}
	counted := false
	r.fields(n, "a descriptor", func(key, value *yaml.Node) {
		switch key.Value {
		case "key":
			d.Key = r.text(key, value)
		case "value":
			d.Value = r.text(key, value)
		case "rate_limit":
			counted = r.rateLimit(&d, key, value) || counted
		case "descriptors":
			d.Descriptors = r.descriptorList(value)
		case "shadow_mode":
			d.Shadow = r.flag(key, value)
		case "quota_mode":
			d.Quota = r.flag(key, value)
		case "detailed_metric":
			d.DetailedMetric = r.flag(key, value)
		case "value_to_metric":
			d.ValueToMetric = r.flag(key, value)
		case "share_threshold":
			d.ShareThreshold = r.flag(key, value)
		case "metadata":
			r.metadata(&d, value)
		default:
			r.misplaced(key)
		}
	})
	if l := d.RateLimit; l != nil && !l.Unlimited && !counted {
		r.warnings.add(r.file, l.Line, "the limit has no requests_per_unit, so it refuses every request")
	}
	return d
}

// rateLimit parses a rate_limit block into d. If d already has a limit from a YAML merge (<<), the
// fields that the block does not set are kept. It reports whether the block sets requests_per_unit.
func (r *reader) rateLimit(d *Descriptor, key, n *yaml.Node) (counted bool) {
	if isNull(n) {
		d.RateLimit = nil
		return false
	}
	if d.RateLimit == nil {
		d.RateLimit = &RateLimit{}
	}
	l := d.RateLimit
	l.Line = key.Line
	r.fields(n, "rate_limit", func(key, value *yaml.Node) {
		switch key.Value {
		case "unit":
			l.Unit, l.Line = r.text(key, value), key.Line
		case "requests_per_unit":
			l.Requests = r.requests(value)
			counted = !isNull(value)
		case "unlimited":
			l.Unlimited = r.flag(key, value)
		case "name":
			l.Name = r.text(key, value)
		case "replaces":
			l.Replaces = r.replaces(value)
		default:
			r.misplaced(key)
		}
	})
	return counted
}

func (r *reader) requests(n *yaml.Node) uint32 {
	i, ok := r.scalar(n).(int64)
	hasWrongType := !ok && !isNull(n) // null is allowed, and reads as 0
	if hasWrongType || i < 0 || i > math.MaxUint32 {
		r.errorf(n, notRequests, n.Value)
	}
	return uint32(i)
}

func (r *reader) replaces(n *yaml.Node) (names []string) {
	r.items(n, "replaces", func(item *yaml.Node) {
		name := ""
		r.fields(item, "an item of replaces", func(key, value *yaml.Node) {
			if key.Value == "name" {
				name = r.text(key, value)
			} else {
				r.misplaced(key)
			}
		})
		names = append(names, name)
	})
	return names
}

func (r *reader) metadata(d *Descriptor, n *yaml.Node) {
	if isNull(n) {
		d.Metadata = nil
	}
	r.fields(n, "metadata", func(key, value *yaml.Node) {
		if d.Metadata == nil {
			d.Metadata = map[string]any{}
		}
		d.Metadata[r.text(key, key)] = r.jsonValue(value)
	})
}

// suggestion returns a fix for an unknown field. It names a known field if only case, dashes or a
// plural differ.
func suggestion(name string) string {
	plain := strings.NewReplacer("_", "", "-", "", "s", "").Replace
	for field := range fieldLocations {
		if plain(field) == plain(strings.ToLower(name)) {
			return "write " + field
		}
	}
	return "correct its spelling, or remove it"
}
