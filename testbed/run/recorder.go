//go:build linux

package run

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/testbed/evidence"
)

// recorder collects events. It is safe for concurrent use once start is set.
type recorder struct {
	start time.Time // time 0; set before anything is recorded

	mu     sync.Mutex // guards the fields below
	bands  []evidence.Band
	events []evidence.Event
	limits []evidence.Limit
	steps  []evidence.Step
}

// now returns the time since the start of the load.
func (r *recorder) now() time.Duration { return time.Since(r.start) }

// event records an action or observation of the named fault at the current time.
func (r *recorder) event(fault string, node int, kind, format string, args ...any) {
	r.eventAt(r.now(), fault, node, kind, format, args...)
}

func (r *recorder) eventAt(at time.Duration, fault string, node int, kind, format string, args ...any) {
	text := fault
	if said := fmt.Sprintf(format, args...); said != "" {
		text += " " + said
	}
	note(r, &r.events, evidence.Event{At: at, Node: node, Kind: kind, Text: text})
}

// note appends x to one of r's lists.
func note[T any](r *recorder, list *[]T, x T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, x)
}

// failedKind marks an event for an action that failed.
const failedKind = "failed"

// fill copies the records into out, sorted by time.
func (r *recorder) fill(out *evidence.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out.Bands, out.Events = slices.Clone(r.bands), slices.Clone(r.events)
	out.Limits, out.Steps = slices.Clone(r.limits), slices.Clone(r.steps)
	slices.SortStableFunc(out.Bands, func(a, b evidence.Band) int { return int(a.From - b.From) })
	slices.SortStableFunc(out.Events, func(a, b evidence.Event) int { return int(a.At - b.At) })
	slices.SortStableFunc(out.Limits, func(a, b evidence.Limit) int { return int(a.At - b.At) })
	slices.SortStableFunc(out.Steps, func(a, b evidence.Step) int { return int(a.At - b.At) })
}
