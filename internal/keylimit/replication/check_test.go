package replication_test

import (
	"cmp"
	"maps"
	"slices"
	"testing"
	"time"
)

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func between[T cmp.Ordered](t *testing.T, what string, got, low, high T) {
	t.Helper()
	if got < low || got > high {
		t.Errorf("%s: got %v, want %v to %v", what, got, low, high)
	}
}

// about allows for the ticks and heartbeats between an event and the node's reaction.
func about(t *testing.T, what string, got, want time.Duration) {
	t.Helper()
	between(t, what, got, want-heartbeat, want+heartbeat)
}

func is(t *testing.T, what string, o *outcome, want string) {
	t.Helper()
	if o.String() != want {
		t.Errorf("%s is %v, want %s: %+v", what, o, want, o.Verdict)
	}
}

// each runs a subtest for each named case.
func each[C any](t *testing.T, cases map[string]C, check func(*testing.T, C)) {
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) { check(t, cases[name]) })
	}
}
