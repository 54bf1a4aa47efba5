package allocator

// The remainders depend on client demand, so an adversary can choose them. Selecting the largest
// among more than fewCells (see selectFew) therefore uses radix selection: one counting pass per
// fixed-width digit, most significant first, each over the candidates that the previous pass left.
// The word width bounds the number of passes for any input; unlike quickselect, there is no pivot
// to attack.
const (
	wideBits = 10
	// A set of at most smallSet candidates is sorted by insertion sort instead.
	smallSet = 12
)

// selectLargest chooses the count largest values of rem, with ties going to the lower index. The
// chosen values are exactly those >= threshold before index cut, and those > threshold from cut on.
// All of rem must be below 2^63; count must be at least 1 and below len(rem).
func (s *scratch) selectLargest(rem []uint64, count uint64) (threshold uint64, cut int) {
	const shift = 63 - wideBits
	digit, count, all := s.wideDigit(rem, shift, count)
	threshold = digit << shift
	if all {
		return threshold, len(rem)
	}
	pick := s.keepDigit(s.pick, rem, shift, digit)
	threshold, take, ties := s.nthLargest(pick, shift, count)
	if take == ties {
		return threshold, len(rem)
	}
	for i, r := range rem {
		if r == threshold {
			if take--; take == 0 {
				return threshold, i + 1
			}
		}
	}
	panic("allocator: fewer ties than counted")
}

// wideDigit is one radix selection pass. It compares the values of rem by one digit only (wideBits
// bits, starting at bit shift), and returns the digit of the count-th largest value. chosen is how
// many values with that digit are among the count largest, and all reports whether every value with
// that digit is.
func (s *scratch) wideDigit(rem []uint64, shift uint, count uint64) (digit, chosen uint64, all bool) {
	s.passes++
	var hist [1 << wideBits]uint32 // on the stack: as a field of scratch, it would take memory once per budget
	for _, r := range rem {
		hist[r>>(shift&63)&(1<<wideBits-1)]++
	}
	j := len(hist) - 1
	for j > 0 && uint64(hist[j]) < count {
		count -= uint64(hist[j])
		j--
	}
	return uint64(j), count, uint64(hist[j]) == count
}

// keepDigit copies the values of set whose digit at shift equals digit to out, in order. out may be
// set itself.
func (s *scratch) keepDigit(out, set []uint64, shift uint, digit uint64) []uint64 {
	s.passes++
	return withDigit(out[:len(set)], set, shift, digit)
}

//go:noinline
func withDigit(out, set []uint64, shift uint, digit uint64) []uint64 {
	found := 0
	for _, r := range set {
		out[found] = r
		found += isZero((r>>(shift&63) ^ digit) & (1<<wideBits - 1))
	}
	return out[:found]
}

// nthLargest returns the count-th largest element of set, whose elements must be equal in all bits
// from shift up. ties is the number of elements equal to nth, and take is how many of the ties are
// among the count largest. It reorders set.
func (s *scratch) nthLargest(set []uint64, shift uint, count uint64) (nth uint64, take, ties int) {
	for len(set) > smallSet && shift > 0 {
		shift -= min(shift, wideBits)
		var digit uint64
		digit, count, _ = s.wideDigit(set, shift, count)
		set = s.keepDigit(set, set, shift, digit)
	}
	if shift > 0 {
		sortDescending(set)
	}
	nth = set[count-1]
	for i, r := range set {
		if r == nth {
			ties++
			if uint64(i) < count {
				take++
			}
		}
	}
	return nth, take, ties
}

// sortDescending sorts a set of at most smallSet elements.
func sortDescending(set []uint64) {
	for i := 1; i < len(set); i++ {
		x := set[i]
		j := i
		for ; j > 0 && set[j-1] < x; j-- {
			set[j] = set[j-1]
		}
		set[j] = x
	}
}

// isZero is 1 if x is 0, else 0, without a branch; x must be below 2^63.
func isZero(x uint64) int { return int((x - 1) >> 63) }
