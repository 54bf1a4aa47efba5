// Package mutation provides the functions that patched sources call at run time. The product never
// imports it.
//
// Its API may change at any time.
package mutation

import (
	"math/rand/v2"
	"os"
	"sync/atomic"
)

// Variable is the environment variable that names the mutant to switch on.
const Variable = "SUBAK_MUTANT"

var (
	active = os.Getenv(Variable)
	calls  atomic.Uint64
)

// On reports whether the named mutant is switched on.
func On(name string) bool { return name == active }

// Pick returns mutated if on, and otherwise original.
func Pick[T any](on bool, original, mutated T) T {
	if on {
		return mutated
	}
	return original
}

// Sometimes returns false on every fourth call.
func Sometimes() bool { return calls.Add(1)%4 != 0 }

// Shuffle iterates over s. If on is true, it starts at a random index, as iteration over a map
// does.
func Shuffle[T any](on bool, s []T) func(func(int, T) bool) {
	return func(yield func(int, T) bool) {
		start := 0
		if on && len(s) > 0 {
			start = rand.IntN(len(s))
		}
		for n := range s {
			if i := (start + n) % len(s); !yield(i, s[i]) {
				return
			}
		}
	}
}

// FloatShare adds total x weights[i] / sum to each out[i], in floating point.
func FloatShare[T ~int64](out, weights []T, total, sum T) {
	for i, w := range weights {
		out[i] = T(float64(w)*(float64(total)/float64(sum)) + float64(out[i]))
	}
}
