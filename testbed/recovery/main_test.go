//go:build recovery

package recovery

import (
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestMain(m *testing.M) { fleet.Main(m) }
