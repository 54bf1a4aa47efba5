package wire

// setWords bounds a Set. It has room for more members than a cluster is designed for.
const setWords = 16

// Set is a set of members, each given by its index in the sorted roster. It ignores an index that is out of range.
type Set [setWords]uint64

// Add adds a member.
func (s *Set) Add(index int) {
	if index < 64*setWords {
		s[index/64] |= 1 << (index % 64)
	}
}

// Has reports whether a member is in the set.
func (s *Set) Has(index int) bool {
	return index >= 0 && index < 64*setWords && s[index/64]>>(index%64)&1 != 0
}

// Remove removes a member.
func (s *Set) Remove(index int) {
	if index < 64*setWords {
		s[index/64] &^= 1 << (index % 64)
	}
}

// code leaves out the words after the last member, so that an empty set takes one byte.
func (s *Set) code(c *Coder) {
	words := len(s)
	for words > 0 && s[words-1] == 0 {
		words--
	}
	c.Int(&words, len(s))
	for i := range words {
		c.word(&s[i])
	}
}

// Support says where the sender's part of each conserved limit goes; see replication/support.go. It
// accompanies each hello.
type Support struct {
	Roster  uint64 // a hash of the members' names, to which the sets refer
	HasPart bool
	// Skips lists the members to which the sender does not give its part. For each slot, the part goes to
	// the first of the others.
	Skips Set
	// Stopped lists the members that have stopped gracefully, as far as the sender knows.
	Stopped Set
}

// Code reads or writes the item. A reader must pass a zero Support.
func (s *Support) Code(c *Coder) {
	c.word(&s.Roster)
	c.flag(&s.HasPart)
	s.Skips.code(c)
	s.Stopped.code(c)
}
