//go:build recovery

package recovery

import (
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestMain(m *testing.M) { fleet.Main(m) }

// beginNow immediately starts a long scenario that mostly waits, in the background. With t.Parallel
// it could be scheduled last, which would add its entire duration to the test run. The sequential
// tests are in the last file, so that they overlap with such scenarios.
func beginNow(t *testing.T, scenario func(*testing.T)) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.Run("scenario", scenario)
	}()
	t.Parallel()
	<-done
}
