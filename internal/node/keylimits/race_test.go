//go:build race

package keylimits

import (
	"runtime"
	"testing"
)

// In Go 1.26, all timers of a synctest bubble share one context of the race detector, which can
// crash if two threads fire timers at once. The nodes in these tests have many timers that are due
// together. One thread avoids the crash, and the detector still reports unordered accesses.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	m.Run()
}
