// Package fieldtest helps tests notice a field that was added to a struct, but not to the code that
// compares, copies or compiles that struct field by field.
package fieldtest

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// Pair has two values that differ only in one field.
type Pair[T any] struct {
	Path          string // such as "Tenants.Rate"
	Without, With T
}

// Pairs returns a pair for each exported field of the struct T, and of the structs that it contains. All
// other fields are zero, except for the pointers and slices that lead to the field.
func Pairs[T any]() (pairs []Pair[T]) {
	for _, path := range paths(reflect.TypeFor[T]()) {
		p := Pair[T]{Path: strings.Join(path, ".")}
		reach(reflect.ValueOf(&p.Without).Elem(), path)
		set(reach(reflect.ValueOf(&p.With).Elem(), path))
		pairs = append(pairs, p)
	}
	return pairs
}

// ExpectUsed fails the test unless the result of f depends on every field of T other than the unused ones.
// It compares results with [reflect.DeepEqual].
func ExpectUsed[T, R any](t *testing.T, name string, f func(T) R, unused ...string) {
	t.Helper()
	for _, p := range Pairs[T]() {
		without := f(p.Without)
		if !reflect.DeepEqual(without, f(p.Without)) {
			t.Fatalf("the results of %s cannot be compared", name)
		}
		switch ignored, listed := reflect.DeepEqual(without, f(p.With)), slices.Contains(unused, p.Path); {
		case ignored && !listed:
			t.Errorf("%s ignores the field %s of %T", name, p.Path, p.With)
		case listed && !ignored:
			t.Errorf("%s uses the field %s of %T, which the test lists as unused", name, p.Path, p.With)
		}
	}
}

// paths takes a struct inside of one of the same type for a single field.
func paths(t reflect.Type, outer ...reflect.Type) (all [][]string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || slices.Contains(outer, t) {
		return nil
	}
	for field := range t.Fields() {
		if !field.IsExported() {
			continue
		}
		inner := paths(field.Type, append(outer, t)...)
		if inner == nil {
			inner = [][]string{nil}
		}
		for _, rest := range inner {
			all = append(all, append([]string{field.Name}, rest...))
		}
	}
	return all
}

func reach(v reflect.Value, path []string) reflect.Value {
	for _, name := range path {
		for v.Kind() != reflect.Struct {
			v = allocate(v)
		}
		v = v.FieldByName(name)
	}
	return v
}

// allocate gives a pointer or a slice one zero element, and returns it.
func allocate(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		return v.Elem()
	}
	v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	return v.Index(0)
}

// sample is valid as a network, a name and a pattern.
const sample = "10.0.0.0/8"

// set makes v nonzero. It panics for a type that it does not know.
func set(v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[netip.Prefix]():
		v.Set(reflect.ValueOf(netip.MustParsePrefix(sample)))
	case v.Type() == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(time.Minute))
	case kind == reflect.Pointer, v.Type() == reflect.TypeFor[[]bool](): // a nil list of flags often means that all are true
		allocate(v)
	case kind == reflect.Slice:
		set(allocate(v))
	case kind == reflect.Struct:
		set(v.Field(0))
	case kind == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		set(key)
		set(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case kind == reflect.Func:
		v.Set(reflect.MakeFunc(v.Type(), nil))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(sample)
	default:
		v.Set(reflect.ValueOf(2).Convert(v.Type()))
	}
}
