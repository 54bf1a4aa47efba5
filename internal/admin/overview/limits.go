package overview

import (
	"cmp"

	"github.com/subak-io/subak/internal/model/api"
)

// limitsMax is the number of limits of each kind that fit on the first screen beside the refusals.
const limitsMax = 8

// limitsOf describes the limits in force.
func limitsOf(s *api.Status) (list []api.NamedLimit) {
	add := func(name, value string, shadow bool) {
		if shadow {
			value += " (shadow)"
		}
		list = append(list, api.NamedLimit{Name: printable(name), Value: value})
	}
	addRest := func(rest int, noun string) {
		if rest > 0 {
			add(countWords(rest, noun), "below", false)
		}
	}
	budgets := s.Budgets[:min(len(s.Budgets), limitsMax)]
	for i := range budgets {
		add("budget "+budgets[i].ShownName(), budgetValue(&budgets[i]), budgets[i].Shadow)
	}
	addRest(summaryOf(s).Budgets-len(budgets), "more budget")
	if s.Keys != nil {
		for _, l := range s.Keys.Limits[:min(len(s.Keys.Limits), limitsMax)] {
			add("key limit "+l.Name, cmp.Or(l.Terms, l.Default), l.Shadow)
		}
		addRest(len(s.Keys.Limits)-limitsMax, "more key limit")
	}
	if d := s.RateLimitDomains; d != nil && d.Count > 0 {
		add("ratelimit rules", "of "+api.Some{Count: d.Count, Names: d.First}.String()+", below", false)
	}
	return list
}

func budgetValue(b *api.Budget) string {
	switch {
	case b.Blocked:
		return "blocked"
	case b.Lowered():
		return "lowered to " + rateWords(b.Adapt.Rate, b.ShownUnit())
	}
	return "limit " + api.RateWords(b.Limit, b.ShownUnit())
}
