package chaos

import (
	"reflect"
	"slices"
	"strings"
)

// Counter counts one kind of event in a run.
type Counter struct {
	Name string
	// Must makes a campaign fail if the event never happened in it.
	Must bool
	// Only lists the modes in which the event can happen; nil means all modes.
	Only []Mode
}

// In reports whether the event can happen in mode m.
func (c Counter) In(m Mode) bool { return c.Only == nil || slices.Contains(c.Only, m) }

// Counters returns one Counter for each field of the given structs, whose fields must all be int64.
// The struct tag "must" or "may" gives the counter's name and says whether it is required. The tag
// "only" lists the modes in which the event can happen, and the tag "not" lists those in which it
// cannot.
func Counters(structs ...any) (all []Counter) {
	for _, s := range structs {
		for field := range reflect.TypeOf(s).Fields() {
			must := field.Tag.Get("must")
			only := field.Tag.Get("only")
			not := field.Tag.Get("not")
			modes := slices.DeleteFunc(Modes(), func(m Mode) bool {
				return strings.Contains(not, m.String()) || only != "" && !strings.Contains(only, m.String())
			})
			all = append(all, Counter{must + field.Tag.Get("may"), must != "", modes})
		}
	}
	return all
}

// Counts returns the field values of the given counter structs, in the order of [Counters].
func Counts(structs ...any) (all []int64) {
	for _, s := range structs {
		for _, count := range reflect.ValueOf(s).Fields() {
			all = append(all, count.Int())
		}
	}
	return all
}
