// Package ballot writes and reads a node's votes as bytes of a row. It has no state.
package ballot

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// Vote is what a row says of another member, numbered as ledger.Vote.
type Vote uint8

// The votes.
const (
	NoVote Vote = iota
	Alive       // the member may use its soft part
	Gone        // the others may use its soft part
	Left        // it has handed over: the others may use its whole base
)

// Ballot is the part of a row with TagTakeover:
//
//	flags       one byte
//	loan term   one byte, only with flagShort: 1 to 255, in 256ths of the row's term
//	exceptions  the rest
//
// Nodes are numbered by seat: the roster of the row's epoch, then its parent's roster.
// Without an exception, a seat of the first is voted Alive and one of the second gets no
// vote. Each exception is the varint 4*(seats skipped) + vote. With flagBitmap, the rest
// is instead one bit for each seat, lowest first, and the flags' two high bits are the vote.
type Ballot []byte

// The flags.
const (
	// Busy asks peers not to send fewer rows while they are idle, because the publisher
	// has demand or quotas, or its tenure is about to end.
	Busy = 1 << iota
	Leaving
	HandedOver
	flagShort
	flagBitmap

	bitmapVoteShift = 6
)

// FullTerm is the loan term of a row whose loans are not shortened.
const FullTerm = 256

// Exception is the vote on one seat.
type Exception struct {
	Seat int
	Vote Vote
}

// New encodes a ballot. The exceptions ascend by seat.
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

// LoanTerm returns how long the loans of a row with this term last.
func (b Ballot) LoanTerm(term time.Duration) time.Duration {
	if !b.Has(flagShort) || len(b) < 2 {
		return term
	}
	return PartOfTerm(term, int(b[1]))
}

// PartOfTerm returns n 256ths of term.
func PartOfTerm(term time.Duration, n int) time.Duration { return term * time.Duration(n) / FullTerm }

// Each visits the exceptions of a ballot under e, and reports whether it is well formed.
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

// WellFormed reports whether b can be read under e.
func (b Ballot) WellFormed(e *model.Epoch) bool { return len(b) == 0 || b.Each(e, func(int, Vote) {}) }

// On returns the vote on k of a ballot under e.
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
