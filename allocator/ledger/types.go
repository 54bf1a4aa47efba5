package ledger

import (
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
)

// These types are declared by the components that own their rules, and are part of the ledger's API.
type (
	// EpochID orders config epochs: by Version, then by Hash.
	EpochID = model.EpochID
	// BudgetBase says how a config epoch divides one budget among the members.
	BudgetBase = model.Budget
	// Heard identifies one row by its publisher's incarnation (Inc) and sequence number (Seq).
	Heard = peers.Heard
	// Step is one interval of a rate schedule: Rate applies while the lease clock is before Until.
	Step = loanbook.Step
	// Pressure is additional information about one budget's load that a node reports with its demand.
	Pressure = loanbook.Pressure
	// Pending summarizes the epochs that a node has adopted since its last activation. It exists only
	// while the node is steady: all those epochs are children of the active one, keep its members and
	// weights, and declare no node dead (rule "steady"). A steady node can resume its ceilings after a
	// restart, and serve added budgets, although an unreachable member keeps the change from being
	// activated.
	Pending = epochchain.Steady
	// Vote is a node's takeover vote on another member.
	Vote = ballot.Vote
)

// The votes.
const (
	NoVote = ballot.NoVote
	Alive  = ballot.Alive
	Gone   = ballot.Gone
	Left   = ballot.Left
)
