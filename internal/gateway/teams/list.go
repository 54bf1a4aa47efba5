// Package teams authenticates gateway requests by API key, and maps each key to the team that owns
// it.
//
// A [List] is the immutable content of one key file (list.go). line.go parses a line of the file,
// and placeholder.go rejects text that was not meant as a key. [Keys] holds a listener's current
// list, and [Keys.Take] finds the key in a request and removes it (request.go, copies.go). Both
// types are safe for concurrent use.
//
// Only digests of keys are kept in memory. No error message quotes the file, because a key may have
// been written in the name column.
package teams

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	// FileBytesMax is the maximum size of a key file. It is enough for 40,000 keys given as
	// digests.
	FileBytesMax = 4 << 20
	// WeakBelow is the minimum length of a strong key. Shorter keys can be guessed.
	WeakBelow = 16
)

// Member identifies the team that owns a key.
type Member struct {
	Team string
	// KeyID distinguishes the key from the team's other keys. It reveals nothing about the key's
	// text.
	KeyID string
}

type digest = [sha256.Size]byte

// List holds the keys of all teams.
type List struct {
	salt    digest
	members map[digest]Member // by salted digest; see slot
	keysOf  map[string]int    // number of keys, by team
	// strongLengths marks the lengths, from WeakBelow upwards, that a key in the file may have, and
	// shortestStrong is the smallest of them. When a request is searched for copies of keys, words
	// of any other length need not be hashed.
	strongLengths  [keyBytesMax + 1]bool
	shortestStrong int
	plain          bool   // some line may contain a key in plain text
	sum            digest // see Digest
	// Weak lists the numbers of the lines whose keys are shorter than WeakBelow.
	Weak []int
	// Ignored lists the invalid lines, in file order.
	Ignored []LineError
}

// LineError describes an invalid line of a key file.
type LineError struct {
	Line      int
	What, Fix string
	malformed bool // a syntax error or a conflict, as opposed to a placeholder in a well-formed line
}

func (m *LineError) Error() string { return fmt.Sprintf("line %d %s; fix: %s", m.Line, m.What, m.Fix) }

// entry is a valid line of a key file.
type entry struct {
	line int
	team string
	key  digest
	slot digest
	weak bool
}

// Parse parses lines of the form "team key" or "team sha256:HEX". A word that begins with #, //, --
// or ; starts a comment. Invalid lines are skipped and recorded in Ignored, so that they never
// delay the revocation of another key.
//
// The list is never nil. The error, a [*LineError], means that the text is probably not a key file:
// it has a malformed line and no valid key.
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
	if isDigest(key) { // the key behind a digest may have any length
		from, to = WeakBelow, keyBytesMax
	}
	for n := from; n <= to; n++ {
		l.strongLengths[n], l.shortestStrong = true, min(l.shortestStrong, n)
	}
}

// add adds the entries to the list. It skips a key that is listed for two teams, because either
// team could use it to spend the other's money.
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
			team := strings.Clone(e.team) // a substring would keep the entire file, with its plain keys, in memory
			l.keysOf[team]++
			l.members[e.slot] = Member{team, team + "#" + strconv.Itoa(l.keysOf[team])}
			active = append(active, team+" "+string(e.key[:]))
		}
	}
	slices.Sort(active)
	l.sum = sha256.Sum256([]byte("subak teams\n" + strings.Join(active, "\n")))
}

// Problems returns warnings about ignored lines and weak keys. Lines with the same problem share
// one warning. file is the file name to show.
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

// slot returns the map key for a key's digest, by hashing it with a secret salt. This prevents
// timing attacks: the duration of a lookup does not depend on how close a guess is to a key or its
// digest.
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

// Digest returns a hash that is equal for files that assign the same keys to the same teams,
// regardless of order, comments and formatting. It is one short hash over all keys, so an attacker
// could verify a guess against it only by guessing every key in the file at once.
func (l *List) Digest() uint64 { return binary.BigEndian.Uint64(l.sum[:]) }

// Names returns the teams that have a key, sorted.
func (l *List) Names() []string { return slices.Sorted(maps.Keys(l.keysOf)) }

// List returns the current list, or nil.
func (k *Keys) List() *List { return k.list.Load() }
