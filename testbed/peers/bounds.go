package main

import (
	"math"

	"github.com/subak-io/subak/testbed/peers/measure"
)

// The margins are the factors by which a figure may be worse than its record before a run fails.
// docs/internals/benchmarks.md compares them with the noise.
const (
	mean  = 1.25 // for times, rates and CPU time, which average thousands of operations
	short = 1.5  // for two libraries' decisions of nanoseconds, which a busy cache or core slows unequally
	tail  = 2.0  // for a p99 of thousands of requests
	paced = 2.0  // for a paced server beside a saturated one, which follows the machine's speed
	pages = 4.0  // for a p99 of about a hundred pages, which one stall of the machine decides
)

// record is the worst value of an expectation that was known when its bound was set. A later run may be
// worse, within the margin. The raw and coarse variants of a decision share its record.
type record struct{ worst, margin float64 }

// records returns the records by expectation. Every regression bound follows one rule: it is the
// record, made worse by its margin. Lower a record after a speed-up, and raise it only for a run
// that was slower without a change to the code, or for a cost that was accepted.
//
// An expectation without a record has its goal as its bound. Those are the exact counts, the limits
// on memory, and the nanoseconds that counters add, which noise does not bring near their goals.
func records() map[string]record {
	return map[string]record{
		"library/decision":       {0.34, short},
		"library/decision-raw":   {0.34, short},
		"library/coarse":         {0.19, short},
		"library/coarse-raw":     {0.19, short},
		"library/cores":          {0.28, short},
		"library/cores-coarse":   {0.28, short},
		"library/refusal":        {1.08, mean},
		"library/cores-refusal":  {1.07, mean},
		"library/tenants":        {0.66, short},
		"library/tenants-handle": {0.33, short},
		"library/tenants-fair":   {0.69, short},

		"frontend/rls":         {1.50, mean},
		"frontend/rls-cpu":     {0.66, mean},
		"frontend/check":       {1.64, mean},
		"frontend/proxy":       {1.89, mean},
		"frontend/proxy-p99":   {0.54, tail},
		"frontend/proxy-tuned": {2.50, mean},
		"frontend/access-log":  {0.93, mean},
		"quotas/nginx":         {0.90, mean},
		"quotas/haproxy":       {0.94, mean},

		"misses/nginx":         {1.35, mean},
		"misses/varnish":       {1.83, mean},
		"misses/trafficserver": {2.46, mean}, // an accepted cost: only a Lua script in both passes keeps cache.config in effect

		"proxies/refused":   {1.63, mean},
		"proxies/forwarded": {1.65, mean},
		"http2/refused-1":   {2.83, mean},
		"http2/refused-16":  {4.15, mean},
		"scale/hosts":       {1.08, mean},
		"scale/budgets":     {1.41, mean},

		"traffic/post":        {1.96, mean},
		"traffic/post-http2":  {3.37, mean},
		"traffic/https":       {1.46, mean},
		"traffic/https-http2": {1.49, mean},
		"traffic/distant":     {1.01, mean},

		"flood/cpu":                 {0.163, paced},
		"flood/pages-http1":         {1.31, pages},
		"flood/pages-http1-haproxy": {0.93, pages},
		"flood/pages-http1-first":   {2.27, pages},
		"flood/pages-http2":         {2.55, pages},
		"flood/pages-http2-haproxy": {1.96, pages},
		"flood/pages-http2-first":   {5.82, pages},

		"perkey/redis":         {1.53, mean},
		"perkey/same-rate-p99": {0.71, tail},
		"perkey/api-cpu":       {1.78, mean},
		"perkey/api-check-cpu": {1.71, mean},
		"perkey/nodes-flat":    {1.04, mean},
		"perkey/decision":      {0.603, short},
	}
}

// bound returns the regression bound, rounded to hundredths.
func (r record) bound(sense measure.Sense) float64 {
	if sense == measure.AtLeast {
		return math.Round(100*r.worst/r.margin) / 100
	}
	return math.Round(100*r.worst*r.margin) / 100
}

// withBounds sets the regression bound of each expectation that has a record.
func withBounds(cases []measure.Case) []measure.Case {
	all := records()
	for _, c := range cases {
		for i, e := range c.Expectations {
			if r, ok := all[e.ID]; ok {
				c.Expectations[i].Regression = r.bound(e.Sense)
			}
		}
	}
	return cases
}
