// Package render builds the testbed's report, with its tables and plots, from the recorded runs.
// Package report formats it for a terminal, as a Markdown summary for the docs, and as an HTML
// page.
//
// Its API may change at any time.
//
// Units are those of package evidence. A long series is reduced to the minimum and maximum of each
// column of pixels, never to a mean, so that no peak is hidden. The same outcomes give the same
// bytes, and all functions are safe for concurrent use.
package render

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// About describes where and how the outcomes were produced.
type About struct {
	Machine string // cores, memory, kernel
	Command string // the command line that produced the outcomes
}

// Write puts report.html into dir, and summary.md with its pictures.
func Write(dir string, outcomes []evidence.Outcome, about About) error {
	var page, summary bytes.Buffer
	d := Document(outcomes, about)
	errs := []error{d.HTML(&page), d.Markdown(&summary)}
	files := pictures(outcomes)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintf(&summary, "\n![%s](%s)\n", report.Escape(files[name].Title), name)
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(files[name].SVG()), 0o644))
	}
	return errors.Join(append(errs,
		os.WriteFile(filepath.Join(dir, "report.html"), page.Bytes(), 0o644),
		os.WriteFile(filepath.Join(dir, "summary.md"), summary.Bytes(), 0o644))...)
}

// shown is the name of the scenario whose variants are plotted in the Markdown summary.
const shown = "partition-11-11"

// pictures returns the summary's plots that have data, keyed by file name.
func pictures(outcomes []evidence.Outcome) map[string]report.Plot {
	files := map[string]report.Plot{}
	for _, g := range groups(outcomes) {
		if g[0].Run.Scenario == shown {
			for i, p := range originPlots(g) {
				p.Title = shown + ", " + p.Title
				files[fmt.Sprintf("testbed-%s-%s.svg", shown, g[i].Run.Variant)] = p
			}
		}
	}
	for _, p := range reactionPlots(outcomes) {
		files["testbed-reaction.svg"] = p
	}
	return files
}

// Document returns the entire report.
func Document(outcomes []evidence.Outcome, about About) report.Document {
	d := report.Document{Title: "The testbed: " + Count(outcomes).String()}
	overview := report.Table{{"scenario", "", "expectations"}}
	for _, g := range groups(outcomes) {
		overview.Add(g[0].Run.Scenario, g[0].Run.Title, Count(g).String())
	}
	d.Add(report.Section{Note: preface(outcomes, about)}, report.Section{Table: overview, Left: []int{1, 2}, PageOnly: true})
	d.Add(contentionSections(outcomes)...)
	for _, g := range groups(outcomes) {
		d.Add(scenarioSections(g)...)
	}
	for i := range d.Sections {
		clean(&d.Sections[i])
	}
	return d
}

// maxTextLength is the maximum length of a text in the report, in characters. It is needed because
// the error of a failed run quotes logs.
const maxTextLength = 1000

// clean makes the text of a section safe for a terminal. Notes are cleaned by [note].
func clean(s *report.Section) {
	texts := []*string{&s.Title}
	for i := range s.Claims {
		texts = append(texts, &s.Claims[i].Claim, &s.Claims[i].Measured, &s.Claims[i].Bound)
	}
	for _, row := range s.Table {
		for i := range row {
			texts = append(texts, &row[i])
		}
	}
	for _, text := range texts {
		*text = report.Clean(*text, maxTextLength)
	}
}

// note joins the paragraphs that are not empty.
func note(paragraphs ...string) string {
	var kept []string
	for _, p := range paragraphs {
		if p = report.Clean(p, maxTextLength); p != "" {
			kept = append(kept, p)
		}
	}
	return strings.Join(kept, "\n\n")
}

// sentence returns lead followed by the comma-separated names, or "" if there are no names.
func sentence(lead string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	return lead + " " + strings.Join(names, ", ") + "."
}

// preface describes the machine and version, and lists the runs that failed, were scaled down
// or had too busy a machine.
func preface(outcomes []evidence.Outcome, about About) string {
	if len(outcomes) == 0 {
		return ""
	}
	var broken, reduced, busy []string
	for _, g := range groups(outcomes) {
		r, t := &g[0].Run, Count(g)
		if t.Kept < t.Expectations {
			broken = append(broken, r.Scenario)
		}
		if t.Reduced > 0 {
			reduced = append(reduced, fmt.Sprintf("%s (%d %%, %d nodes)", r.Scenario, r.Machine.Size, len(r.Nodes)))
		}
		if t.Busy > 0 {
			busy = append(busy, r.Scenario)
		}
	}
	first := &outcomes[0].Run
	return note(
		fmt.Sprintf("Real processes of version %s, on %s, with %s. Written by %s; not edited by hand.",
			first.Version, first.Started.UTC().Format("2 January 2006, 15:04 MST"), about.Machine, about.Command),
		sentence("Failed in", broken), sentence("Run at a reduced size:", reduced),
		sentence("The machine was too slow for reliable timing in", busy))
}

// Tally counts all expectations and those that were met, and the runs that were scaled down or had
// too busy a machine.
type Tally struct{ Expectations, Kept, Reduced, Busy int }

// Count returns the tally of some runs.
func Count(outcomes []evidence.Outcome) (t Tally) {
	for i := range outcomes {
		o := &outcomes[i]
		for _, v := range o.Verdicts {
			t.Expectations++
			if v.Kept {
				t.Kept++
			}
		}
		if o.Run.Machine.Reduced() {
			t.Reduced++
		}
		t.Busy += min(1, len(o.Run.Busy))
	}
	return t
}

// String summarizes how many expectations were met.
func (t Tally) String() string {
	switch {
	case t.Expectations == 0:
		return "No expectations"
	case t.Kept == t.Expectations:
		return fmt.Sprintf("All %d expectations met", t.Expectations)
	}
	return fmt.Sprintf("%d of %d expectations met, %d FAILED", t.Kept, t.Expectations, t.Expectations-t.Kept)
}

// groups groups the outcomes by scenario, with the product's variant first in each group.
func groups(outcomes []evidence.Outcome) [][]evidence.Outcome {
	all := groupBy(outcomes, func(r *evidence.Run) string { return r.Scenario })
	rank := map[evidence.Variant]int{evidence.Subak: -2, evidence.Static: -1}
	for _, g := range all {
		slices.SortStableFunc(g, func(a, b evidence.Outcome) int { return rank[a.Run.Variant] - rank[b.Run.Variant] })
	}
	return all
}

// groupBy groups outcomes by key, in the order in which the keys first appear.
func groupBy(outcomes []evidence.Outcome, key func(*evidence.Run) string) (all [][]evidence.Outcome) {
	for _, o := range outcomes {
		i := slices.IndexFunc(all, func(g []evidence.Outcome) bool { return key(&g[0].Run) == key(&o.Run) })
		if i < 0 {
			all, i = append(all, nil), len(all)
		}
		all[i] = append(all[i], o)
	}
	return all
}
