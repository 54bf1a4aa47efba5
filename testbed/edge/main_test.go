//go:build edge

package edge

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/sim/rig"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.Cleanup(rig.BuildSubak())) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
