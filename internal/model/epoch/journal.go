package epoch

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/api"
)

// The journal is encoded as a third stream of an epoch's body, which the ID does not cover. So nodes that make the
// same change at different times still create the same epoch. Nothing is decided from it.

const (
	journalMax      = 10       // entries
	journalLinesMax = 10       // of changes, of commands, and of limits with their effects, in one entry
	journalBytesMax = 64 << 10 // of JSON
)

// Journal lists the latest changes that somebody asked for, newest first. It is never modified in place.
type Journal []Entry

// Author says who made a change.
type Author struct {
	Millis int64  `json:"millis"` // Unix time by the node's clock
	Node   string `json:"node"`
	// By is the command, or the source whose limits were loaded.
	By string `json:"by"`
	// Rollback says how to undo a change that `subak limit` cannot.
	Rollback api.Remedy `json:"-"`
	// UndoPins makes the commands that undo the change pin their values.
	UndoPins bool `json:"-"`
}

// Entry describes one change for operators.
type Entry struct {
	Author
	Changes []string `json:"changes"`
	Undo    []string `json:"undo"`
	// Concurrent marks a change that was merged with others that its author had not seen.
	Concurrent bool `json:"concurrent,omitempty"`
	// Effects may be nil in a stored entry; package migrate/journal then recovers it.
	Effects *api.Effects `json:"effects,omitempty"`
}

// With returns j with an entry for the change from old to fresh, unless that changes no setting.
func (j Journal) With(by Author, old, fresh *Document) Journal {
	if fresh.Auto != nil && old.Auto != nil {
		old = old.Over(fresh)
	}
	differences := Diff(old, fresh)
	e := Entry{Author: by, Undo: limitCommands(old, fresh, by.UndoPins), Effects: &api.Effects{}}
	switch {
	case !old.SamePins(fresh):
		e.Undo, differences = pinCommands(old, fresh), withoutConsequences(differences)
	case slices.ContainsFunc(differences, func(d Difference) bool { return !d.followsLimit() }) || !onlyValuesDiffer(differences, e.Undo):
		e.Undo, e.Effects.UndoIsAdvice = []string{by.Rollback.Line()}, by.Rollback.Advice != ""
	default:
		differences = withoutConsequences(differences)
	}
	differences = slices.Concat(differences, EndedOverrides(old, fresh))
	if e.Changes = DescribeAll(differences); len(e.Changes) == 0 {
		return j
	}
	e.Effects.Limits = effectsOf(old, fresh, differences)
	if len(e.Effects.Limits) > journalLinesMax {
		e.Effects.Limits, e.Effects.Partial = e.Effects.Limits[:journalLinesMax], true
	}
	if more := len(e.Changes) - journalLinesMax; more > 0 {
		e.Changes = append(e.Changes[:journalLinesMax], fmt.Sprintf("and %d more", more))
	}
	return append(Journal{e}, j[:min(len(j), journalMax-1)]...)
}

// withoutConsequences omits what follows from a new limit, such as its reserves and its period.
func withoutConsequences(differences []Difference) []Difference {
	newLimit := map[string]bool{}
	for _, d := range differences {
		newLimit[d.Subject] = newLimit[d.Subject] || d.What == whatLimit
	}
	return slices.DeleteFunc(differences, func(d Difference) bool { return d.What != whatLimit && !d.ofPin && newLimit[d.Subject] })
}

// onlyValuesDiffer reports whether the commands undo every difference, given that each is about a limit.
func onlyValuesDiffer(differences []Difference, commands []string) bool {
	subjects := map[string]bool{}
	for _, d := range differences {
		subjects[d.Subject] = true
	}
	return len(commands) == len(subjects) && 0 < len(commands) && len(commands) <= journalLinesMax
}

// limitCommands returns, for each limit whose values have changed, the command that restores those of old.
func limitCommands(old, fresh *Document, pin bool) []string {
	values := fresh.LimitValues()
	changed := slices.DeleteFunc(old.LimitValues(), func(was LimitValue) bool {
		is, ok := FindLimit(values, was)
		switch {
		case !ok || is.Equal(was): // there is no value to restore
			return true
		case is.Unit != was.Unit || !sameParts(is, was): // `subak limit` cannot restore these
			return true
		}
		// In the command, a name stands for the budget if a key limit has the same name.
		hiddenByBudget := was.KeyLimit != "" && fresh.budget(was.KeyLimit) != nil
		return hiddenByBudget
	})
	if pin {
		return commandsSetting(changed, " --pin")
	}
	return commandsSetting(changed, "")
}

