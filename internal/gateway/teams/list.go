// Package teams knows whose key a request shows.
//
// A [List] is the content of one key file, and never changes. [Keys] is the list in force at a
// listener. Both are safe for concurrent use. Only digests of keys are kept, and no message of
// this package repeats anything that a line says: a key may stand where a name should.
package teams

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// FileBytesMax is enough for 40,000 digests.
	FileBytesMax = 4 << 20
	// WeakBelow is the length under which a key can be guessed.
	WeakBelow = 16
)

// Member is the owner of a key.
type Member struct {
	Team string
	// KeyID tells the key from the team's others. It says nothing about the key's text.
	KeyID string
}

type digest = [sha256.Size]byte

// List is the keys of all teams.
type List struct {
	salt    digest
	members map[digest]Member // by slot
	keysOf  map[string]int    // by team
	// strongLengths are the lengths, from WeakBelow, that some key may have, and shortestStrong is
	// the least. They spare a request from hashing most of its words.
	strongLengths  [keyBytesMax + 1]bool
	shortestStrong int
	plain          bool   // some line has more than a digest
	sum            digest // see Digest
	// Weak are the numbers of the lines whose keys are shorter than WeakBelow.
	Weak []int
	// Ignored are the lines that give no key, in their order.
	Ignored []LineError
}

// LineError is a line that cannot be used.
type LineError struct {
	Line      int
	What, Fix string
	malformed bool // it is not a name and one more word
}

func (m *LineError) Error() string { return fmt.Sprintf("line %d %s; fix: %s", m.Line, m.What, m.Fix) }

// entry is a line with a key.
type entry struct {
	line int
	team string
	key  digest
	slot digest
	weak bool
}

// Parse reads lines of "team key" or "team sha256:HEX". A word that begins with #, //, -- or ;
// begins a comment. A line that cannot be used is left out and noted in Ignored, so that it
// never delays the revocation of another key.
//
// The list is never nil. The error, a [*LineError], says that this is probably no key file: it has
// a malformed line and no key at all.
func Parse(text string) (*List, error) {
	l := &List{members: map[digest]Member{}, keysOf: map[string]int{}, shortestStrong: keyBytesMax}
	_, _ = rand.Read(l.salt[:]) // it never fails
	var reader lineReader
	var entries []entry
	number := 0
	for line := range strings.Lines(text) {
		number++
		words := wordsOf(line)
		if len(words) == 0 {
			continue
		}
		l.plain = l.plain || len(words) != 2 || !isDigest(words[1])
		if key, m := reader.keyOf(words); m != nil {
			m.Line = number
			l.Ignored = append(l.Ignored, *m)
		} else {
			entries = append(entries, entry{number, words[0], key, l.slot(key), len(words[1]) < WeakBelow})
			l.recordLength(words[1])
		}
	}
	l.add(entries)
	slices.SortFunc(l.Ignored, func(a, b LineError) int { return a.Line - b.Line })
	if i := slices.IndexFunc(l.Ignored, func(m LineError) bool { return m.malformed }); i >= 0 && len(l.members) == 0 {
		return l, &l.Ignored[i]
	}
	return l, nil
}

func (l *List) recordLength(key string) {
	from, to := max(len(key), WeakBelow), len(key)
	if isDigest(key) { // its key may have any length
		from, to = WeakBelow, keyBytesMax
	}
	for n := from; n <= to; n++ {
		l.strongLengths[n], l.shortestStrong = true, min(l.shortestStrong, n)
	}
}

// add leaves out a key that two teams have, because either could spend the other's money with it.
func (l *List) add(entries []entry) {
	var active []string
	first, conflicts := map[digest]entry{}, map[digest]entry{}
	for _, e := range entries {
		if f, seen := first[e.slot]; !seen {
			first[e.slot] = e
		} else if f.team != e.team {
			conflicts[e.slot] = e
		}
	}
	for _, e := range entries {
		if other, shared := conflicts[e.slot]; shared {
			if e.team != first[e.slot].team {
				other = first[e.slot]
			}
			l.Ignored = append(l.Ignored, LineError{
				Line: e.line, What: fmt.Sprintf("has the key of line %d, for another team", other.line),
				Fix: "give each team its own key; subak keygen makes one", malformed: true,
			})
		} else if first[e.slot].line == e.line {
			if e.weak {
				l.Weak = append(l.Weak, e.line)
			}
			team := strings.Clone(e.team) // or the whole text stays in memory, with its keys
			l.keysOf[team]++
			l.members[e.slot] = Member{team, team + "#" + strconv.Itoa(l.keysOf[team])}
			active = append(active, team+" "+string(e.key[:]))
		}
	}
	slices.Sort(active)
	l.sum = sha256.Sum256([]byte("subak teams\n" + strings.Join(active, "\n")))
}

// Problems describes the ignored lines and the weak keys, with one sentence for all lines that
// have the same problem. file is the name to show.
func (l *List) Problems(file string) (problems []string) {
	const sentencesMax = 20
	var kinds []LineError
	lines := map[string][]int{}
	for _, m := range l.Ignored {
		if lines[m.What] = append(lines[m.What], m.Line); len(lines[m.What]) == 1 {
			kinds = append(kinds, m)
		}
	}
	for _, m := range kinds[:min(len(kinds), sentencesMax)] {
		problems = append(problems, describe(file, lines[m.What], "the line is ignored, because it "+m.What, m.Fix))
	}
	if len(l.Weak) > 0 {
		what := fmt.Sprintf("the key works, but a key of fewer than %d characters can be guessed", WeakBelow)
		problems = append(problems, describe(file, l.Weak, what, "replace it with one from subak keygen"))
	}
	return problems
}

func describe(file string, lines []int, what, fix string) string {
	const namedMax = 100
	var others []string
	for _, line := range lines[1:min(len(lines), namedMax)] {
		others = append(others, "line "+strconv.Itoa(line))
	}
	if len(lines) > namedMax {
		others = append(others, fmt.Sprintf("and %d more", len(lines)-namedMax))
	}
	if len(others) > 0 {
		what += " (also " + strings.Join(others, ", ") + ")"
	}
	return fmt.Sprintf("%s:%d: %s; fix: %s", file, lines[0], what, fix)
}

// slot hashes a key's digest with a secret salt. So the time that the map takes to compare slots
// does not depend on how close a guess is to a key, or to its digest.
func (l *List) slot(key digest) digest {
	var both [2 * sha256.Size]byte
	copy(both[:], l.salt[:])
	copy(both[sha256.Size:], key[:])
	return sha256.Sum256(both[:])
}

// Find returns the owner of a key.
func (l *List) Find(key string) (Member, bool) {
	if key == "" || len(key) > keyBytesMax {
		return Member{}, false
	}
	m, ok := l.members[l.slot(sha256.Sum256([]byte(key)))]
	return m, ok
}

// Count returns how many teams and keys there are.
func (l *List) Count() (teams, keys int) { return len(l.keysOf), len(l.members) }

// Has reports whether a team has a key.
func (l *List) Has(team string) bool { return l.keysOf[team] > 0 }

// OnlyDigests reports whether no line of the file has a key in plain text.
func (l *List) OnlyDigests() bool { return !l.plain }

// Digest is equal for files that give the same keys to the same teams, whatever their order,
// comments and spelling. It is one short hash of all keys together, so a guess can be tested
// against it only by guessing every key of the file at once.
func (l *List) Digest() uint64 { return binary.BigEndian.Uint64(l.sum[:]) }
