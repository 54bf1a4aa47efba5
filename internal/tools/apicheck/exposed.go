package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// A few public signatures mention types of internal packages. Other modules cannot import those
// packages, so moving one breaks no program. But they can call the methods and read the fields of
// such a type, so this file compares these by name and type.

// currentPaths replaces the import paths of internal packages in a release by today's paths. The
// trailing dots make it match whole paths only.
func currentPaths(s string) string {
	return strings.NewReplacer(
		"/enforce/internal/hatch.Hatch", "/enforce/internal/billstate.State",
		"/enforce/internal/hatch.", "/enforce/internal/billstate.",
		"/enforce/internal/keyapi.Hold", "/enforce/internal/keyapi.Check",
		"/enforce/internal/keyface.Tab", "/enforce/internal/keyapi.Check",
		"/enforce/internal/keyface.Told", "/enforce/internal/keyapi.Result",
		"/enforce/internal/keyface.", "/enforce/internal/keyapi.",
		"/enforce/internal/llm.", "/internal/gateway/llm.",
		"/internal/calendar.", "/internal/base/calendar.",
		"/internal/feedback.", "/internal/adapt.",
		"/internal/gateway/sharedbucket.", "/internal/sharedbucket.",
		"/internal/keys.", "/internal/keylimit.",
		"/internal/keys/homes.", "/internal/keylimit/replication.",
		"/internal/keys/", "/internal/keylimit/",
		"/internal/money.", "/internal/gateway/pricing.",
		"/internal/money/spending.Book", "/internal/gateway/spending.Store",
		"/internal/money/spending.", "/internal/gateway/spending.",
		"/internal/queue.Crowd", "/internal/queue.Depth",
		"/internal/queue.Ending", "/internal/queue.EndReason",
		"/internal/queue.Line", "/internal/queue.LaneKey",
		"/internal/queue.Look", "/internal/queue.AttemptResult",
		"/internal/queue.Room", "/internal/queue.Queue",
		"/internal/gateway/queue.", "/internal/queue.",
		"/internal/savings.Room", "/internal/sharedbucket.Capacity",
		"/internal/savings.Want", "/internal/sharedbucket.TokenDemand",
		"/internal/savings.", "/internal/sharedbucket.",
		"/internal/teams.", "/internal/gateway/teams.",
	).Replace(s)
}

// onlyMoved reports whether a message of apidiff describes nothing but a moved internal package.
func onlyMoved(message string) bool {
	_, change, _ := strings.Cut(message, ": changed from ")
	from, to, ok := strings.Cut(change, " to ")
	return ok && currentPaths(from) == to
}

// compareExposed returns an error for each method or field of an exposed internal type that is
// missing or has another type.
func compareExposed(old, now *apidiff.Module) (problems []error) {
	before, after := exposedMembers(old), exposedMembers(now)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if want, got := currentPaths(before[name]), after[currentPaths(name)]; got != want {
			problems = append(problems, fmt.Errorf("incompatible with the release: %s was %q, and is %q", name, want, got))
		}
	}
	return problems
}

// exposedMembers returns the type of each exported method and field of the internal types that a
// program can obtain, by qualified name. It cannot obtain a type that appears only as a parameter,
// or as a pointer in a struct that the program itself fills in, such as gate.Deps.
func exposedMembers(m *apidiff.Module) map[string]string {
	w := walker{members: map[string]string{}, seen: map[*types.Named]bool{}}
	for _, p := range m.Packages {
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if _, isType := object.(*types.TypeName); isType && object.Exported() {
				w.walkZeroValue(object.Type())
			} else if object.Exported() {
				w.walk(object.Type())
			}
		}
	}
	return w.members
}

type walker struct {
	members map[string]string
	seen    map[*types.Named]bool
}

// walkZeroValue visits what a program can obtain from a variable of a public type that it declares.
func (w walker) walkZeroValue(t types.Type) {
	fields, isStruct := t.Underlying().(*types.Struct)
	if !isStruct {
		w.walk(t)
		return
	}
	for field := range fields.Fields() {
		if _, isPointer := field.Type().(*types.Pointer); field.Exported() && !isPointer {
			w.walk(field.Type())
		}
	}
	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if method.Obj().Exported() {
			w.walk(method.Type())
		}
	}
}

func (w walker) walk(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		w.walkNamed(t)
	case *types.Signature:
		for v := range t.Results().Variables() {
			w.walk(v.Type())
		}
	case interface{ Elem() types.Type }:
		w.walk(t.Elem())
	}
}

func (w walker) walkNamed(t *types.Named) {
	pkg := t.Obj().Pkg()
	if w.seen[t] || pkg == nil || !strings.HasPrefix(pkg.Path(), module) {
		return
	}
	w.seen[t] = true
	var members []types.Object
	var receiver types.Type = types.NewPointer(t)
	switch u := t.Underlying().(type) {
	case *types.Interface:
		receiver = t
	case *types.Struct:
		for field := range u.Fields() {
			members = append(members, field)
		}
	default:
		w.walk(u)
	}
	for method := range types.NewMethodSet(receiver).Methods() {
		members = append(members, method.Obj())
	}
	for _, member := range members {
		if !member.Exported() {
			continue
		}
		if strings.Contains(pkg.Path(), "/internal/") {
			w.members[t.String()+"."+member.Name()] = typeString(member.Type())
		}
		w.walk(member.Type())
	}
}

// typeString formats a type without the names of parameters, which callers do not depend on.
func typeString(t types.Type) string {
	signature, ok := t.(*types.Signature)
	if !ok {
		return types.Unalias(t).String()
	}
	list := func(tuple *types.Tuple) (names []string) {
		for v := range tuple.Variables() {
			names = append(names, typeString(v.Type()))
		}
		return names
	}
	return fmt.Sprintf("func%v %v", list(signature.Params()), list(signature.Results()))
}
