package report

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	tabular "github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// Markdown writes the summary: the verdict, the setup, about.Figures, every claim, and the
// comparisons with the baselines and the simulator.
func Markdown(w io.Writer, outcomes []evidence.Outcome, about About) error {
	b := bufio.NewWriter(w)
	s := tally(outcomes)
	fmt.Fprintf(b, "# The testbed: %s\n\nWritten by the testbed from a run; not edited by hand.\n\n", s.words())
	for _, line := range []string{s.lost(), busy(outcomes)} {
		if line != "" {
			fmt.Fprintf(b, "%s\n\n", tabular.Escape(line))
		}
	}
	for _, f := range aboutFacts(outcomes, about) {
		if f.Code {
			fmt.Fprintf(b, "* %s: `%s`\n", f.Name, strings.ReplaceAll(f.Text, "`", "'"))
		} else {
			fmt.Fprintf(b, "* %s: %s\n", f.Name, tabular.Escape(f.Text))
		}
	}
	for _, f := range about.Figures {
		fmt.Fprintf(b, "\n![%s](<%s>)\n\n%[1]s\n", tabular.Escape(clean(f.Caption, 300)), strings.NewReplacer("<", "", ">", "").Replace(clean(f.Path, 200)))
	}
	writeClaims(b, outcomes)
	writeBuys(b, outcomes)
	writeComparisons(b, about.Comparisons)
	if err := b.Flush(); err != nil {
		return fmt.Errorf("report: write summary: %w", err)
	}
	return nil
}

func writeClaims(w io.Writer, outcomes []evidence.Outcome) {
	fmt.Fprint(w, "\n## Claims\n\n")
	t := tabular.Table{{"scenario", "claim", "measured", "bound", ""}}
	for _, g := range groups(outcomes) {
		for _, o := range g {
			name := clean(o.Run.Scenario, 80)
			if len(g) > 1 {
				name += ", " + clean(string(o.Run.Variant), 24)
			}
			for _, v := range o.Verdicts {
				v = cleanVerdict(v)
				t.Add(name, v.Claim, v.Measured, v.Bound, tabular.Mark(v.Kept))
			}
		}
	}
	fmt.Fprint(w, t.Markdown())
}

func writeBuys(w io.Writer, outcomes []evidence.Outcome) {
	for _, g := range groups(outcomes) {
		if len(g) < 2 {
			continue
		}
		fmt.Fprintf(w, "\n## What the protocol buys: %s\n\n", tabular.Escape(title(&g[0].Run)))
		for _, s := range says(g) {
			fmt.Fprintf(w, "* %s\n", tabular.Escape(s))
		}
		fmt.Fprintln(w)
		var heads []string
		for _, h := range buyHeads(&g[0].Run) {
			heads = append(heads, h.Text)
		}
		fmt.Fprint(w, append(tabular.Table{heads}, buys(g)...).Markdown())
	}
}

func writeComparisons(w io.Writer, all []Comparison) {
	for _, g := range byTopology(all) {
		fmt.Fprintf(w, "\n## Contention, %s: real processes beside the simulator\n\n", tabular.Escape(clean(g[0].Topology, 60)))
		fmt.Fprint(w, "In percent: of the demand that was served, of the budget that lay idle or was exceeded. Real, then simulated.\n\n")
		t := tabular.Table{{"scenario", "high class", "legitimate low", "low class", "all", "idle", "above budget"}}
		for _, c := range g {
			cells := []string{comparisonName(c)}
			v := scores(c)
			for i := 0; i < len(v); i += 2 {
				cells = append(cells, v[i]+", "+v[i+1])
			}
			t.Add(cells...)
		}
		fmt.Fprint(w, t.Markdown())
	}
}
