package core

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// This part remembers what the classes of a budget have lent and borrowed, so that the
// allocator can pay lenders back.
//
// Nodes with different balances would compute different targets, and leave capacity unused
// between them. So the first live node of the roster counts, and the others copy its rows.
// All publish the balances, from which a restarted node learns them. They only move targets:
// a wrong balance costs fairness, never the bound.
//
// A row's part is a zigzag varint for each class of each budget with credits, in the epoch's
// order.

const (
	// A balance is the time in which the whole budget earns it. It is sent in steps of grain.
	creditGrain   = 100 * time.Microsecond
	maxCreditCode = 1 << 34

	// A class asks for its balance within repayTicks. That is slow beside the delay of rows
	// and loans, so repayment ends without overshoot.
	repayTicks = 16
)

// classCredits is the balances at one node.
type classCredits struct {
	node      *local.Node
	shares    *share.Set
	accounts  []creditAccount
	countedAt int64
	// A node that has just started publishes nothing until it has copied a peer or waited.
	initialized bool
	waited      time.Duration
}

type creditAccount struct {
	budget   *share.Budget
	balances []time.Duration // by class; positive for a lender
}

// newClassCredits returns a book without budgets.
func newClassCredits(node *local.Node, shares *share.Set) *classCredits {
	return &classCredits{node: node, shares: shares}
}

// replace follows a replacement of the budgets. Classes keep their balances by name.
func (b *classCredits) replace(now int64, budgets []*share.Budget) {
	kept := map[[2]string]time.Duration{}
	for _, a := range b.accounts {
		for k, class := range a.budget.Doc.Spec.Classes {
			kept[[2]string{a.budget.Name, class.Name}] = a.balances[k]
		}
	}
	b.accounts, b.countedAt = nil, now
	for _, budget := range budgets {
		if budget.Doc.Credits > 0 {
			a := creditAccount{budget: budget}
			for _, class := range budget.Doc.Spec.Classes {
				a.balances = append(a.balances, kept[[2]string{budget.Name, class.Name}])
			}
			b.accounts = append(b.accounts, a)
		}
	}
	b.apply()
}

// tick counts what was lent since the last tick, unless a peer does that.
func (b *classCredits) tick(now int64) {
	if len(b.accounts) == 0 {
		return
	}
	elapsed := min(time.Duration(now-b.countedAt), b.node.Live)
	b.countedAt = now
	if !b.initialized {
		b.waited += elapsed
		b.initialized = b.waited > b.node.Term
	}
	if !b.initialized || b.source(now) != nil {
		return
	}
	for _, a := range b.accounts {
		doc := a.budget.Doc
		for k, was := range a.balances {
			lent := scaleSigned(elapsed, a.budget.Alloc.Lent(k), doc.Spec.Budget)
			a.balances[k] = scaleSigned(doc.Credits, was+lent, doc.Credits+elapsed)
		}
		b.node.Urgent = b.node.Urgent || a.budget.Alloc.Repaid()
	}
	b.apply()
}

// source returns the row to copy from, or nil.
func (b *classCredits) source(now int64) *ledger.Row {
	for _, m := range b.node.Epoch.Roster {
		if m.ID == b.node.ID {
			if b.initialized {
				break
			}
		} else if row, part := b.node.PeerPart(m.ID, ledger.TagCredits); part != nil && row.Epoch == b.node.Epoch.ID && b.node.Ledger.Live(now, m.ID) {
			return row
		}
	}
	return nil
}

// merge copies the balances of a peer's row, if this node follows that peer.
func (b *classCredits) merge(now int64, row *ledger.Row) {
	if len(b.accounts) == 0 {
		return
	}
	if from := b.source(now); from == nil || from.Node != row.Node {
		return
	}
	if !b.read(row.Tagged.Part(ledger.TagCredits)) {
		b.node.CountDrop("credits-malformed")
		return
	}
	b.initialized = true
	b.apply()
}

// read takes all balances from a part, or none.
func (b *classCredits) read(part []byte) bool {
	r, accounts := decode.VarintReader{Rest: part}, slices.Clone(b.accounts)
	for i := range accounts {
		a := &accounts[i]
		a.balances = make([]time.Duration, len(a.balances))
		for k := range a.balances {
			code := time.Duration(r.Uint(maxCreditCode))
			a.balances[k] = (code>>1 ^ -(code & 1)) * creditGrain
		}
	}
	if !r.Failed {
		b.accounts = accounts
	}
	return !r.Failed
}

// appendPart appends the balances to a row's part.
func (b *classCredits) appendPart(_ int64, dst []byte) []byte {
	if b.initialized {
		for _, a := range b.accounts {
			for _, balance := range a.balances {
				dst = binary.AppendVarint(dst, int64(balance/creditGrain))
			}
		}
	}
	return dst
}

// apply gives the allocators the balances, rounded as peers read them.
func (b *classCredits) apply() {
	for _, a := range b.accounts {
		rates := make([]allocator.Rate, len(a.balances))
		for k, balance := range a.balances {
			rates[k] = scaleSigned(a.budget.Doc.Spec.Budget, balance.Truncate(creditGrain), repayTicks*b.node.Tick)
		}
		b.shares.SetCredits(a.budget, rates)
	}
}

// scaleSigned returns x*part/whole, rounded toward zero. Only part may be negative.
func scaleSigned[X, P ~int64](x X, part, whole P) X {
	if part < 0 {
		return -scaleSigned(x, -part, whole)
	}
	return X(wide.MulDiv(int64(x), int64(part), int64(whole), 1<<62))
}
