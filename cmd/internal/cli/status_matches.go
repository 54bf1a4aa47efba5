package cli

import (
	"context"

	"github.com/subak-io/subak/internal/model/api"
)

// fetchMatches returns one page of what the limits and rules have matched, or nil, and the number of pages up to it.
func fetchMatches(ctx context.Context, c *api.Client, number int) (_ *api.Matches, pages int) {
	for after := ""; ; {
		m, err := c.Matches(ctx, after)
		if err != nil { // the status is still useful
			return nil, pages
		}
		if pages++; pages == number {
			return &m, pages
		}
		if after = m.Next; after == "" {
			return nil, pages
		}
	}
}

// matches writes a page of the table of matched requests.
func (p *page) matches(m *api.Matches, number int) {
	if m == nil || len(m.Rows)+len(m.Notes) == 0 {
		return
	}
	p.line("")
	p.line("%s%s:", onlyIf(p.onTerminal(), "MATCHES: "), m.Title)
	var rows [][]string
	for i := range m.Rows {
		r := &m.Rows[i]
		rows = append(rows, []string{r.Figure(), r.Label, r.Conditions()})
	}
	if rows != nil {
		p.table("  ", []string{">MATCHED", "LIMIT OR RULE", "CONDITIONS"}, rows)
	}
	if m.More > 0 {
		p.line("  and %s more: subak status --page %d", api.NumberWords(float64(m.More)), number+1)
	}
	for _, note := range m.Notes {
		p.paragraph("  ", note)
	}
}
