//go:build adapting || joint

package upstream

import (
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

const nodes = 3

func TestMain(m *testing.M) { fleet.Main(m) }

// addresses returns each node's address for the named listener.
func addresses(f *fleet.Fleet, listener string) (all []string) {
	for _, n := range f.Nodes() {
		all = append(all, n.Address(listener))
	}
	return all
}
