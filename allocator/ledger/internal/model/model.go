// Package model defines the values that the ledger's components share: config epochs, sets of
// nodes, loans, and the arithmetic of loan terms. Nodes are identified by their ID in the ledger's
// directory. The package has no state, and an Epoch may be shared.
package model

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
)

// Special values of the lease clock.
const (
	Never   = math.MinInt64 / 4 // earlier than every real time, but large enough that subtracting from it does not overflow
	Forever = math.MaxInt64
)

// MaxRate bounds every amount and every sum of amounts in a row or epoch.
const MaxRate allocator.Rate = 1 << 62

// Config is the part of ledger.Config that the rules read.
type Config struct {
	Self              int
	Term, Live, Guard time.Duration
	EpsPPM            int64
}

// LeaseWait returns how long this node must wait until a loan or vote that has already started has
// expired on every clock: term*(1+eps) + guard, rounded up (rule "drift-margin").
func (c *Config) LeaseWait(term time.Duration) int64 {
	t := int64(term)
	//mutant:drift-margin set 0 at 2
	return t + (t*c.EpsPPM+999_999)/1_000_000 + int64(c.Guard)
}

// TermEnd returns when this node must stop relying on a peer's loan or vote. sent is when this node
// sent the row that the peer acknowledged, and granted is the peer's term (rules "term-from-send"
// and "shorter-term").
func (c *Config) TermEnd(sent int64, granted time.Duration) int64 {
	//mutant:shorter-term set #1
	term := min(c.Term, granted)
	return sent + int64(term-c.Guard)
}

// Ahead returns at if that is after now, and otherwise Forever.
func Ahead(now, at int64) int64 {
	if at > now {
		return at
	}
	return Forever
}

// Loan is a part of a node's base that it leases to another node.
type Loan struct {
	To     int
	Amount allocator.Rate
}

// Release is a borrower's promise to use at most Amount of a loan, which returns capacity early
// (rule "release"). It covers the loans that the lender published before receiving the borrower's
// gossip row number Seq. Seq 0 means no release.
type Release struct {
	Seq    uint64
	Amount allocator.Rate
}

// Set is a set of nodes, indexed by node ID.
type Set []bool

// Has reports whether k is in the set.
func (s Set) Has(k int) bool { return k < len(s) && s[k] }

// Add puts the nodes into the set.
func (s *Set) Add(nodes ...int) {
	for _, k := range nodes {
		for k >= len(*s) {
			*s = append(*s, false)
		}
		(*s)[k] = true
	}
}

// Count returns the number of nodes in the set.
func (s Set) Count() (n int) {
	for _, in := range s {
		if in {
			n++
		}
	}
	return n
}

// AddSat returns a+b, saturating instead of overflowing. Both must be at least 0.
func AddSat(a, b allocator.Rate) allocator.Rate {
	//mutant:own-base-only set true
	if s := a + b; s >= 0 {
		return s
	}
	return 1<<63 - 1
}

// Fraction is x*part/whole, rounded down, for part <= whole.
func Fraction(x, part, whole allocator.Rate) allocator.Rate {
	if part == 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(x), uint64(part))
	q, _ := bits.Div64(hi, lo, uint64(whole))
	return allocator.Rate(q)
}

// Sized returns s with length n and zero elements, reusing its memory.
func Sized[T any](s []T, n int) []T {
	s = slices.Grow(s[:0], n)[:n]
	clear(s)
	return s
}
