package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// linter warns of settings that have no effect, in a configuration without errors. Files that
// released versions ran must still run, so none of this is an error.
type linter struct {
	*checker
	counts map[string]int    // by kind
	last   map[string]string // the last path that was said, by kind
}

// maxSameWarnings is how often one warning is given, so that a thousand budgets do not bury the others.
const maxSameWarnings = 3

// lint runs checks, and sums up what they have left unsaid.
func (k *checker) lint(checks ...func(*linter)) {
	d := &linter{k, map[string]int{}, map[string]string{}}
	for _, check := range checks {
		check(d)
	}
	for _, kind := range slices.Sorted(maps.Keys(d.counts)) {
		if more := d.counts[kind] - maxSameWarnings; more > 0 {
			k.Warn(d.last[kind], fmt.Sprintf("the same warning applies to %d more", more))
		}
	}
}

func (d *linter) warnf(path, format string, args ...any) {
	d.warnAs(format, path, fmt.Sprintf(format, args...))
}

func (d *linter) warnAs(kind, path, what string) {
	if d.counts[kind]++; d.counts[kind] <= maxSameWarnings {
		d.last[kind] = path
		d.Warn(path, what)
	}
}

// unused names those fields of the section at path that are not at their default. A default is
// no request for anything, and subak config print writes them all.
func (d *linter) unused(path string, section any, why string, fields ...string) {
	set := reflect.Indirect(reflect.ValueOf(section))
	unset := reflect.New(set.Type()).Elem()
	yamlfile.SetDefaults(unset)
	for f, value := range set.Fields() {
		name := yamlfile.FieldName(f)
		if !slices.Contains(fields, name) || value.Kind() == reflect.Slice && value.Len() == 0 {
			continue
		}
		if !reflect.DeepEqual(value.Interface(), unset.FieldByIndex(f.Index).Interface()) {
			d.warnAs(name+why, yamlfile.Join(path, name), "has no effect "+why)
		}
	}
}

// node is about the settings outside of lists.
func (d *linter) node() {
	c := d.c
	if c.standalone {
		d.unused("node", c.Node, "in the subak command, only in a Go program that embeds the node", "coarse_clock")
	}
	switch a := c.Admin; {
	case a.TokenFile != "":
		d.unused("admin", a, "with admin.token_file: the token is required anyway", "insecure")
	case a.Listen.Loopback():
		d.unused("admin", a, "while only this machine reaches admin.listen", "insecure")
	}
	quotas := slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Quota.Enabled })
	if !quotas && (c.Admin.TokenFile != "" || c.Admin.Listen.Network == "unix") {
		d.unused("admin", c.Admin, "with a token or a unix socket: any host name works then", "hosts")
	}
	if c.Cluster.Single {
		d.unused("admin", c.Admin, "with cluster.single: there are no peers to lose", "ready_when_isolated")
	}
	bills := c.MeasuresTokens()
	if !bills && !c.anyClass(func(*Tenants) bool { return true }) && c.AccessLog.Requests == "none" && !c.HasRateLimit() {
		d.unused("usage", c.Usage, "while no budget has tenants", "names")
	}
	if !bills && !c.anyClass(func(t *Tenants) bool { return t.Fair }) {
		d.unused("usage", c.Usage, "while no class is fair: only those have totals; add fair: true to tenants", "tenants", "metrics")
	}
	if c.Cluster.DataDir == "" {
		d.unused("usage", c.Usage, "without cluster.data_dir: such a node always hands over", "hand_over")
	} else if c.Cluster.Single {
		d.unused("usage", c.Usage, "with cluster.single: no other node can take the totals, so they go to the log", "hand_over")
	}
}

func (c *Config) anyClass(has func(*Tenants) bool) bool {
	return slices.ContainsFunc(c.Budgets, func(b Budget) bool {
		return slices.ContainsFunc(b.Classes, func(class Class) bool { return class.Tenants != nil && has(class.Tenants) })
	})
}
