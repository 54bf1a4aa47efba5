//go:build !baseline

package core

import (
	"fmt"

	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// newSource rejects every baseline (a simpler protocol, used for comparisons), so that a normal
// build cannot accidentally start a node that may exceed the budget.
func newSource(node *local.Node, baseline string) (share.Source, error) {
	if baseline != "" {
		return nil, fmt.Errorf("core: baseline %q: this build has none", baseline)
	}
	return share.Loans{Ledger: node.Ledger}, nil
}
