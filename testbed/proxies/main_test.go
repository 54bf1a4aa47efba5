//go:build slow

package proxies

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/sim/rig"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.Cleanup(rig.BuildSubak())) }
