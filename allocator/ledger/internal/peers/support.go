package peers

// Support is the extension field in which a steady node describes the pending config epoch of its
// row (see package epochchain). It is empty in the rows of all other nodes.
//
// It is a bitmap, least significant bit first. Bit 0 is always set. Bit 1+i is set if the publisher
// supports the use of the epoch's budget i before the epoch is activated. Missing bytes are zero.
type Support []byte

// NewSupport returns the field of a steady node that supports the budgets at the given positions,
// which must be sorted.
func NewSupport(budgets []int) Support {
	s := Support{1}
	for _, i := range budgets {
		for len(s) <= (1+i)/8 {
			s = append(s, 0)
		}
		s[(1+i)/8] |= 1 << ((1 + i) % 8)
	}
	return s
}

// Steady reports whether the publisher is steady.
func (s Support) Steady() bool { return s.bit(0) }

// Covers reports whether the publisher supports the budget at position i.
func (s Support) Covers(i int) bool { return s.bit(1 + i) }

func (s Support) bit(n int) bool { return n/8 < len(s) && s[n/8]>>(n%8)&1 == 1 }
