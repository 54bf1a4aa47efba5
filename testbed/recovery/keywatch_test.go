//go:build recovery

package recovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// A busy machine can pause a node for so long that others take it for silent. That is a failure which
// the test did not plan, and under which the product promises less. What misses its claim under such
// a disturbance is tried again. What misses it without one, or every time, fails.
const scenarioTries, stepTries = 4, 10

// keyWatch is the missed claims of a test, and the signs of a disturbance.
type keyWatch struct {
	missed []string
	pauses *fleet.Pauses
}

func (w *keyWatch) miss(format string, args ...any) {
	w.missed = append(w.missed, fmt.Sprintf(format, args...))
}

// disturbances returns how many pauses have been observed from outside the nodes.
func (f *keyFleet) disturbances() int { return len(f.pauses.Seen()) }

// excused reports whether claims were missed under a disturbance since an earlier count. Other
// misses, and those of the last try, fail the test.
func (f *keyFleet) excused(since int, last bool) bool {
	missed := f.missed
	if f.missed = nil; len(missed) == 0 {
		return false
	}
	time.Sleep(time.Second) // a pause is seen when it ends
	now := f.disturbances()
	if now > since && !last {
		f.t.Logf("tried again after %d disturbances: %q", now-since, missed)
		return true
	}
	f.t.Errorf("with %d disturbances: %q", now-since, missed)
	return false
}

// undisturbed plays a story, each try on a new cluster.
func undisturbed(t *testing.T, start func(*testing.T) *keyFleet, scenario func(*testing.T, *keyFleet)) {
	for try, again := 1, true; again && !t.Failed(); try++ {
		again = false
		t.Run(fmt.Sprint("try ", try), func(t *testing.T) {
			f := start(t)
			f.pauses = f.WatchPauses()
			scenario(t, f)
			again = f.excused(0, try == scenarioTries)
		})
	}
}

// step is a burst and its claim, each try with new keys.
func (f *keyFleet) step(what, url string, requests, clients, keys, least, most int) {
	f.t.Helper()
	for try, again := 1, true; again; try++ {
		since := f.disturbances()
		f.expect(what, f.burst(url, requests, clients, inTurn(fmt.Sprintf("%s %d:", what, try), keys)), least, most)
		again = f.excused(since, try == stepTries)
	}
}
