package doctor

import (
	"context"
	"fmt"

	"github.com/subak-io/subak/internal/model/api"
)

// checkCounts shows what the cluster's limits count. Zero is no warning, because a limit such as that of a
// login is often idle.
func (x *examination) checkCounts(ctx context.Context, c *api.Client) {
	if m, err := c.Matches(ctx, ""); err == nil && len(m.Rows)+len(m.Notes) > 0 {
		var rows []string
		for i := range m.Rows {
			r := &m.Rows[i]
			rows = append(rows, fmt.Sprintf("%s by %s (%s)", r.Figure(), r.Label, r.Conditions()))
		}
		if m.More > 0 {
			rows = append(rows, fmt.Sprintf("and %d more: subak status --page 2", m.More))
		}
		x.checks = append(x.checks, Check{Name: "matches", Verdict: OK, Words: m.Title + ":", Rows: append(rows, m.Notes...)})
	}
	o, err := c.Overview(ctx)
	if err != nil {
		return
	}
	for _, p := range o.Problems {
		if p.IsMiscount() {
			x.warn(p.Kind, p.Line(), "%s", p.Words)
		}
	}
}
