package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

const day = 24 * time.Hour

// maxPeriodLength returns the maximum length of a day or month, including a daylight saving change.
func maxPeriodLength(per calendar.Period) time.Duration {
	if per == calendar.Month {
		return 31*day + time.Hour
	}
	return day + time.Hour
}

// budgets lints the budgets. It also runs for changes to a running cluster.
func (d *linter) budgets() {
	for i := range d.c.Budgets {
		path, b := fmt.Sprintf("budgets[%d]", i), &d.c.Budgets[i]
		d.sharing(path, b)
		d.reachable(path, b.Allowances, b.Limit, b.BurstInForce(), nil)
		// A limit is spread evenly over its period, whereas an allowance can be spent at once.
		bareDailyRequests := b.Limit.Period == day && b.Limit.Unit == Requests && b.Burst == 0 && len(b.Allowances) == 0
		probablyMeansAllowance := b.Limit.Period > day || bareDailyRequests
		if probablyMeansAllowance {
			d.spread(path+".limit", b.Limit)
		}
		for j, cell := range b.Cells {
			if cell.Cap != nil && cell.Cap.Rate >= b.Limit.Rate {
				d.warnf(fmt.Sprintf("%s.cells[%d].cap", path, j), "has no effect: it is not below the limit, %v", b.Limit)
			}
		}
		if d.Given(path+".tenants") && !slices.ContainsFunc(d.tenantSections(i), func(s tenantSection) bool { return s.path == path+".tenants" }) {
			d.warnf(path+".tenants", "has no effect: every class has its own tenants, which replace these whole")
		}
		for _, s := range d.tenantSections(i) {
			d.tenantBounds(s, b)
		}
	}
	if !d.c.keepsBudgets && !d.c.anyClass(func(t *Tenants) bool { return t.Fair }) {
		d.windows()
	}
}

// windows warns about time_zone and first_day if nothing uses them. Call it only if no class shares
// its capacity fairly among tenants, since such a class always counts usage by month.
func (d *linter) windows() {
	var all []Allowance
	for _, b := range d.c.Budgets {
		all = append(all, b.Allowances...)
	}
	for _, per := range []calendar.Period{calendar.Day, calendar.Month} {
		if d.c.anyKeyAmount(func(a policy.Amount) bool { return a.Calendar == per }) {
			all = append(all, Allowance{Allowance: epoch.Allowance{Per: per}})
		}
	}
	if len(all) == 0 {
		d.unused("cluster", d.c.Cluster, "without allowances, a fair class or a key limit per day or month: a budget's limit such as 1000/day is a rate, and knows no midnight", "time_zone", "first_day")
	} else if !slices.ContainsFunc(all, func(a Allowance) bool { return a.Per == calendar.Month }) {
		d.unused("cluster", d.c.Cluster, "without a monthly allowance, a monthly key limit or a fair class", "first_day")
	}
}

// sharing lints the settings for sharing a budget among classes and nodes.
func (d *linter) sharing(path string, b *Budget) {
	if d.c.Cluster.Single {
		d.unused(path, b, "with cluster.single: it is about several nodes", "headroom", "takeover")
	}
	if len(b.Classes) == 1 {
		const why = "in a budget with one class"
		d.unused(path, b, why, "revocable")
		d.unused(path+".classes[0]", b.Classes[0], why, "lend", "borrow", "protect", "preempts")
		if d.c.Cluster.Single {
			d.unused(path, b, why+" and one node", "mode", "insurance")
		}
		return
	}
	for i, class := range b.Classes {
		at := fmt.Sprintf("%s.classes[%d]", path, i)
		if !slices.ContainsFunc(b.Classes[i+1:], func(c Class) bool { return c.Protect < Whole }) {
			d.unused(at, class, "while no lower class has protect below 100%", "preempts")
		}
		if class.Reserve.Percent == 0 && class.Reserve.Amount.Rate == 0 {
			d.unused(at, class, "in a class that reserves nothing", "lend", "protect")
			if class.Borrow != Unlimited {
				d.warnf(at+".borrow", "is a percentage of a reserve of 0, so the class never gets anything; remove it, or bound the class by cells")
			}
		} else if b.Credits == 0 && !slices.ContainsFunc(b.Classes[:i], func(c Class) bool { return c.Preempts }) {
			d.unused(at, class, "without the budget's credits, or a higher class with preempts: true", "protect")
		}
	}
}

