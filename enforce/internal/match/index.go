package match

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// Index finds the entries whose glob pattern may match a text, such as the rules for a host, without
// testing the other entries. An entry is a number, and may have several patterns.
//
// A pattern without a star is stored under its text. Any other is stored under its suffix, the text
// after its last star. Each group of entries links to the group of the next shorter suffix, and the
// last link leads to the patterns that end with a star. A lookup therefore finds only the most
// specific group, and then merges the few groups of that chain. Storing the merged lists instead
// would take quadratic memory.
//
// Matching against thousands of rules for different hosts thus takes no longer than against one. That does not
// hold for patterns that end with a star, or in nginx and HAProxy with quotas, which have no such index.
//
// The work of a lookup is bounded by the longest pattern, however long the text is.
type Index struct {
	exact, bySuffix map[string]*Candidates
	lengths         []suffixLength // longest first
	rest            Candidates
}

// suffixLength describes the suffixes of one length. Nearly all suffixes begin with a dot, so their
// first bytes rule out most lengths without a map lookup.
type suffixLength struct {
	bytes  int
	begins [256]bool
}

// Candidates are the entries that may match one text. The caller must still test each.
type Candidates struct {
	entries []int // increasing
	wider   *Candidates
}

// NewIndex returns the index of the entries 0 to count-1.
func NewIndex(count int, patternsOf func(entry int) []string) *Index {
	x := &Index{exact: map[string]*Candidates{}, bySuffix: map[string]*Candidates{}}
	for entry := range count {
		for _, pattern := range patternsOf(entry) {
			if c := x.groupOf(pattern); len(c.entries) == 0 || c.entries[len(c.entries)-1] != entry {
				c.entries = append(c.entries, entry)
			}
		}
	}
	for suffix := range x.bySuffix {
		at, found := slices.BinarySearchFunc(x.lengths, len(suffix), func(l suffixLength, n int) int { return cmp.Compare(n, l.bytes) })
		if !found {
			x.lengths = slices.Insert(x.lengths, at, suffixLength{bytes: len(suffix)})
		}
		x.lengths[at].begins[suffix[0]] = true
	}
	for suffix, c := range x.bySuffix {
		c.wider = x.longestSuffix(suffix[1:])
	}
	for text, c := range x.exact {
		c.wider = x.longestSuffix(text)
	}
	return x
}

// Indexable reports whether an Index finds a pattern without testing it for every text.
func Indexable(pattern string) bool { return pattern != "" && !strings.HasSuffix(pattern, "*") }

func (x *Index) groupOf(pattern string) *Candidates {
	if !Indexable(pattern) {
		return &x.rest
	}
	groups := x.exact
	if star := strings.LastIndexByte(pattern, '*'); star >= 0 {
		groups, pattern = x.bySuffix, pattern[star+1:]
	}
	if groups[pattern] == nil {
		groups[pattern] = &Candidates{}
	}
	return groups[pattern]
}

// Find returns the candidates for a text. It does not allocate.
func (x *Index) Find(text string) *Candidates {
	if c := x.exact[text]; c != nil {
		return c
	}
	return x.longestSuffix(text)
}

func (x *Index) longestSuffix(text string) *Candidates {
	for i := range x.lengths {
		l := &x.lengths[i]
		if at := len(text) - l.bytes; at >= 0 && l.begins[text[at]] {
			if c := x.bySuffix[text[at:]]; c != nil {
				return c
			}
		}
	}
	return &x.rest
}

// All yields each candidate once, in increasing order.
func (c *Candidates) All(yield func(entry int) bool) {
	for run := c.From(0); len(run) > 0; run = c.From(run[len(run)-1] + 1) {
		for _, entry := range run {
			if !yield(entry) {
				return
			}
		}
	}
}

// From returns the next candidates that are at least from, in increasing order: as many as follow
// each other in one group. The result is empty if there are none.
func (c *Candidates) From(from int) (run []int) {
	other := math.MaxInt // the first candidate of the other groups
	for ; c != nil; c = c.wider {
		switch rest := c.entries[countBelow(c.entries, from):]; {
		case len(rest) == 0:
		case len(run) == 0:
			run = rest
		case rest[0] < run[0]:
			run, other = rest, run[0]
		default:
			other = min(other, rest[0])
		}
	}
	if other < math.MaxInt {
		run = run[:countBelow(run, other+1)]
	}
	return run
}

func countBelow(sorted []int, limit int) int {
	switch {
	case len(sorted) == 0 || sorted[0] >= limit:
		return 0
	case sorted[len(sorted)-1] < limit:
		return len(sorted)
	}
	n, _ := slices.BinarySearch(sorted, limit)
	return n
}

// Reset makes c empty, and keeps its memory.
func (c *Candidates) Reset() { c.entries, c.wider = c.entries[:0], nil }

// Add adds an entry, which must be above those that c has.
func (c *Candidates) Add(entry int) { c.entries = append(c.entries, entry) }
