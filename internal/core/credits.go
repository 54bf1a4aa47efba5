package core

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/core/local"
	"github.com/subak-io/subak/internal/core/share"
)

// This file tracks how much each class of a budget has lent to and borrowed from the other classes,
// so that the allocator can repay the lenders.
//
// Nodes with different balances would compute different targets, and leave capacity unused. So only
// the first live node of the membership roster updates the balances, and the other nodes copy them
// from its gossip rows. All nodes publish the balances, so a restarted node can recover them.
// Balances only shift targets: a wrong balance is unfair, but cannot cause the limit to be
// exceeded.
//
// The row's extension field has one zigzag varint for each class of each budget with credits, in
// the epoch's order.
//
// A balance decays to 37 % in the budget's credits duration. The balances are lost if the first live node
// restarts and reaches no peer for one term. After a partition, those of that node's side apply.

const (
	// A credit balance is expressed as a duration: the time that the budget's full rate needs to
	// earn that many tokens. Gossip rows carry it in multiples of creditGrain.
	creditGrain   = 100 * time.Microsecond
	maxCreditCode = 1 << 34

	// A class that has lent capacity is repaid at a rate that would clear its balance in repayTicks
	// ticks. That is slow compared with the delay of gossip and loans, so repayment does not
	// overshoot.
	repayTicks = 16
)

// classCredits holds this node's copy of the credit balances of all classes.
type classCredits struct {
	node      *local.Node
	accounts  []creditAccount
	countedAt int64
	// initialized means that the node may publish its balances. A node that has just started must
	// first copy the balances from a peer, or wait for one loan term.
	initialized bool
	waited      time.Duration
}

type creditAccount struct {
	budget   *share.Budget
	balances []time.Duration // by class; positive for a lender
}

// newClassCredits returns a tracker without budgets.
func newClassCredits(node *local.Node) *classCredits {
	return &classCredits{node: node}
}

// replace switches to the budgets of a new epoch. A class keeps its balance if its name and its
// budget's name are unchanged.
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

// tick adds the capacity that each class has lent since the last tick to its balance. It does
// nothing on a node that copies the balances from a peer.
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

// source returns the peer's row that this node copies the balances from, or nil if there is none.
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

// merge copies the credit balances from a peer's row, if source selects that peer.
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

// read decodes the balances from a row's extension field. On an error it changes nothing.
func (b *classCredits) read(part []byte) bool {
	r, accounts := varint.Reader{Rest: part}, slices.Clone(b.accounts)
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

// appendPart appends the balances to a row's extension field.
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

// apply passes the balances to the allocators. It rounds them as gossip rows do, so that all nodes
// use the same values.
func (b *classCredits) apply() {
	for _, a := range b.accounts {
		rates := make([]allocator.Rate, len(a.balances))
		for k, balance := range a.balances {
			rates[k] = scaleSigned(a.budget.Doc.Spec.Budget, balance.Truncate(creditGrain), repayTicks*b.node.Tick)
		}
		a.budget.SetCredits(rates)
	}
}

// scaleSigned returns x*part/whole, rounded toward zero. Only part may be negative.
func scaleSigned[X, P ~int64](x X, part, whole P) X {
	if part < 0 {
		return -scaleSigned(x, -part, whole)
	}
	return X(wide.MulDiv(int64(x), int64(part), int64(whole), 1<<62))
}
