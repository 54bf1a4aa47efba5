//go:build slow || cpu

package scaling

import (
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestMain(m *testing.M) { fleet.Main(m) }
