package spending

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/money"
)

// NoPrices is the reason for the calls at a node without prices.
const NoPrices = "no_prices"

// Limits on notes, whose text may come from a client. Further notes are counted as [Other].
const (
	maxNotes     = 8 // per list
	maxNoteBytes = 64
)

// Note counts the calls to which a remark applies.
type Note struct {
	Text  string `json:"reason"`
	Calls int64  `json:"calls"`
}

// Notes is a list sorted by text.
type Notes []Note

func (n *Notes) add(text string, calls int64) {
	at, found := slices.BinarySearchFunc(*n, text, func(have Note, text string) int { return cmp.Compare(have.Text, text) })
	switch {
	case found:
		(*n)[at].Calls = money.Add((*n)[at].Calls, calls)
	case text != Other && n.full():
		n.add(Other, calls)
	default:
		*n = slices.Insert(*n, at, Note{text, calls})
	}
}

func (n Notes) full() bool {
	return len(n) > maxNotes || len(n) == maxNotes && !slices.Contains(n.Texts(), Other)
}

func (n *Notes) addAll(more Notes) {
	for _, note := range more {
		n.add(note.Text, note.Calls)
	}
}

func (n *Notes) subtract(some Notes) {
	for _, note := range some {
		at := slices.Index(n.Texts(), note.Text)
		if at < 0 {
			at = slices.Index(n.Texts(), Other)
		}
		if at >= 0 {
			(*n)[at].Calls -= note.Calls
		}
	}
	*n = slices.DeleteFunc(*n, func(note Note) bool { return note.Calls <= 0 })
}

// Texts returns the texts without their counts.
func (n Notes) Texts() (texts []string) {
	for _, note := range n {
		texts = append(texts, note.Text)
	}
	return texts
}

// noteText shortens a text, and makes it safe for CSV and terminals.
func noteText(text string) string {
	if len(text) > maxNoteBytes {
		text = strings.Clone(text[:maxNoteBytes])
	}
	return strings.Map(func(c rune) rune {
		isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'
		isDigit := '0' <= c && c <= '9'
		if isLetter || isDigit || strings.ContainsRune(":/.-()", c) {
			return c
		}
		return '_'
	}, text)
}

// Limits of the notes in a node's status.
const (
	recentFor = 24 * time.Hour
	maxRecent = 32
)

// recentNotes holds when each note last applied at this node. It has its own lock, so that the
// status never waits for a bill to be encoded.
type recentNotes struct {
	mu   sync.Mutex
	last map[recentNote]time.Time
}

type recentNote struct {
	model, text string
	ignored     bool
}

func (r *recentNotes) add(now time.Time, l *Line) {
	for _, note := range l.Reasons {
		if note.Text != NoPrices {
			r.put(now, recentNote{noteText(l.Model), note.Text, false})
		}
	}
	for _, note := range l.Ignored {
		r.put(now, recentNote{noteText(l.Model), note.Text, true})
	}
}

func (r *recentNotes) put(now time.Time, n recentNote) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[n] = now
	if len(r.last) > maxRecent {
		delete(r.last, slices.MinFunc(slices.Collect(maps.Keys(r.last)), func(a, b recentNote) int { return r.last[a].Compare(r.last[b]) }))
	}
}

// Unpriced describes what this process could not price in the last day, by model.
func (b *Store) Unpriced(now time.Time) (lines []string) {
	b.recent.mu.Lock()
	defer b.recent.mu.Unlock()
	groups := map[recentNote][]string{}
	for n, at := range b.recent.last {
		group := (recentNote{model: n.model, ignored: n.ignored})
		if now.Sub(at) < recentFor {
			groups[group] = append(groups[group], n.text)
		}
	}
	for group, texts := range groups {
		format := "%s: there is no price for %s; subak usage lists the calls"
		slices.Sort(texts)
		if group.ignored {
			format = "%s: the bill ignores %s in prices.file"
		}
		lines = append(lines, fmt.Sprintf(format, group.model, strings.Join(texts, ", ")))
	}
	slices.Sort(lines)
	return lines
}
