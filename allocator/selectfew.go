package allocator

import "math/bits"

// This file selects the largest remainders among at most 64 cells. A cycle over few cells spends
// more time on selection than on arithmetic, and mispredicted branches cost more than either, so
// this code has almost no branches.
//
// It is a radix selection by single bits over the leading digit of every remainder. Sets of cells
// are 64-bit words. There is one "plane" for each bit of the digit: the set of cells whose
// remainder has that bit set. From the top plane down, each plane splits the undecided cells in
// two. Only cells with equal digits are then compared in full.

const (
	// fewCells is the maximum number of cells for selectFew.
	fewCells = 64
	// lowBits is the lowest bit of each byte of a word.
	lowBits = 0x0101010101010101
)

// selectFew chooses the count largest of the first n values of rem, with ties going to the lower
// index, and returns them as a set: bit i is cell i. All of rem must be below 2^63, n at most
// fewCells, and count at least 1 and below n. The length of rem must be a multiple of 8; entries
// from n on are ignored.
//
// It takes O(n) steps, or O(n^2) if different remainders share their first 7 bits. Since n is at
// most fewCells, that is still no more than selectLargest takes for the same input.
//
//go:noinline
func selectFew(rem []uint64, n int, count uint64) (chosen uint64) {
	var p6, p5, p4, p3, p2, p1, p0 uint64
	// w holds the leading digits (bits 56 to 62) of 8 cells, one per byte. Each bit plane p0 to p6
	// collects one bit of every cell's digit, with cell 8g+j at bit g of byte j. With this layout,
	// one mask extracts a digit bit of all 8 cells at once, and each later iteration shifts the
	// collected bits up by one.
	for at := (n - 1) / 8 * 8; at >= 0; at -= 8 {
		r := (*[8]uint64)(rem[at:])
		w := r[0]>>56 | r[1]>>56<<8 | r[2]>>56<<16 | r[3]>>56<<24 |
			r[4]>>56<<32 | r[5]>>56<<40 | r[6]>>56<<48 | r[7]>>56<<56
		if at+8 > n {
			w &= 1<<(n%8*8) - 1
		}
		p6 = p6*2 + w>>6&lowBits
		p5 = p5*2 + w>>5&lowBits
		p4 = p4*2 + w>>4&lowBits
		p3 = p3*2 + w>>3&lowBits
		p2 = p2*2 + w>>2&lowBits
		p1 = p1*2 + w>>1&lowBits
		p0 = p0*2 + w&lowBits
	}
	s := halving{open: ^uint64(0), count: int64(count)}
	s = s.by(p6).by(p5).by(p4).by(p3).by(p2).by(p1).by(p0)
	if int64(bits.OnesCount64(s.open)) == s.count {
		return transpose(s.chosen | s.open)
	}

	cells := uint64(1)<<n - 1 // masks out the padding cells (n and above), which were treated as having digit 0
	return transpose(s.chosen) | largestOf(rem, transpose(s.open)&cells, int(s.count))
}

// halving is a selection in progress: the cells already chosen, the undecided (open) cells, and how
// many of the open cells remain to be chosen.
type halving struct {
	chosen, open uint64
	count        int64
}

// by applies one bit of the radix selection. plane is the set of cells that have the bit set, and
// so are larger. If enough open cells are in plane, the other open cells are rejected. Otherwise
// all open cells in plane are chosen. The condition is repeated three times so that each assignment
// compiles to a conditional move.
func (s halving) by(plane uint64) halving {
	high := s.open & plane
	next := halving{s.chosen | high, s.open &^ plane, s.count - int64(bits.OnesCount64(high))}
	enough := next.count <= 0
	if enough {
		next.count = s.count
	}
	if enough {
		next.open = high
	}
	if enough {
		next.chosen = s.chosen
	}
	return next
}

// transpose swaps the bits 8g+j and 8j+g for all g and j, which transposes an 8x8 bit matrix. It
// swaps single bits within 2x2 blocks, then blocks within larger blocks.
func transpose(x uint64) uint64 {
	t := (x ^ x>>7) & 0x00aa00aa00aa00aa
	x ^= t ^ t<<7
	t = (x ^ x>>14) & 0x0000cccc0000cccc
	x ^= t ^ t<<14
	t = (x ^ x>>28) & 0x00000000f0f0f0f0
	return x ^ t ^ t<<28
}

// largestOf chooses count cells of set with the largest remainders, ties to the
// lower index. The set must have that many.
func largestOf(rem []uint64, set uint64, count int) (chosen uint64) {
	for count > 0 {
		var best, ties uint64
		for rest := set; rest != 0; rest &= rest - 1 {
			r := rem[bits.TrailingZeros64(rest)]
			if r > best {
				best, ties = r, 0
			}
			if r == best {
				ties |= rest & -rest
			}
		}
		if ties == 0 {
			panic("allocator: fewer candidates than counted")
		}
		set &^= ties
		for ; ties != 0 && count > 0; ties &= ties - 1 {
			chosen |= ties & -ties
			count--
		}
	}
	return chosen
}

// bumpSet adds one to every cell of set.
//
//go:noinline
func bumpSet(out []Rate, set uint64) {
	for i := range out {
		out[i] += Rate(set & 1)
		set >>= 1
	}
}
