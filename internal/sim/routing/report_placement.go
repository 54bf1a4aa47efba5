package routing

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/internal/sim/report"
)

func (r *Report) placementSections() []report.Section {
	now := backends("Backends at the optimum", r.Placement)
	if r.Changed == nil {
		s := report.Section{Title: "Where each location sends", Table: report.Table{{"location", "admitted", "latency", "split"}}, Left: []int{3}}
		for _, l := range r.Placement.Locations {
			s.Table.Add(l.Name, rate(l.Admitted), latency(l), split(r.Placement, l))
		}
		return []report.Section{now, s}
	}
	changed := backends("What if: "+r.WhatIf, r.Changed)
	changed.Note += fmt.Sprintf("\nThe mean latency changes by %+.1f ms.", 1000*(r.Changed.Latency-r.Placement.Latency))
	s := report.Section{Title: "Where each location sends", Table: report.Table{{"location", "latency", "what if", "split", "what if"}}, Left: []int{3, 4}}
	for i, was := range r.Placement.Locations {
		is := r.Changed.Locations[i]
		before, after := split(r.Placement, was), split(r.Changed, is)
		if after == before {
			after = "the same"
		}
		s.Table.Add(was.Name, latency(was), latency(is), before, after)
	}
	return []report.Section{now, changed, s}
}

func backends(title string, p *Placement) report.Section {
	s := report.Section{
		Title: title, Note: fmt.Sprintf("Demand %s, mean latency %s.", rate(p.Demand), ms(p.Latency)),
		Table: report.Table{{"backend", "capacity", "load", "utilization", "time there", "price"}},
	}
	if shed := p.Demand - p.Admitted; shed > 1e-9*p.Demand {
		s.Note += fmt.Sprintf("\n%s (%s) is refused, because only %s of the capacity may be admitted.", rate(shed), percent(shed/p.Demand), percent(steer.MaxUtilization))
	}
	for _, b := range p.Backends {
		s.Table.Add(b.Name, rate(b.Capacity), rate(b.Load), percent(b.Load/b.Capacity), ms(b.Delay), ms(b.Price))
	}
	return s
}

func latency(l LocationSplit) string {
	if l.Admitted == 0 {
		return "-"
	}
	return ms(l.Latency)
}

// split formats a location's backends with their fractions of its traffic, largest first.
func split(p *Placement, l LocationSplit) string {
	var used []int
	for j, x := range l.Flow {
		if x > 0.005*l.Admitted {
			used = append(used, j)
		}
	}
	slices.SortStableFunc(used, func(a, b int) int { return cmp.Compare(l.Flow[b], l.Flow[a]) })
	var words []string
	for _, j := range used {
		words = append(words, p.Backends[j].Name+" "+percent(l.Flow[j]/l.Admitted))
	}
	return cmp.Or(strings.Join(words, ", "), "-")
}
