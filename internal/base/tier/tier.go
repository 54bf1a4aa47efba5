// Package tier tells a test how much work to do. Only tests import it.
//
// Plain go test runs a slice of each search. make ci and make ci-full find the tests that use this
// package, and run them again with SUBAK_TIER set to "ci" or "full".
package tier

import (
	"fmt"
	"os"
)

// Pick returns the value for the current tier. Call it within a test, since Go's test cache does
// not notice a variable of the environment that is read earlier.
func Pick[T any](quick, ci, full T) T {
	switch name := os.Getenv("SUBAK_TIER"); name {
	case "":
		return quick
	case "ci":
		return ci
	case "full":
		return full
	default:
		panic(fmt.Sprintf(`SUBAK_TIER is %q, but must be empty, "ci" or "full"`, name))
	}
}

// Full reports whether searches run at full length, as in make ci-full.
func Full() bool { return Pick(false, false, true) }