// reachable warns about allowances that can never be used up, because the rate limit or another
// allowance is reached first.
func (d *linter) reachable(path string, own []Allowance, limit Limit, burst time.Duration, outer []Allowance) {
	for i, a := range own {
		at := fmt.Sprintf("%s.allowances[%d]", path, i)
		tighter := func(o Allowance) bool {
			if o.Per == calendar.Day && a.Per == calendar.Month {
				return o.Amount < a.Amount/31
			}
			return o.Amount < a.Amount
		}
		all := slices.Concat(own, outer)
		if j := slices.IndexFunc(all, tighter); j >= 0 {
			d.warnf(at, "%s is never reached: the allowance %s ends sooner", a.Written, all[j].Written)
		} else if most := unitsIn(limit.Rate, maxPeriodLength(a.Per)+burst); limit.Rate > 0 && most < a.Amount {
			d.warnf(at, "%s is never reached: the limit %v admits at most %s in a %s", a.Written, limit, amountWords(float64(most), a.Unit), a.Per)
		}
	}
}

// spread warns that a rate with a long period is spread evenly over that period. The author
// probably meant an allowance, a daily or monthly total that can be spent at once.
func (d *linter) spread(path string, l Limit) {
	d.warnf(path, "%v is a rate, spread evenly: %s; for an amount that can be spent at once, write it under allowances, per day or month, "+
		"and here the rate at which it may be spent", l, rateWords(l.Amount, time.Hour, 1))
}

// tenantSection is one tenants section of the file, and the indexes of the classes that it applies
// to.
type tenantSection struct {
	*Tenants
	path    string
	classes []int
}

func (k *checker) tenantSections(budget int) (list []tenantSection) {
	for i, class := range k.c.Budgets[budget].Classes {
		if class.Tenants == nil {
			continue
		}
		at := slices.IndexFunc(list, func(s tenantSection) bool { return s.Tenants == class.Tenants })
		if at < 0 {
			path := fmt.Sprintf("budgets[%d].classes[%d].tenants", budget, i)
			if !k.Given(path) {
				path = fmt.Sprintf("budgets[%d].tenants", budget)
			}
			at, list = len(list), append(list, tenantSection{Tenants: class.Tenants, path: path})
		}
		list[at].classes = append(list[at].classes, i)
	}
	return list
}

func (d *linter) tenantBounds(s tenantSection, b *Budget) {
	if s.Each.IsRate && s.Each.Amount.Rate > b.Limit.Rate {
		d.warnf(s.path+".each", "is more than the whole budget, %v, so it has no lasting effect", b.Limit)
	}
	for i, n := range s.Named {
		at, limit := fmt.Sprintf("%s.named[%d]", s.path, i), b.Limit
		switch l := n.Limit; {
		case l == nil:
		case l.Blocked() && len(n.Allowances) > 0:
			d.warnf(at+".allowances", "has no effect while the tenant is blocked")
		case l.Rate > b.Limit.Rate:
			d.warnf(at+".limit", "%v is %s, %.3g times the whole budget of %v, so it is never reached", l, l.words(), float64(l.Rate)/float64(b.Limit.Rate), b.Limit)
		case l.Rate > 0:
			limit = *l
			if l.Period >= day {
				d.spread(at+".limit", limit)
			}
		}
		d.reachable(at, n.Allowances, limit, time.Hour, b.Allowances)
		if _, ok := d.References().Written(at + ".name"); ok {
			d.warnf(at+".name", "stays no secret: all nodes store it, and the plans of changes show it")
		}
	}
}
