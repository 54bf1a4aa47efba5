package cli

import (
	"fmt"

	"github.com/subak-io/subak/internal/model/api"
)

// briefLines is the height that the brief status keeps to while nothing needs an operator.
const briefLines = 12

// briefStatus writes what a terminal shows without --all: the overview, and a line for each topic.
// Labels in capitals are for what needs attention.
func (p *page) briefStatus(r *statusResult) {
	s, o := r.described()
	topics := &page{width: p.width}
	topics.topics(s, o)
	if o.Level == api.LevelOK {
		p.calmOverview(o, briefLines-topics.height())
	} else {
		p.overview(o)
	}
	p.text.WriteString(topics.text.String())
}

// calmOverview lists the refusals, which are few or intended, only as far as they fit into some lines.
func (p *page) calmOverview(o *api.Overview, lines int) {
	p.paragraph("", o.Headline)
	p.paragraph("", o.Totals)
	for shown := len(o.Refusals); shown > 0; shown-- {
		some, table := *o, &page{width: p.width}
		some.Refusals = o.Refusals[:shown]
		if shown < len(o.Refusals) {
			some.Omitted = "More classes or keys are refused than this table shows."
		}
		table.refusals(&some)
		if p.height()+table.height() <= lines {
			p.text.WriteString(table.text.String())
			return
		}
	}
	if p.height() < lines {
		p.line("")
	}
}

func (p *page) topics(s *api.Status, o *api.Overview) {
	p.nodeLines(s, o)
	p.briefBudgets(s)
	p.briefKeyLimits(s.Keys)
	p.labelled("domains", domainWords(s.RateLimitDomains))
	p.labelled("views", viewWords(s)...)
	if s.Provisional || !s.Epoch.Active {
		p.labelled("config", configWords(s)...)
	} else {
		p.labelled("config", differenceWords(s)...)
	}
	p.briefPins(s)
	p.labelled("change", s.Change)
	p.labelled("details", "subak status --all")
}

func (p *page) briefBudgets(s *api.Status) {
	sum := summaryOf(s)
	if sum.Budgets == 0 {
		return
	}
	lines := budgetSummaryLines(s)
	if sum.Over.Count > 0 || p.fits(labelColumn("")+lines[0]) || len(s.Budgets) == 0 {
		p.labelled("budget", lines...)
		return
	}
	var limits []string
	for i := range s.Budgets {
		b := &s.Budgets[i]
		limit := rate(b.Limit, b.ShownUnit())
		if b.Blocked {
			limit = "blocked"
		}
		limits = append(limits, onlyIf(i == 0, "kept: ")+b.ShownName()+" "+limit)
	}
	p.labelledSome("budget", limits, sum.Budgets)
	p.labelled("", lines[1:]...)
}

func (p *page) briefKeyLimits(c *api.KeyCounter) {
	if c == nil {
		return
	}
	var limits []string
	for _, l := range c.Limits {
		amount := l.Default
		if l.File != nil {
			amount = fmt.Sprintf("%s listed, others %s", p.integer(int64(l.File.Keys)), amount)
		}
		limits = append(limits, fmt.Sprintf("%s (%s%s)", l.Name, amount, onlyIf(l.Shadow, ", shadow")))
	}
	p.labelledSome("keys", limits, len(limits))
	if c.Live < c.Members || c.Demoted {
		p.labelled("", keyCounterWords(c), onlyIf(c.Demoted, demotedWords))
	}
}

func (p *page) briefPins(s *api.Status) {
	if len(s.Pins) < 2 {
		p.labelled("pinned", pinWords(s)...)
		return
	}
	var pins []string
	for _, pin := range s.Pins {
		pins = append(pins, pin.Name+" at "+pin.Value)
	}
	p.labelledSome("pinned", pins, len(pins))
}