// pinCommands returns the commands that restore the values and the pins of old.
func pinCommands(old, fresh *Document) []string {
	var unpin []string
	var plain, pinned []LimitValue
	values := fresh.LimitValues()
	for _, was := range old.LimitValues() {
		is, exists := FindLimit(values, was)
		_, wasPinned := old.pinOf(was)
		pin, isPinned := fresh.pinOf(was)
		othersPinned := slices.ContainsFunc(old.Pins, func(p Pin) bool { return p.Value.Name() == was.Name() })
		switch {
		case !exists || is.Equal(was) && isPinned == wasPinned:
		case wasPinned:
			pinned = append(pinned, was)
		case isPinned && pin.Deployed.Equal(was) && !othersPinned:
			unpin = append(unpin, pin.UnpinCommand())
		default:
			plain = append(plain, was)
		}
	}
	return slices.Concat(slices.Compact(unpin), commandsSetting(plain, ""), commandsSetting(pinned, " --pin"))
}

// commandsSetting returns one command for each limit. The values of a limit must be adjacent.
func commandsSetting(values []LimitValue, flags string) (commands []string) {
	for i, v := range values {
		if i == 0 || v.Subject() != values[i-1].Subject() {
			commands = append(commands, "subak limit "+shellWord(v.Name()))
		}
		commands[len(commands)-1] += " " + shellWord(v.String())
	}
	for i := range commands {
		commands[i] += flags
	}
	return commands
}

// sameParts reports whether the classes have the same parts of both values, which `subak limit` cannot change.
func sameParts(a, b LimitValue) bool {
	const rounding = 1e-4
	return slices.EqualFunc(a.Reserves, b.Reserves, func(x, y allocator.Rate) bool {
		return math.Abs(float64(x)/float64(a.Rate)-float64(y)/float64(b.Rate)) < rounding
	})
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// DescribeAll returns a line for each difference. It gives tenants' IDs instead of their names, which may be secrets.
func DescribeAll(differences []Difference) (lines []string) {
	for _, d := range differences {
		d.What = cmp.Or(d.public, d.What)
		lines = append(lines, d.String())
	}
	return lines
}

// merged returns j with the entries that only the lost change has.
func (j Journal) merged(lost Journal) Journal {
	out := slices.Clone(j)
	for _, e := range lost {
		if !slices.ContainsFunc(j, func(o Entry) bool { return o.By == e.By && slices.Equal(o.Changes, e.Changes) }) {
			e.Concurrent = true
			out = append(out, e)
		}
	}
	slices.SortStableFunc(out, func(a, b Entry) int { return cmp.Compare(b.Millis, a.Millis) })
	return out[:min(len(out), journalMax)]
}

// appendTo adds as many entries to a body as fit.
func (j Journal) appendTo(body []byte) []byte {
	for ; len(j) > 0; j = j[:len(j)-1] {
		plain, _ := json.Marshal(j) // cannot fail for these types
		var packed bytes.Buffer
		w := zlib.NewWriter(&packed)
		_, _ = w.Write(plain) // a Buffer does not fail
		_ = w.Close()
		if len(plain) <= journalBytesMax && len(body)+packed.Len() <= BodyMax {
			return append(body, packed.Bytes()...)
		}
	}
	return body
}

// readJournal decodes the rest of a body. A body that was assembled from the packets of several nodes may
// mix their journals. The stream's checksum then fails, and the epoch has no journal.
func readJournal(rest io.Reader) (j Journal) {
	r, err := zlib.NewReader(rest)
	if err != nil {
		return nil
	}
	plain, err := io.ReadAll(io.LimitReader(r, journalBytesMax+1))
	if err != nil || json.Unmarshal(plain, &j) != nil {
		return nil
	}
	return j[:min(len(j), journalMax)]
}
