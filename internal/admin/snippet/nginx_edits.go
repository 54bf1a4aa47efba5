package snippet

import (
	"errors"
	"slices"
	"strings"
)

// edit is a change to the operator's nginx configuration.
type edit struct {
	place, why, removed string
	added               []string
}

// edits are in the order of their discovery. A file that several blocks include gets each of them once.
type edits struct {
	list  []*edit
	known map[[3]string]*edit
}

// replace puts lines, if any, in the place of a directive.
func (e *edits) replace(d *directive, why string, lines ...string) {
	e.note(edit{d.place(), why, d.String(), lines})
}

// add puts a line above a directive. One without a line number stands for its file.
func (e *edits) add(above *directive, why, line string) {
	e.note(edit{strings.TrimSuffix(above.place(), ":0"), why, "", []string{line}})
}

func (e *edits) note(change edit) {
	key := [...]string{change.place, change.why, change.removed}
	same := e.known[key]
	if same == nil {
		if e.known == nil {
			e.known = map[[3]string]*edit{}
		}
		e.list, e.known[key] = append(e.list, &change), &change
		return
	}
	for _, line := range change.added {
		if !slices.Contains(same.added, line) {
			same.added = append(same.added, line)
		}
	}
}

// refusal returns nil if nothing must change.
func (e *edits) refusal() error {
	if e.list == nil {
		return nil
	}
	var text strings.Builder
	text.WriteString("nginx's configuration needs changes; at each place, remove what follows a - and add what follows a +, and then run this command again")
	for _, change := range e.list {
		text.WriteString("\n" + change.place + ": " + change.why)
		if change.removed != "" {
			text.WriteString("\n  - " + change.removed)
		}
		for _, line := range change.added {
			text.WriteString("\n  + " + line)
		}
	}
	return errors.New(text.String())
}
