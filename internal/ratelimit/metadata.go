package ratelimit

import (
	"fmt"
	"maps"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"
)

// Metadata returns Envoy's dynamic metadata for an evaluated call: the request itself, the metadata
// of the limits that it passed, and the models that have quota left.
func (c *Call) Metadata() (*structpb.Struct, error) {
	descriptors := make([]any, len(c.Descriptors))
	var passed map[string]any
	for i := range c.Descriptors {
		descriptors[i] = c.Descriptors[i].describe()
		if st := &c.Statuses[i]; st.Limit != nil && st.passed() {
			passed = merged(passed, st.Limit.Metadata)
		}
	}
	all := map[string]any{"domain": valid(c.Domain), "descriptors": descriptors}
	if c.Hits != 0 {
		all["hitsAddend"] = c.Hits
	}
	if len(passed) > 0 {
		all["metadata"] = passed
	}
	if open := c.availableModels(); len(open) > 0 {
		all["passedBackends"] = open
	}
	return structpb.NewStruct(all)
}

func (d *Descriptor) describe() map[string]any {
	entries := make([]any, len(d.Entries))
	for i, e := range d.Entries {
		entries[i] = valid(e.Key + "=" + e.Value)
	}
	all := map[string]any{"entries": entries}
	if d.HasLimit {
		all["limit"] = fmt.Sprintf("requests_per_unit:%d unit:%v", d.Limit.Requests, d.Limit.Unit)
	}
	if d.HasHits {
		all["hitsAddend"] = d.Hits
	}
	return all
}

// valid replaces invalid UTF-8, which a protobuf string must not contain.
func valid(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// merged merges two maps recursively, and prefers the values of first. It modifies neither map,
// because they belong to the shared configuration tree.
func merged(first, second map[string]any) map[string]any {
	if len(second) == 0 {
		return first
	}
	all := maps.Clone(second)
	for key, value := range first {
		if inner, ok := value.(map[string]any); ok {
			other, _ := second[key].(map[string]any)
			value = merged(inner, other)
		}
		all[key] = value
	}
	return all
}
