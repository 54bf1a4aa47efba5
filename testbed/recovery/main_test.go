//go:build recovery

package recovery

import (
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestMain(m *testing.M) { fleet.Main(m) }

// beginNow runs a long story that mostly waits. A parallel test could get its turn last, and its
// whole length would be added to that of the others. The tests that are not parallel are in the last
// file, so that such stories wait beside them.
func beginNow(t *testing.T, scenario func(*testing.T)) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.Run("story", scenario)
	}()
	t.Parallel()
	<-done
}
