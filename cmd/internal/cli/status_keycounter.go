package cli

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
)

func keyCounterPart(p *page, c *api.KeyCounter) {
	if c == nil {
		return
	}
	p.line("")
	p.line("key limits: %s, %d of %d nodes answer", c.State, c.Live, c.Members)
	strict := ""
	if c.StrictCounts > 0 {
		strict = fmt.Sprintf(", and %d strict ones", c.StrictCounts)
	}
	p.line("  table: %d of %d counts%s, in %.1f MB", c.Counts, c.Most, strict, float64(c.Bytes)/1e6)
	var rows [][]string
	for _, l := range c.Limits {
		each, refusals := l.Default, fmt.Sprint(l.NotAdmitted())
		if l.Strict {
			each += ", strict"
		}
		if l.Shadow {
			each, refusals = each+", shadow", "("+refusals+")"
		}
		rows = append(rows, []string{l.Name, each, fmt.Sprint(l.Requests["admitted"]), refusals})
	}
	if rows != nil {
		p.table("  ", []string{"limit", "each key", ">admitted here", ">refused here"}, rows)
	}
	for _, l := range c.Limits {
		if l.UnknownPlans > 0 {
			p.line("  %s: %d of its requests named an unknown plan and got the default; the latest names: %+q", l.Name, l.UnknownPlans, l.UnknownPlanNames)
		}
	}
}

func domainWords(d *api.Domains) string {
	switch {
	case d == nil:
		return ""
	case d.Count == 0:
		return "none is loaded for ratelimit"
	case d.Count > len(d.First):
		return fmt.Sprintf("%d loaded: %s and %d more", d.Count, strings.Join(d.First, ", "), d.Count-len(d.First))
	}
	return fmt.Sprintf("%d loaded: %s", d.Count, strings.Join(d.First, ", "))
}
