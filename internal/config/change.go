package config

import "cmp"

// ParseChange parses a change to a running cluster. It reads the cluster-wide settings:
// cluster.name (optional), the calendar, nodes, budgets, key limits and the costs named by
// frontends. The file may contain only those, or be a complete configuration whose other fields are
// decoded but not validated.
//
// If the file lists no nodes, roster is used. If it lists no budgets, Budgets stays empty. name is
// the file's name in messages, and defaults to "the change". The error is a [Faults].
func ParseChange(name string, data []byte, roster []Node) (*Config, error) {
	return Values(nil).ParseChange(name, data, roster)
}

// ParseChange is like the function [ParseChange], but resolves ${env:} and ${file:} references from
// v.
func (v Values) ParseChange(name string, data []byte, roster []Node) (*Config, error) {
	name = cmp.Or(name, "the change")
	c, r := Default(), newReport(name)
	r.Sources = v.sources()
	r.Decode(name, data, c)
	if !r.Bad("") {
		k := &checker{r, c, false}
		k.change(roster)
	}
	if !r.OK() {
		return nil, r.Faults()
	}
	c.warnings = r.Warnings()
	return c, nil
}

func (k *checker) change(roster []Node) {
	// A complete configuration normally has per-node sections, so warn about them only in a partial
	// file.
	if !k.Given("cluster.name") {
		for _, section := range []string{"node", "gossip", "protocol", "admin", "log", "access_log", "usage", "prices", "listeners", "envoy", "limit_api"} {
			if k.Given(section) {
				k.Warn(section, "is each node's own, and a change leaves it as it is; edit the nodes' files and reload them")
			}
		}
	}
	k.c.droppedCosts, k.c.droppedRateLimit = k.c.frontendCosts(), k.c.HasRateLimit()
	k.c.droppedLimitAPI = k.c.LimitAPI != nil
	// Frontends are per node, and no part of a change.
	k.c.Listeners = nil
	k.c.Envoy = nil
	k.c.LimitAPI = nil
	if k.Given("cluster.name") {
		k.name("cluster.name", k.c.Cluster.Name)
	}
	k.calendar()
	limits := k.Given("budgets") || k.Given("key_limits") || k.c.HasFrontendLimits()
	if whole := k.Given("cluster") && k.Given("nodes") && limits; !whole {
		k.c.keepsBudgets, k.c.keepsKeyLimits = !k.Given("budgets"), !k.Given("key_limits")
		k.c.keepsZone, k.c.keepsFirstDay = !k.Given("cluster.time_zone"), !k.Given("cluster.first_day")
	}
	if !k.Given("nodes") && !limits && k.c.keepsZone && k.c.keepsFirstDay && k.OK() {
		k.Unreadable(k.Place(""), "", "changes nothing: it has neither nodes nor budgets nor key_limits", "write the whole list of one or more of them, as in the output of subak config example")
		return
	}
	if k.Given("nodes") {
		k.nodes()
	} else {
		k.c.Nodes, k.c.keepsNodes = roster, true
	}
	k.membership()
	if !k.c.keepsBudgets {
		k.budgets()
		checkTypicalCosts(k.Report, k.c.Budgets)
	}
	keyChecker{k}.limits()
	if k.OK() {
		k.specs()
	}
	if k.OK() {
		k.warnCalendar()
		k.lint((*linter).budgets, (*linter).keyLimits)
	}
}
