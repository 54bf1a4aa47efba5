//go:build adapting || joint

package upstream

import (
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
)

const nodes = 3

func TestMain(m *testing.M) { rig.BuildSubak()(m.Run()) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
