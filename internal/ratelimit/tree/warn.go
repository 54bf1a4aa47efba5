package tree

import (
	"slices"
	"strings"
)

// Warnings describes the parts of the configuration that are valid but probably mistakes, each as
// FILE:LINE: text.
func (t *Tree) Warnings() []string {
	if t == nil {
		return nil
	}
	found := diagnostics{slices.Clone(t.warnings.list)}
	for _, domain := range t.Domains() {
		d := linter{found: &found, names: map[string]bool{}}
		root := t.domains[domain]
		root.walk(func(n *node) bool {
			if n.limit != nil {
				d.names[n.limit.Name] = true
			}
			return true
		})
		if len(d.names) == 0 {
			d.warn(root, "domain %.80q has no rate_limit, so it limits nothing", domain)
		}
		root.walk(func(n *node) bool {
			if n != root {
				d.checkReachable(n)
				d.checkValue(n)
				d.checkLimit(n)
			}
			return true
		})
	}
	var texts []string
	for _, f := range found.list {
		texts = append(texts, f.Error())
	}
	return texts
}

// linter checks the descriptors of one domain for likely mistakes.
type linter struct {
	found *diagnostics
	names map[string]bool // the names of the domain's limits, including ""
}

func (d linter) warn(n *node, format string, args ...any) {
	d.found.add(n.file, n.line, format, args...)
}

// maxComparedWildcards limits how many wildcards each descriptor is compared with, to avoid
// quadratic time.
const maxComparedWildcards = 200

// checkReachable warns if no request can reach n because a wildcard matches all such requests
// first. To compare two patterns, it matches one against the literal text of the other, stars
// included. If that succeeds, the first pattern matches every value that the second does.
func (d linter) checkReachable(n *node) {
	const what = "no request reaches %.200q, because %.200q in %s takes them all; fix: %s"
	wildcards := n.parent.wildcards[:min(maxComparedWildcards, len(n.parent.wildcards))]
	switch {
	case strings.Contains(n.id, "*"):
		if w := firstMatch(wildcards, []byte(n.id)); w != nil && w != n {
			d.warn(n, what, n.path(), w.id, w.location(), "put the narrower wildcard first")
		}
	case n.keyLen == len(n.id):
		if w := firstMatch(wildcards, []byte(n.id+"_*")); w != nil {
			d.warn(n, what, n.path(), w.id, w.location(), "keep one of the two")
		}
	}
}

func (d linter) checkValue(n *node) {
	key, value := n.id[:n.keyLen], n.id[min(n.keyLen+1, len(n.id)):]
	switch {
	case strings.HasPrefix(value, "^") || strings.HasPrefix(value, ".*") || strings.Contains(value, "/.*"):
		d.warn(n, "%.80q is not read as a regular expression; fix: write * for any text", value)
	case key == "remote_address" && strings.Contains(value, "/"):
		d.warn(n, "%.80q is compared as text, so no address matches it; fix: have the gateway send masked_remote_address", value)
	}
}

func (d linter) checkLimit(n *node) {
	if n.limit == nil {
		d.checkInheritance(n)
		return
	}
	if n.limit.Unlimited && n.limit.Requests > 0 {
		d.warn(n, "requests_per_unit has no effect on a limit that is unlimited")
	}
	for _, name := range n.limit.Replaces {
		if !d.names[name] {
			d.warn(n, "the limit replaces %.80q, but no limit of this domain has that name", name)
		}
	}
}

// checkInheritance warns if n sets a field, such as shadow_mode, that a descendant with a limit
// does not set. The author may expect the field to be inherited, but it is not. Envoy Gateway's
// files repeat these fields at every level, so they cause no warning.
func (d linter) checkInheritance(n *node) {
	for _, field := range n.ownFields {
		if !n.walk(func(below *node) bool { return below.limit == nil || slices.Contains(below.ownFields, field) }) {
			d.warn(n, "%s has no effect, because descriptors below do not inherit it; fix: put it beside their rate_limit", field)
		}
	}
}

// ownFields returns the names of the fields set on d that apply only to its own limit, and are not
// inherited.
func ownFields(d *Descriptor) (names []string) {
	if d.Shadow {
		names = append(names, "shadow_mode")
	}
	if d.Quota {
		names = append(names, "quota_mode")
	}
	if d.DetailedMetric {
		names = append(names, "detailed_metric")
	}
	if len(d.Metadata) > 0 {
		names = append(names, "metadata")
	}
	return names
}
