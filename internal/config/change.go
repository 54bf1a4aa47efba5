package config

import "cmp"

// ParseChange reads what a running cluster can take from a file: cluster.name,
// the calendar, nodes, budgets, key limits and the costs that doors name. The file may be a whole
// configuration, whose other fields are decoded but not checked, or those fields alone. If it lists no nodes, roster is used;
// if it lists no budgets, Budgets stays empty. cluster.name may be missing. name is the
// file's name in messages; "" is "the change". The error, if any, is a [Faults] with
// everything that is wrong.
func ParseChange(name string, data []byte, roster []Node) (*Config, error) {
	return Values(nil).ParseChange(name, data, roster)
}

// ParseChange is the function of that name for a file with references.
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
	if !k.Given("cluster.name") { // a whole configuration has such sections as a matter of course
		for _, section := range []string{"node", "gossip", "protocol", "admin", "log", "access_log", "usage", "prices", "listeners", "envoy"} {
			if k.Given(section) {
				k.Warn(section, "is each node's own, and a change leaves it as it is; edit the nodes' files and reload them")
			}
		}
	}
	k.c.droppedCosts, k.c.droppedRateLimit = k.c.frontendCosts(), k.c.HasRateLimit()
	k.c.Listeners, k.c.Envoy = nil, nil // each node's own
	if k.Given("cluster.name") {
		k.name("cluster.name", k.c.Cluster.Name)
	}
	k.calendar()
	limits := k.Given("budgets") || k.Given("key_limits") || k.c.droppedRateLimit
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
