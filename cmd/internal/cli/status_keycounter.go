package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
)

// fetchWithKeyTraffic adds the cluster's requests under each key limit to the node's status. The
// status is still useful without them.
func (q statusQuery) fetchWithKeyTraffic(ctx context.Context, c *api.Client) (api.Status, error) {
	s, err := q.fetch(ctx, c)
	if err != nil || s.Keys == nil || len(s.Keys.Limits) == 0 {
		return s, err
	}
	if traffic, err := c.KeyTraffic(ctx); err == nil {
		for i := range traffic.Limits {
			traffic.Limits[i].Recent = nil
		}
		s.Keys.Cluster = &traffic
	}
	return s, nil
}

const demotedWords = "demoted: this node owns no keys while it is fenced, or until it has been reliable for a minute"

func keyCounterWords(c *api.KeyCounter) string {
	return fmt.Sprintf("%s, %d of %d nodes answer", c.State, c.Live, c.Members)
}

func keyCounterPart(p *page, c *api.KeyCounter) {
	if c == nil {
		return
	}
	p.line("")
	p.line("%s: %s", p.heading("key limits"), keyCounterWords(c))
	if c.Demoted {
		p.line("  %s", demotedWords)
	}
	strict := ""
	if c.StrictCounts > 0 {
		strict = fmt.Sprintf(", and %s strict ones", p.integer(int64(c.StrictCounts)))
	}
	p.line("  table: %s of %s counts%s, in %.1f MB", p.integer(int64(c.Counts)), p.integer(int64(c.Most)), strict, float64(c.Bytes)/1e6)
	keyLimitsTable(p, c)
	for _, l := range c.Limits {
		if f := l.File; f != nil {
			p.line("  %s: %s in its keys_file, %s", l.Name, count(f.Keys, "key", "keys"), count(f.Skipped, "line skipped", "lines skipped"))
		}
		if l.UnknownPlans > 0 {
			p.line("  %s: %s of its requests named an unknown plan and got the default; the latest names: %+q", l.Name, p.integer(l.UnknownPlans), l.UnknownPlanNames)
		}
	}
}

func keyLimitsTable(p *page, c *api.KeyCounter) {
	header, totals := []string{"limit", "each key", ">admitted here", ">refused here"}, map[string]api.Decisions{}
	if c.Cluster != nil {
		header = append(header, ">admitted in cluster", ">refused in cluster")
		for _, l := range c.Cluster.Limits {
			totals[l.Name] = l.Total
		}
	}
	var rows [][]string
	for _, l := range c.Limits {
		each, refusals := l.Default, "%s"
		if l.Strict {
			each += ", strict"
		}
		if len(l.Classes) > 0 {
			each += ", token bucket"
		}
		if l.Shadow {
			each, refusals = each+", shadow", "(%s)"
		}
		row := []string{l.Name, each, p.integer(l.Requests["admitted"]), fmt.Sprintf(refusals, p.integer(l.NotAdmitted()))}
		if all, known := totals[l.Name]; known {
			row = append(row, p.integer(all.Admitted), fmt.Sprintf(refusals, p.integer(all.Refused)))
		} else if c.Cluster != nil {
			row = append(row, "-", "-")
		}
		rows = append(rows, row)
		for _, class := range l.Classes {
			row := []string{"  " + class.Name, fmt.Sprintf("reserve %g%%", class.ReservePercent), p.integer(class.Requests["admitted"]), fmt.Sprintf(refusals, p.integer(class.NotAdmitted())), "", ""}
			rows = append(rows, row[:len(header)])
		}
	}
	if rows != nil {
		p.table("  ", header, rows)
	}
	for _, l := range c.Limits {
		if all := totals[l.Name].Queued; all > l.Queued {
			p.line("  %s: %s of its requests had to wait here, and %s in the cluster", l.Name, p.integer(l.Queued), p.integer(all))
		} else if l.Queued > 0 {
			p.line("  %s: %s of its requests had to wait here", l.Name, p.integer(l.Queued))
		}
	}
	if c.Cluster != nil && len(c.Cluster.Missing) > 0 {
		p.line("  the cluster's counts lack %s: no answer", list(c.Cluster.Missing))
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
