package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// statusResult is the output of subak status.
type statusResult struct {
	api.Status
	// Overview is absent if the request for it failed.
	Overview *api.Overview `json:"overview,omitempty"`
	// Matches is absent likewise, for a single budget, and after its last page.
	Matches *api.Matches `json:"matches,omitempty"`

	page int
}

// fetchAll adds the cluster's figures to the node's status, which is still useful without them.
func (q statusQuery) fetchAll(ctx context.Context, c *api.Client) (r statusResult, err error) {
	if r.Status, err = q.fetchWithKeyTraffic(ctx, c); err != nil {
		return r, err
	}
	var pages int
	r.page = max(q.page, 1)
	if q.budget == "" {
		r.Matches, pages = fetchMatches(ctx, c, r.page)
	}
	if r.page > 1 && len(r.Budgets) == 0 && r.Matches == nil {
		return r, &failure{exitUsage, fmt.Errorf("there is no page %d", q.page), fmt.Sprintf("the last is --page %d", max(pagesOf(r.Summary), pages))}
	}
	if o, err := c.Overview(ctx); err == nil {
		r.Overview = &o
	}
	return r, nil
}

// described returns the status, and an overview even if the node gave none.
func (r *statusResult) described() (*api.Status, *api.Overview) {
	if r.Overview == nil {
		return &r.Status, new(overview.OfStatus(&r.Status))
	}
	return &r.Status, r.Overview
}

// overview writes the answer of the node as it is.
func (p *page) overview(o *api.Overview) {
	p.paragraph("", o.Headline)
	p.paragraph("", o.Totals)
	p.line("")
	for i := range o.Problems {
		p.problem(&o.Problems[i])
	}
	if len(o.Problems) > 0 {
		p.line("")
	}
	p.refusals(o)
	if c := o.Change; c != nil {
		p.advised("CHANGED", c.Words, c.Remedy)
		p.line("")
	}
}

func (p *page) problem(problem *api.Problem) {
	label := strings.ToUpper(problem.Kind)
	if problem.IsMiscount() {
		label = "WARNING"
	}
	p.advised(label, problem.Words, problem.Remedy)
}

// advised writes words and their remedy. It never wraps the command, which is to be copied.
func (p *page) advised(label, words string, r api.Remedy) {
	p.labelled(label, words, r.Advice)
	if r.Command != "" {
		p.line("%s  %s", labelColumn(""), r.Command)
	}
}

// refusals writes the table of refusals. An explanation follows the last of the rows that share it.
// If the table is too wide for the terminal, each row is a sentence.
func (p *page) refusals(o *api.Overview) {
	if len(o.Refusals) == 0 {
		return
	}
	var rows [][]string
	for _, r := range o.Refusals {
		rows = append(rows, []string{r.Rate, r.Limit, r.Where, r.Who}) // a long key would misalign later columns
	}
	var table page
	table.table("", []string{"REFUSED ", "BY", "WHERE", "WHO"}, rows)
	lines := strings.Split(table.text.String(), "\n")
	tooWide := slices.ContainsFunc(lines, func(line string) bool { return !p.fits(line) })
	if !tooWide {
		p.line("%s", lines[0])
	}
	for i, r := range o.Refusals {
		if tooWide {
			p.labelled("REFUSED", fmt.Sprintf("%s: %s of %s, at %s.", r.Rate, r.Who, r.Limit, r.Where))
		} else {
			p.line("%s", lines[1+i])
		}
		if next := o.Refusals[i+1:]; len(next) == 0 || next[0].Why != r.Why || next[0].Remedy != r.Remedy {
			p.advised("", r.Why, r.Remedy)
		}
	}
	p.labelled("", o.Omitted)
	p.line("")
}
