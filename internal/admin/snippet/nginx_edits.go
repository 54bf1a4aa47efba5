package snippet

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	crossplane "github.com/nginxinc/nginx-go-crossplane"
)

// edit is a change at a directive of the operator's nginx configuration.
type edit struct {
	why     string
	removes bool
	added   []string
}

// edits has the changes at each directive.
type edits struct {
	order []*directive
	at    map[*directive][]edit
}

// replace puts lines, if any, in the place of a directive.
func (e *edits) replace(d *directive, why string, lines ...string) { e.note(d, edit{why, true, lines}) }

// add puts a line beside a directive. One without a line number stands for its file.
func (e *edits) add(beside *directive, why, line string) {
	e.note(beside, edit{why, false, []string{line}})
}

func (e *edits) note(d *directive, change edit) {
	if e.at[d] == nil {
		e.order = append(e.order, d)
	}
	i := slices.IndexFunc(e.at[d], func(known edit) bool { return known.why == change.why && known.removes == change.removes })
	if i < 0 {
		e.at[d] = append(e.at[d], change)
		return
	}
	for _, line := range change.added {
		if known := &e.at[d][i]; !slices.Contains(known.added, line) {
			known.added = append(known.added, line)
		}
	}
}

func (e *edits) textAt(d *directive) (text string) {
	for _, change := range e.at[d] {
		text += "\n" + strings.TrimSuffix(d.place(), ":0") + ": " + change.why
		if change.removes {
			text += "\n  - " + d.String()
		}
		for _, line := range change.added {
			text += "\n  + " + line
		}
	}
	return text
}

// refusal returns nil if nothing must change.
func (e *edits) refusal(http *directive) error {
	if e.order == nil {
		return nil
	}
	// A change to an included file applies to all the blocks that include it.
	first := map[*crossplane.Directive]*directive{}
	for _, d := range http.all() {
		if other := first[d.source]; other == nil {
			first[d.source] = d
		} else if e.textAt(d) != e.textAt(other) {
			return fmt.Errorf("%s: the blocks at %s and %s include this file, and need different changes to it; give one of them its own copy",
				d.place(), other.includer().place(), d.includer().place())
		}
	}
	var text strings.Builder
	text.WriteString("nginx's configuration needs changes; at each place, remove what follows a - and add what follows a +, and then run this command again")
	for _, d := range e.order {
		if d.source == nil || first[d.source] == d {
			text.WriteString(e.textAt(d))
		}
	}
	return errors.New(text.String())
}

// includer returns the innermost block around d that begins in another file, or else the outermost one.
func (d *directive) includer() *directive {
	block := d
	for block.file == d.file && block.parent.parent != nil {
		block = block.parent
	}
	return block
}
