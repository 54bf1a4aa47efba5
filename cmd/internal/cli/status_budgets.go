package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/model/api"
)

// budgetsPerPage is the maximum number of budgets that subak status shows in detail. With more
// budgets, it shows pages of this many, one line each.
const budgetsPerPage = 20

// pageMax bounds --page so that the offset cannot overflow.
const pageMax = 1 << 20

// statusQuery holds the arguments of subak status.
type statusQuery struct {
	budget     string
	page       int  // 1-based; 0 without --page
	allBudgets bool // with --json, all budgets are returned unless a budget or page is given
	details    bool // --all
}

func (q statusQuery) wantsDetails() bool { return q.details || q.budget != "" || q.page > 0 }

func (q statusQuery) fetch(ctx context.Context, c *api.Client) (api.Status, error) {
	switch {
	case q.budget != "":
		s, err := c.Page(ctx, api.PageQuery{Budget: q.budget})
		if err == nil && len(s.Budgets) == 0 {
			err = &failure{exitRefused, fmt.Errorf("there is no budget %q", q.budget), "see subak status --all for the names"}
		}
		return s, err
	case q.allBudgets && q.page == 0:
		return c.Status(ctx)
	}
	return c.Page(ctx, api.PageQuery{Urgent: true, Offset: max(q.page-1, 0) * budgetsPerPage, Limit: budgetsPerPage})
}

func pagesOf(sum *api.Summary) int { return max((sum.Budgets+budgetsPerPage-1)/budgetsPerPage, 1) }

func summaryOf(s *api.Status) *api.Summary {
	if s.Summary == nil {
		return s.Summarize()
	}
	return s.Summary
}

// budgetSummaryLines reports whether the shares of the live nodes exceed the limit of any budget,
// as seen by the queried node.
func budgetSummaryLines(s *api.Status) []string {
	sum := summaryOf(s)
	figures := func(names ...string) (words []string) {
		for _, name := range names {
			if b := s.Budget(name); b != nil && b.Blocked {
				name += " blocked"
			} else if b != nil && b.Lowered() && b.SumShare <= 1.01*b.Adapt.Rate { // the sum of the shares exceeds the lowered limit if some nodes do not apply the adaptive limit
				name += fmt.Sprintf(" %s of %s (lowered from %s)", rate(b.SumShare, b.ShownUnit()), rate(b.Adapt.Rate, b.ShownUnit()), rate(b.Limit, b.ShownUnit()))
			} else if b != nil {
				name += fmt.Sprintf(" %s of %s", rate(b.SumShare, b.ShownUnit()), rate(b.Limit, b.ShownUnit()))
			}
			words = append(words, name)
		}
		return words
	}
	var words []string
	switch over := (api.Some{Count: sum.Over.Count, Names: figures(sum.Over.Names...)}); {
	case sum.Budgets == 0:
		return []string{"none configured"}
	case over.Count > 0 && s.Epoch.Active:
		words = append(words, "BROKEN: the live nodes enforce more than the limit: "+over.String())
	case over.Count > 0:
		words = append(words, "changing, the new configuration is not in force everywhere yet: "+over.String())
	case len(s.Budgets) < sum.Budgets:
		words = append(words, fmt.Sprintf("kept: the live nodes enforce no more than the limit in all %s budgets", number(float64(sum.Budgets))))
	default:
		var names []string
		for i := range s.Budgets {
			names = append(names, s.Budgets[i].ShownName())
		}
		words = append(words, "kept: the live nodes enforce "+list(figures(names...)))
	}
	switch {
	case sum.Shadow.Count == 1:
		words = append(words, fmt.Sprintf("SHADOW: budget %s refuses nothing", sum.Shadow))
	case sum.Shadow.Count > 1:
		words = append(words, fmt.Sprintf("SHADOW: budgets %s refuse nothing", sum.Shadow))
	}
	return words
}

func adaptPart(p *page, b *api.Budget) {
	if b.Adapt == nil {
		return
	}
	p.paragraph("  adapt       ", b.Adapt.Words)
	if b.Adapt.Seen != "" {
		p.paragraph("              ", b.Adapt.Seen)
	}
}

// budgetsPart writes the budgets in detail, or one line for each if the status holds one page of
// many budgets.
func budgetsPart(p *page, s *api.Status, withTraffic bool) {
	sum := summaryOf(s)
	if sum.Listed == sum.Budgets || sum.Listed == 0 {
		for i := range s.Budgets {
			p.line("")
			budgetPart(p, &s.Budgets[i], withTraffic)
		}
		return
	}
	var rows [][]string
	for i := range s.Budgets {
		b := &s.Budgets[i]
		if b.Blocked {
			rows = append(rows, []string{b.ShownName(), "blocked", "-", "-", "-", "-"})
			continue
		}
		unit := b.ShownUnit()
		rows = append(rows, []string{b.ShownName(), rate(b.Limit, unit), rate(b.SumAdmitted, unit), rate(b.SumRefused, unit), rate(b.SumShare, unit), rate(b.Share, unit)})
	}
	header := []string{"BUDGET", ">LIMIT", ">ALL ADMIT", ">ALL REFUSE", ">ALL ENFORCE", ">THIS NODE ENFORCES"}
	at := slices.Index(header, ">ALL REFUSE")
	if !withTraffic {
		header = slices.Delete(header, at, at+1)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], at, at+1)
		}
	}
	p.line("")
	p.table("", header, rows)
	p.line("")
	p.paragraph("", fmt.Sprintf("Page %d of %d; budgets in trouble and the fullest come first. For more: subak status --page N, or subak status BUDGET",
		sum.Offset/budgetsPerPage+1, pagesOf(sum)))
}
