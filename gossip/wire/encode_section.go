package wire

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// pair is a loan or a cap (release) that is being encoded.
type pair struct {
	ref    int
	seq    uint64 // 0 for a loan
	amount allocator.Rate
}

// putSections encodes all sections of r.
func (e *Encoder) putSections(r *ledger.Row, n *refTable, self int) error {
	e.sections, e.base = e.sections[:0], 0
	for i := range r.Sections {
		if err := e.putSection(r, n, self, &r.Sections[i]); err != nil {
			return err
		}
	}
	return nil
}

// putSection appends the encoding of s, which holds one budget's data in the gossip row r.
func (e *Encoder) putSection(r *ledger.Row, n *refTable, self int, s *ledger.Section) error {
	k := len(s.Demand)
	if k < 1 || k > MaxClasses {
		return malformed(ReasonLength, "demand")
	}
	shape, mask := uint64(k)<<2, uint64(changedCeiling|changedDemand)
	if len(s.Loans) > 0 {
		shape, mask = shape|hasLoans, mask|changedLoans
	}
	if len(s.Caps) > 0 {
		shape, mask = shape|hasCaps, mask|changedCaps
	}
	e.sections = binary.AppendUvarint(e.sections, shape)
	return e.putParts(r, n, self, s, mask)
}

// putParts appends the fields of section s (ceiling, demand, loans, releases) whose bits are set in
// mask.
func (e *Encoder) putParts(r *ledger.Row, n *refTable, self int, s *ledger.Section, mask uint64) (err error) {
	if mask&changedCeiling != 0 {
		if s.Ceiling < 0 || s.Ceiling > MaxValue {
			return malformed(ReasonRange, "ceiling")
		}
		e.sections = binary.AppendUvarint(e.sections, uint64(s.Ceiling))
	}
	if mask&changedDemand != 0 {
		e.sections, err = appendDemand(e.sections, s.Demand)
	}
	if err == nil && mask&changedLoans != 0 {
		err = e.putLoans(n, self, s.Loans)
	}
	if err == nil && mask&changedCaps != 0 {
		err = e.putCaps(r, n, self, s.Caps)
	}
	return err
}

func appendDemand(b []byte, demand []allocator.Rate) ([]byte, error) {
	for _, d := range demand {
		if d < 0 || d > MaxValue || d%ledger.DemandGrain != 0 {
			return b, malformed(ReasonRange, "demand")
		}
		b = binary.AppendUvarint(b, uint64(d/ledger.DemandGrain))
	}
	return b, nil
}

// Flag bits in the first varint (the shape) of an encoded section. The higher bits hold the number
// of classes.
const (
	hasCaps  = 1
	hasLoans = 2
)

func (e *Encoder) putLoans(n *refTable, self int, loans []ledger.Loan) error {
	e.pairs = e.pairs[:0]
	for _, loan := range loans {
		if loan.Amount <= 0 || loan.Amount > MaxValue {
			return malformed(ReasonRange, "loans")
		}
		e.pairs = append(e.pairs, pair{ref: e.ref(n, loan.To), amount: loan.Amount})
	}
	return e.putPairs(0, self, "loans")
}

func (e *Encoder) putCaps(r *ledger.Row, n *refTable, self int, caps []ledger.Cap) error {
	e.pairs = e.pairs[:0]
	for _, c := range caps {
		if c.Amount < 0 || c.Amount > MaxValue || c.Seq == 0 || c.Seq > MaxValue {
			return malformed(ReasonRange, "caps")
		}
		e.pairs = append(e.pairs, pair{ref: e.ref(n, c.Lender), seq: c.Seq, amount: c.Amount})
	}
	return e.putPairs(r.Seq, self, "caps")
}

// putAmount appends the amount of a loan or cap. In a delta it omits low-order zero bytes, which
// are common because loans are multiples of a power of two.
func (e *Encoder) putAmount(a allocator.Rate) {
	v := uint64(a)
	if e.base != 0 {
		zeros := uint64(min(bits.TrailingZeros64(v)/8, amountShifts-1))
		v = v>>(8*zeros)*amountShifts + zeros
	}
	e.sections = binary.AppendUvarint(e.sections, v)
}

// amountShifts is the number of ways to encode a loan or release amount in a delta: with 0 to 3
// low-order zero bytes omitted. The encoding multiplies the amount by amountShifts, which still
// fits in 64 bits for amounts up to MaxValue.
const amountShifts = 4

// putPairs appends the loans or releases in e.pairs, for the row with sequence number seq. It sorts
// them by the node's index in the packet (ref), because the order of NodeIDs differs between
// processes. It returns an error if a node occurs twice or is the publisher.
func (e *Encoder) putPairs(seq uint64, self int, field string) error {
	slices.SortFunc(e.pairs, func(a, b pair) int { return cmp.Compare(a.ref, b.ref) })
	e.sections = binary.AppendUvarint(e.sections, uint64(len(e.pairs)))
	for i, p := range e.pairs {
		if p.ref == self || i > 0 && p.ref == e.pairs[i-1].ref {
			return malformed(ReasonOrder, field)
		}
		e.sections = binary.AppendUvarint(e.sections, uint64(p.ref))
		if p.seq != 0 {
			e.sections = binary.AppendUvarint(e.sections, zigzag(seq, p.seq))
		}
		e.putAmount(p.amount)
	}
	return nil
}
