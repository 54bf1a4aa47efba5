package report

import (
	"bufio"
	"fmt"
	"io"

	tabular "github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// Table writes each scenario's claims and a total, for a terminal.
func Table(w io.Writer, outcomes []evidence.Outcome) error {
	b := bufio.NewWriter(w)
	for _, g := range groups(outcomes) {
		for _, o := range g {
			heading := clean(o.Run.Scenario, 80)
			if o.Run.Variant != evidence.Subak && o.Run.Variant != "" {
				heading += " (" + clean(string(o.Run.Variant), 24) + ")"
			}
			fmt.Fprintf(b, "%s: %s, %s\n", heading, title(&o.Run), seconds(o.Run.Length))
			var claims []tabular.Claim
			for _, v := range o.Verdicts {
				claims = append(claims, tabular.Claim(cleanVerdict(v)))
			}
			fmt.Fprint(b, tabular.Claims(claims))
			if len(o.Verdicts) == 0 {
				fmt.Fprintln(b, "  nothing was claimed")
			}
		}
	}
	s := tally(outcomes)
	fmt.Fprintf(b, "\n%s, %d %s\n", s.words(), s.scenarios, plural(s.scenarios, "scenario"))
	for _, line := range []string{s.lost(), busy(outcomes)} {
		if line != "" {
			fmt.Fprintln(b, line)
		}
	}
	if err := b.Flush(); err != nil {
		return fmt.Errorf("report: write table: %w", err)
	}
	return nil
}

func plural(n int, word string) string {
	if n == 1 {
		return word
	}
	return word + "s"
}
