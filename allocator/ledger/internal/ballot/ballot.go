// Package ballot encodes and decodes the takeover votes that a node sends in its gossip row.
// Package takeover decides the votes, and package entitlement counts them. It has no state.
package ballot

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Vote is a node's takeover vote on another member, which its rows carry. The numbers are part of
// the wire format.
type Vote uint8

// The votes.
const (
	NoVote Vote = iota
	Alive       // the member may use the part of its capacity that is subject to takeover
	Gone        // other nodes may take over that part of the member's capacity
	Left        // the member stopped as planned: other nodes may use its entire base
)

// String names the vote for logs and metrics.
func (v Vote) String() string { return [...]string{"none", "alive", "gone", "left"}[v&3] }

// Ballot holds a node's votes. It is the extension field of a row with TagTakeover:
//
//	flags       one byte
//	loan term   one byte, only with flagShort: 1 to 255, in 256ths of the row's term
//	exceptions  the rest
//
// A node's seat is its index in the roster of the row's epoch followed by the parent epoch's
// roster. By default, a seat in the first roster is voted Alive, and a seat in the second gets no
// vote. Each exception to that default is the varint 4*(seats skipped) + vote. With flagBitmap, the
// rest is instead one bit for each seat, lowest first, and the two high bits of flags are the vote.
type Ballot []byte

// The flags.
const (
	// Busy asks idle peers to keep sending rows at the full rate, because the publisher needs its
	// takeover votes renewed promptly. It is set while the publisher has demand, has delegated
	// capacity to proxies, or is about to lose its majority.
	Busy = 1 << iota
	Leaving
	HandedOver
	flagShort
	flagBitmap
	// Final accompanies HandedOver, and promises that the next restart is no quick one.
	Final

	bitmapVoteShift = 6
)

// FullTerm is the loan duration of a row whose loans are not shortened. Loan durations are given in
// 256ths of the row's term.
const FullTerm = 256

// Exception is a vote that differs from the default vote for its roster position (seat); see
// [Ballot].
type Exception struct {
	Seat int
	Vote Vote
}

// New encodes a ballot. The exceptions must be sorted by seat.
func New(flags byte, loanTerm int, list []Exception) Ballot {
	b := append(make(Ballot, 0, 8), flags)
	if loanTerm < FullTerm {
		b = append(b, byte(loanTerm))
		b[0] |= flagShort
	}
	head, next := len(b), 0
	for _, x := range list {
		b = binary.AppendUvarint(b, uint64(x.Seat-next)<<2|uint64(x.Vote))
		next = x.Seat + 1
	}
	size := head + (next+7)/8
	if size >= len(b) || slices.ContainsFunc(list, func(x Exception) bool { return x.Vote != list[0].Vote }) {
		return b
	}
	b[0] |= flagBitmap | byte(list[0].Vote)<<bitmapVoteShift
	clear(b[head:])
	for _, x := range list {
		b[head+x.Seat/8] |= 1 << (x.Seat % 8)
	}
	return b[:size]
}

// Has reports whether the flag is set.
func (b Ballot) Has(flag byte) bool { return len(b) > 0 && b[0]&flag != 0 }

// LoanTerm returns how long the loans in the ballot's row last, given that row's full term. The
// ballot may shorten them.
func (b Ballot) LoanTerm(term time.Duration) time.Duration {
	if !b.Has(flagShort) || len(b) < 2 {
		return term
	}
	return PartOfTerm(term, int(b[1]))
}

// PartOfTerm returns n 256ths of term.
func PartOfTerm(term time.Duration, n int) time.Duration { return term * time.Duration(n) / FullTerm }

// Each calls visit for each non-default vote of a ballot published under epoch e, and reports
// whether the ballot is well formed.
func (b Ballot) Each(e *model.Epoch, visit func(k int, v Vote)) bool {
	head := min(1, len(b))
	if b.Has(flagShort) {
		head++
	}
	if len(b) < head {
		return false
	}
	rest := b[head:]
	seated := func(seat uint64, v Vote) bool {
		switch members := uint64(len(e.Roster)); {
		case seat < members:
			visit(e.Roster[seat], v)
		case seat-members < uint64(len(e.ParentRoster)):
			visit(e.ParentRoster[seat-members], v)
		default:
			return false
		}
		return true
	}
	if b.Has(flagBitmap) {
		for seat := range uint64(8 * len(rest)) {
			if rest[seat/8]>>(seat%8)&1 == 1 && !seated(seat, Vote(b[0]>>bitmapVoteShift)) {
				return false
			}
		}
		return true
	}
	for seat := uint64(0); len(rest) > 0; seat++ {
		x, n := binary.Uvarint(rest)
		if seat += x >> 2; n <= 0 || !seated(seat, Vote(x&3)) {
			return false
		}
		rest = rest[n:]
	}
	return true
}

// WellFormed reports whether b can be decoded with the rosters of epoch e.
func (b Ballot) WellFormed(e *model.Epoch) bool { return len(b) == 0 || b.Each(e, func(int, Vote) {}) }

// On returns the vote on node k in a ballot published under epoch e.
func (b Ballot) On(e *model.Epoch, k int) (vote Vote) {
	if len(b) > 0 && e.Position(k) >= 0 {
		vote = Alive
	}
	b.Each(e, func(id int, v Vote) {
		if id == k {
			vote = v
		}
	})
	return vote
}
