package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// linter finds ineffective settings in a valid configuration. A limit that can never apply is an error. A setting
// is only a warning if it is harmless, or if another node's file or a program could make it right.
type linter struct {
	*checker
	counts map[string]int    // number of warnings, by kind
	last   map[string]string // path of the last reported warning, by kind
	scoped []scopedLimit     // see scopedLimits
}

// maxSameWarnings limits the warnings of one kind, so that a thousand similar budgets do not bury
// other warnings.
const maxSameWarnings = 3

// lint runs checks, and then reports how many repeated warnings were suppressed.
func (k *checker) lint(checks ...func(*linter)) {
	d := &linter{checker: k, counts: map[string]int{}, last: map[string]string{}}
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

// faultf reports an error, whose fix follows "; fix: " in the format.
func (d *linter) faultf(path, format string, args ...any) {
	what, fix, _ := strings.Cut(fmt.Sprintf(format, args...), "; fix: ")
	d.Fault(path, what, fix)
}

// faultIf is faultf if the mistake is certain, and otherwise warnf.
func (d *linter) faultIf(certain bool, path, format string, args ...any) {
	if certain {
		d.faultf(path, format, args...)
	} else {
		d.warnf(path, format, args...)
	}
}

// hasAllFrontends reports whether only this file's listeners and Envoy services can charge the cluster's limits.
func (d *linter) hasAllFrontends() bool {
	return d.c.standalone && d.c.Cluster.Single && d.c.LimitAPI == nil
}

func (d *linter) warnAs(kind, path, what string) {
	if d.counts[kind]++; d.counts[kind] <= maxSameWarnings {
		d.last[kind] = path
		d.Warn(path, what)
	}
}

// unused warns that the named fields of a section have no effect, for the reason why. It skips
// fields at their default value, since subak config print writes all defaults.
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

// node lints the settings outside of lists.
func (d *linter) node() {
	c := d.c
	if c.standalone {
		d.unused("node", c.Node, "in the subak command, only in a Go program that embeds the node", "coarse_clock")
	}
	quotas := slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Quota.Enabled })
	if anyHost := c.Admin.TokenFile != "" || c.Admin.Listen.Network == "unix"; anyHost && !quotas && c.Admin.Listen.Loopback() {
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
