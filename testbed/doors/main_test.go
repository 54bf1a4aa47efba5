package doors

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/sim/child"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.Cleanup(child.BuildSubak())) }
