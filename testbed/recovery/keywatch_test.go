//go:build recovery

package recovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// A busy machine can pause a node for so long that its peers consider it down. The product's
// guarantees are weaker under such an unplanned failure. So a scenario or step that misses an
// expectation during a pause is retried, up to these numbers of attempts. It fails if it misses the
// expectation without a pause, or on every attempt.
const scenarioTries, stepTries = 4, 10

// keyWatch records a test's missed expectations, and the process pauses that might explain them.
type keyWatch struct {
	missed []string
	pauses *fleet.Pauses
}

func (w *keyWatch) miss(format string, args ...any) {
	w.missed = append(w.missed, fmt.Sprintf(format, args...))
}

// disturbances returns how many pauses have been observed from outside the nodes.
func (f *keyFleet) disturbances() int { return len(f.pauses.Seen()) }

// excused reports whether expectations were missed while a pause occurred, in which case the caller
// should retry. since is the pause count before the attempt. A miss without a pause, or on the last
// attempt, fails the test.
func (f *keyFleet) excused(since int, last bool) bool {
	missed := f.missed
	f.missed = nil
	if len(missed) == 0 {
		return false
	}
	time.Sleep(time.Second) // a pause is detected only when it ends
	now := f.disturbances()
	if now > since && !last {
		f.t.Logf("tried again after %d disturbances: %q", now-since, missed)
		return true
	}
	f.t.Errorf("with %d disturbances: %q", now-since, missed)
	return false
}

// undisturbed runs a scenario. If the scenario fails an expectation while the machine has paused a
// process, it is retried on a new cluster.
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

// step sends a burst of requests and checks how many were admitted. After a process pause, it
// retries with new keys.
func (f *keyFleet) step(what, url string, requests, clients, keys, least, most int) {
	f.t.Helper()
	for try, again := 1, true; again; try++ {
		since := f.disturbances()
		f.expect(what, f.burst(url, requests, clients, inTurn(fmt.Sprintf("%s %d:", what, try), keys)), least, most)
		again = f.excused(since, try == stepTries)
	}
}
