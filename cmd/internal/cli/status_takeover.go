package cli

import (
	"fmt"

	"github.com/subak-io/subak/internal/model/api"
)

// takeoverWords lists the capacity that has been taken over from absent nodes or given up for lack
// of a majority.
func takeoverWords(s *api.Status) (words []string) {
	for i := range s.Budgets {
		if b := &s.Budgets[i]; b.Takeover != nil {
			for _, w := range b.Takeover.Words {
				words = append(words, fmt.Sprintf("%s (budget %s)", w, b.Name))
			}
		}
	}
	return api.Abbreviate(words, 8)
}

func takeoverPart(p *page, b *api.Budget) {
	t := b.Takeover
	if t == nil {
		return
	}
	keeps, tie := rate(t.Hard, b.ShownUnit())+" when cut off", ""
	if t.HardFor > 0 && t.Hard > 0 {
		keeps += ", and nothing after " + formatSeconds(t.HardFor)
	}
	if t.TieBreaker != "" {
		tie = " (" + t.TieBreaker + " has two)"
	}
	p.line("  takeover    %g%%: this node keeps %s; votes for it: %d, needed: %d%s", t.Percent, keeps, t.Votes, t.VotesNeeded, tie)
}
