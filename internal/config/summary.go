package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Summary describes a loaded configuration, for text and JSON output. Rates are in units per
// second.
type Summary struct {
	Cluster   string            `json:"cluster"`
	Nodes     []NodeSummary     `json:"nodes"`          // in canonical order
	Auto      bool              `json:"auto,omitempty"` // set for "nodes: auto", where Nodes has a single placeholder entry
	Budgets   []BudgetSummary   `json:"budgets"`
	Listeners []ListenerSummary `json:"listeners"`
	KeyLimits []KeyLimitSummary `json:"key_limits,omitempty"`
	LimitAPI  *LimitAPISummary  `json:"limit_api,omitempty"`
	Prices    string            `json:"prices,omitempty"` // human-readable

	WithoutMajority WithoutMajority `json:"without_majority,omitempty"` // empty for a list of nodes with the default, refuse
	Calendar        string          `json:"calendar,omitempty"`         // human-readable; empty if nothing uses the calendar
}

// NodeSummary is one node of the roster.
type NodeSummary struct {
	Name   string `json:"name"`
	Weight int64  `json:"weight"`
	Self   bool   `json:"self"`
}

// BudgetSummary describes one budget, including each node's base: its own part of the limit, by
// weight.
type BudgetSummary struct {
	Name         string  `json:"name"`
	Unit         string  `json:"unit"`
	Limit        float64 `json:"limit"`
	BurstSeconds float64 `json:"burst_seconds"`
	// The period in which the limit was written; rates are still per second.
	PeriodSeconds int64          `json:"period_s,omitempty"`
	Mode          string         `json:"mode"`
	Classes       []ClassSummary `json:"classes"`
	Bases         []float64      `json:"bases"`             // in the order of Nodes
	Unused        float64        `json:"unused"`            // capacity that no node can use because of caps
	Details       []string       `json:"details,omitempty"` // allowances and tenants, in words
}

// ClassSummary is one class.
type ClassSummary struct {
	Name        string  `json:"name"`
	Reservation float64 `json:"reservation"`
	Level1      string  `json:"level1"`
	Lend        string  `json:"lend"`
	Borrow      string  `json:"borrow"`
}

// ListenerSummary describes one listener or Envoy service.
type ListenerSummary struct {
	Name    string   `json:"name"`
	Listen  string   `json:"listen"`
	Serves  string   `json:"serves"`
	Rules   int      `json:"rules"`
	Unknown string   `json:"unknown"`
	Details []string `json:"details,omitempty"` // tenants and charges, in words
}

// Summary summarizes a loaded configuration.
func (c *Config) Summary() *Summary {
	s := &Summary{Cluster: c.Cluster.Name, Auto: c.Nodes.Auto(), Nodes: []NodeSummary{}, Budgets: []BudgetSummary{}, Listeners: []ListenerSummary{}}
	if w := c.Membership.WithoutMajority; s.Auto || w.Recovers() {
		s.WithoutMajority = w
	}
	for _, n := range c.Roster() {
		s.Nodes = append(s.Nodes, NodeSummary{n.Name, n.Weight, n.Name == c.Node.Name})
	}
	for i, spec := range c.Specs() {
		s.Budgets = append(s.Budgets, c.Budgets[i].summary(&spec))
		s.Budgets[i].BurstSeconds, s.Budgets[i].Details = c.storedDuration(&c.Budgets[i]).Seconds(), c.budgetDetails(i)
	}
	s.KeyLimits = c.keySummaries()
	s.Prices = c.priceWords()
	s.LimitAPI = c.LimitAPI.summary()
	if c.countAllowances() > 0 || c.anyKeyAmount(func(a policy.Amount) bool { return a.Calendar != "" }) || c.anyClass(func(t *Tenants) bool { return t.Fair }) {
		s.Calendar = c.Cluster.calendarWords()
	}
	for i := range c.Listeners {
		s.Listeners = append(s.Listeners, c.Listeners[i].summary())
		s.Listeners[i].Details = c.listenerDetails(&c.Listeners[i])
	}
	for i := range c.Envoy {
		s.Listeners = append(s.Listeners, c.Envoy[i].summary())
	}
	for i, frontend := range s.Listeners {
		if frontend.Unknown == string(Allow) && len(c.KeyLimits) > 0 {
			s.Listeners[i].Unknown = "only the key limits apply"
		}
	}
	return s
}

func (b *Budget) summary(spec *allocator.Spec) BudgetSummary {
	s := BudgetSummary{
		Name: b.Name, Unit: string(b.Limit.Unit), Limit: units(b.Limit.Rate),
		PeriodSeconds: int64(b.Limit.Period.Seconds()), Mode: string(b.Mode),
	}
	a, err := allocator.New(*spec)
	if err != nil {
		panic(fmt.Sprintf("config: a checked budget is refused by the allocator: %v", err))
	}
	for i := range spec.Weights {
		s.Bases = append(s.Bases, units(a.NodeBase(i)))
	}
	for k := range b.Classes {
		c := &b.Classes[k]
		s.Unused += units(a.Park(k))
		s.Classes = append(s.Classes, ClassSummary{c.Name, units(spec.Classes[k].Reservation), string(c.Level1), c.Lend.String(), c.Borrow.String()})
	}
	return s
}

func units(r allocator.Rate) float64 { return float64(r) / float64(allocator.Unit) }

func (l *Listener) summary() ListenerSummary {
	s := ListenerSummary{Name: l.Name, Listen: l.Listen.String(), Rules: len(l.Rules)}
	switch n := len(l.Backends); {
	case n == 1:
		s.Serves = "proxy to " + l.Backends[0].URL
	case n > 1:
		s.Serves = fmt.Sprintf("proxy to %d backends", n)
	}
	if l.Steering.On() {
		s.Serves += ", steered by " + string(l.Steering)
	}
	if l.Check.Enabled {
		if s.Serves != "" {
			s.Serves += ", "
		}
		s.Serves += fmt.Sprintf("checks at %s refused with %d", l.Check.Path, l.Check.RefusalStatus)
	}
	if l.Quota.Enabled {
		s.Serves += ", quotas for nginx and HAProxy"
	}
	if l.TLS.Files() != nil {
		s.Serves = "TLS, " + s.Serves
	}
	s.Unknown = l.OnUnknown.words(l.Default)
	return s
}

// words describes how requests that match no rule are handled.
func (u OnUnknown) words(t Target) string {
	if u == ToDefault && t == (Target{}) {
		return "the budgets of a backend that has capacity"
	} else if u == ToDefault {
		return fmt.Sprintf("class %s of budget %s", t.Class, t.Budget)
	}
	return string(u)
}

func (e *Envoy) summary() ListenerSummary {
	s := ListenerSummary{Name: e.Name, Listen: e.Listen.String(), Unknown: e.OnUnknown.words(e.Default), Details: e.details()}
	for _, d := range e.Domains {
		s.Rules += len(d.Rules)
	}
	var serves []string
	if e.TLS.Files() != nil {
		serves = append(serves, "TLS")
	}
	if e.RLS {
		serves = append(serves, "Envoy's rate limit service")
	}
	if e.RateLimit != nil {
		serves = append(serves, "by "+e.RateLimit.source())
		if e.OnUnknown == Allow {
			s.Unknown = "no budget is charged"
			if slices.ContainsFunc(e.Domains, func(d Domain) bool { return d.Class != "" }) {
				s.Unknown += ", except in these domains"
			}
		}
	}
	if e.Quota.Enabled {
		serves = append(serves, "its quota service")
	}
	s.Serves = strings.Join(serves, ", ")
	return s
}
