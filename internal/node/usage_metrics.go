package node

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/usage"
)

// usageCollector exports the allowances, and the usage.metrics tenants of each class that
// have cost the most this month. That set changes slowly, so few series come and go.
type usageCollector struct {
	n                                   *Node
	requests, used, refusals, all, part *prometheus.Desc
	amount, spent, here                 *prometheus.Desc
	monthRequests, unsaved, passed      *prometheus.Desc
}

func newUsageCollector(n *Node) *usageCollector {
	tenant, allowance := []string{"budget", "class", "tenant", "name"}, []string{"budget", "tenant", "name", "per"}
	return &usageCollector{
		n:             n,
		requests:      desc("tenant_requests_total", "Requests of a heavy tenant that this node admitted this month.", tenant...),
		refusals:      desc("tenant_refusals_total", "Requests of a heavy tenant that this node refused this month.", tenant...),
		used:          desc("tenant_month_used", "Units of a heavy tenant in this node's totals of the month. Refunds lower it.", tenant...),
		monthRequests: desc("tenant_month_requests", "Admitted requests of a heavy tenant in this node's totals of the month.", tenant...),
		unsaved:       desc("usage_unsaved_requests", "Requests whose counts are in memory only, because the disk has failed."),
		passed:        desc("usage_passed_requests_total", "Requests whose counts this node has taken from another, given to one, or written to its log.", "how"),
		all:           desc("class_month_used", "Units of all tenants of a fair class in this node's totals of the month.", "budget", "class"),
		part:          desc("class_tenant_part_rate", "What a busy tenant of weight 1 gets over all nodes, units per second; 0 unless the class is overloaded.", "budget", "class"),
		amount:        desc("allowance_amount", "Units that all nodes together may admit in a day or month.", allowance...),
		spent:         desc("allowance_used", "Units of the present day or month that all nodes have used.", allowance...),
		here:          desc("allowance_here", "Units that this node can still admit without its peers.", allowance...),
	}
}

// Describe implements prometheus.Collector.
func (c *usageCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.requests, c.used, c.refusals, c.all, c.part, c.amount, c.spent, c.here, c.monthRequests, c.unsaved, c.passed} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *usageCollector) Collect(ch chan<- prometheus.Metric) {
	if !c.n.accounts.on.Load() {
		return
	}
	all, err := c.n.Tenants(api.TenantQuery{By: "cost", Top: c.n.cfg.Usage.Metrics})
	if err != nil {
		return // the loop is stalled, which other series show
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	u := &c.n.accounts
	gauge(c.unsaved, float64(u.endangered()))
	for how, count := range map[string]*atomic.Int64{"taken": &u.taken, "given": &u.given, "logged": &u.logged} {
		ch <- prometheus.MustNewConstMetric(c.passed, prometheus.CounterValue, float64(count.Load()), how)
	}
	for _, k := range all.Classes {
		gauge(c.all, float64(k.Total.Used), k.Budget, k.Class)
		gauge(c.part, k.Part, k.Budget, k.Class)
		for _, t := range k.Tenants {
			if t.Total == (api.Totals{}) {
				continue // only peers have seen it
			}
			labels := []string{k.Budget, k.Class, t.ID, t.Name}
			gauge(c.used, float64(t.Total.Used), labels...)
			gauge(c.monthRequests, float64(t.Total.Requests), labels...)
			id, _ := epoch.ParseID(t.ID)
			own := u.store.Own(usage.Class{Budget: k.Budget, Name: k.Class}, id) // or rate() would count a handover as traffic
			ch <- prometheus.MustNewConstMetric(c.requests, prometheus.CounterValue, float64(own.Requests), labels...)
			ch <- prometheus.MustNewConstMetric(c.refusals, prometheus.CounterValue, float64(own.Refusals), labels...)
		}
	}
	for _, a := range all.Allowances {
		labels := []string{a.Budget, a.Tenant, a.Name, a.Per}
		gauge(c.amount, float64(a.Amount), labels...)
		gauge(c.spent, float64(a.Used), labels...)
		gauge(c.here, float64(a.Here), labels...)
	}
}
