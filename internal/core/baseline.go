//go:build baseline

package core

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// The testbed compares the loan protocol with two simpler baselines, which never lend, borrow or
// wait. Both still publish their demand, so they use the same meters, gossip and views as the
// product.
const (
	// BaselineStatic enforces the node's fixed base share, whatever the demand.
	BaselineStatic = "static"
	// BaselineNaive immediately enforces the target computed from the node's own view, and
	// redistributes the bases of unreachable nodes. Nodes whose views differ exceed the budget.
	BaselineNaive = "naive"
)

func newSource(node *local.Node, name string) (share.Source, error) {
	switch name {
	case "":
		return share.Loans{Ledger: node.Ledger}, nil
	case BaselineStatic, BaselineNaive:
		return baseline{node, name == BaselineNaive}, nil
	}
	return nil, fmt.Errorf("core: baseline %q: want %s or %s", name, BaselineStatic, BaselineNaive)
}

type baseline struct {
	node  *local.Node
	naive bool
}

// View implements [share.Source]. Under BaselineStatic the view contains only this node. Under
// BaselineNaive it spreads the entire budget over the live nodes.
func (s baseline) View(b *Budget) *ledger.View {
	view := b.View
	view.Pressures = nil
	if s.node.Pos < 0 {
		return &view
	}
	base := s.node.Epoch.Budgets[b.Index].Base
	sees := func(i int) bool { return i == s.node.Pos || s.naive && view.Live[i] }
	var all, seen allocator.Rate
	for i, x := range base {
		all += x
		if sees(i) {
			seen += x
		}
	}
	if !s.naive {
		all = seen
	}
	view.Ceilings, view.Demand = make([]allocator.Rate, len(base)), make([]allocator.Rate, len(view.Demand))
	for i, x := range base {
		if sees(i) {
			view.Ceilings[i] = scaled(x, all, seen)
			for k := range b.Classes() {
				view.Demand[k*len(base)+i] = b.View.Demand[k*len(base)+i]
			}
		}
	}
	return &view
}

func (baseline) Trade(int64, *Budget) allocator.Rate { return 0 }

func (s baseline) Allowed(_ int64, b *Budget, dst []ledger.Step) []ledger.Step {
	rate := s.node.Base(b.Index)
	if s.naive {
		rate = b.Total[s.node.Pos]
	}
	return append(dst[:0], ledger.Step{Until: math.MaxInt64, Rate: rate})
}

// scaled is x * up / down, rounded down, for 0 <= x <= down <= up.
func scaled(x, up, down allocator.Rate) allocator.Rate {
	if down == 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(x), uint64(up))
	q, _ := bits.Div64(hi, lo, uint64(down))
	return allocator.Rate(q)
}
