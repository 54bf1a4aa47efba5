package yamlfile

import (
	"fmt"

	"github.com/goccy/go-yaml/ast"
)

// anchors finds the value that each alias stands for.
type anchors struct {
	last   map[string]ast.Node
	before map[*ast.AliasNode]ast.Node
}

func findAnchors(root ast.Node) *anchors {
	a := &anchors{map[string]ast.Node{}, map[*ast.AliasNode]ast.Node{}}
	ast.Walk(a, root)
	return a
}

func (a *anchors) Visit(n ast.Node) ast.Visitor {
	switch n := n.(type) {
	case *ast.AnchorNode:
		if n.Name != nil {
			a.last[n.Name.GetToken().Value] = n.Value
		}
	case *ast.AliasNode:
		if target, ok := a.target(n); ok {
			a.before[n] = target
		}
	}
	return a
}

// target returns the value of the nearest preceding anchor with the alias's name, as YAML
// specifies. If there is none, it falls back to a later anchor.
func (a *anchors) target(alias *ast.AliasNode) (ast.Node, bool) {
	if n, ok := a.before[alias]; ok {
		return n, true
	}
	n, ok := a.last[alias.Value.GetToken().Value]
	return n, ok
}

// fields walks one mapping and the mappings that it merges with <<.
type fields struct {
	*decoder
	path string
	each func(key string, at Origin, child ast.Node)
	done map[string]bool
	open map[ast.Node]bool // true while being walked, false afterwards
}

// mapping calls each once for every key. A mapping's own keys win over merged
// ones, and earlier merges over later ones.
func (d *decoder) mapping(path string, n ast.Node, each func(key string, at Origin, child ast.Node)) {
	f := fields{d, path, each, map[string]bool{}, map[ast.Node]bool{}}
	f.walk(n)
}

func (f *fields) walk(n ast.Node) {
	m, ok := n.(ast.MapNode)
	if !ok {
		f.wrongKind(f.path, n, "a set of fields", "write fields as name: value, indented below")
		return
	}
	f.open[n] = true
	first := map[string]int{}
	var merged ast.Node
	for entries := m.MapRange(); entries.Next() && f.count(); {
		key, at := entries.Key().GetToken().Value, f.origin(entries.Key().GetToken())
		if line, again := first[key]; again {
			fix := "keep one of them"
			if entries.Key().IsMergeKey() {
				fix = "write one merge with a list, such as <<: [*a, *b]"
			}
			f.Unreadable(at, Join(f.path, key), fmt.Sprintf("is given twice, first on line %d", line), fix)
			continue
		}
		first[key] = at.Line
		if entries.Key().IsMergeKey() {
			merged = entries.Value()
		} else if !f.done[key] {
			f.done[key] = true
			f.origins[Join(f.path, key)] = at
			f.each(key, at, entries.Value())
		}
	}
	if merged != nil {
		f.merge(merged)
	}
	f.open[n] = false
}

// merge walks the mapping, or the list of mappings, that follows <<.
func (f *fields) merge(n ast.Node) {
	n, ok := f.resolve(f.path, n)
	if !ok {
		return
	}
	sources := []ast.Node{n}
	if list, ok := n.(*ast.SequenceNode); ok {
		sources = list.Values
	}
	for _, source := range sources {
		if source, ok = f.resolve(f.path, source); !ok || !f.count() {
			return
		}
		if open, seen := f.open[source]; open {
			f.Unreadable(f.Place(f.path), f.path, "merges itself", "remove the << that leads back here")
		} else if !seen {
			f.walk(source)
		}
	}
}
