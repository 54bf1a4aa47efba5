package epoch

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

// Difference is one thing that differs between two documents.
type Difference struct {
	// Subject is what differs: "budget origin", "node ams".
	Subject string `json:"subject"`
	// What names the change: "added", "removed", "limit", "burst", "weight", "class high:
	// reservation", "cap of low at ams" and so on.
	What string `json:"what"`
	// Before and After, with units, for people; empty where there is none.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`

	// These follow from What.
	class     string // the class that was added or removed
	isReserve bool
	ofPin     bool
	public    string // What without a tenant's name, if it has one
}

const whatAdded, whatRemoved = "added", "removed"

// The differences that a new value of a limit causes.
const (
	whatLimit        = "limit"
	whatReservation  = "reservation"
	whatPeriod       = "period"
	whatDefaultBurst = "default burst"
	whatAllowances   = "allowances"
)

// followsLimit reports whether a new value of a limit can cause the difference.
func (d Difference) followsLimit() bool {
	return d.part() == limitPart || d.part() == reservesPart || d.What == whatPeriod || d.What == whatDefaultBurst
}

// OfLimitValue reports whether a budget or key limit was added or removed, or has another limit.
func (d Difference) OfLimitValue() bool {
	_, isLimit := limitOf(d.Subject)
	changesValue := d.What == whatLimit || d.What == whatAdded || d.What == whatRemoved
	return isLimit && changesValue
}

// part returns the part of the subject that differs. It only selects what is reported.
func (d Difference) part() part {
	switch {
	case d.What == whatLimit:
		return limitPart
	case d.What == whatAllowances:
		return allowancesPart
	case d.isReserve:
		return reservesPart
	}
	return otherPart
}

// String is the difference in one line.
func (d Difference) String() string {
	switch {
	case d.Before == "" && d.After == "":
		return d.Subject + ": " + d.What
	case d.Before == "":
		return d.Subject + ": " + d.What + " " + d.After
	case d.After == "":
		return d.Subject + ": " + d.What + " (was " + d.Before + ")"
	}
	return d.Subject + ": " + d.What + " " + d.Before + " -> " + d.After
}

// DescribeAgainstFile describes a difference between the active epoch and a file that has not been
// applied. It says where each value is found, because nothing has been added or removed yet.
func (d Difference) DescribeAgainstFile() string {
	item, isItem := d.Subject, d.What == whatAdded || d.What == whatRemoved
	if d.class != "" {
		item, isItem = d.Subject+": class "+d.class, true
	}
	switch {
	case isItem && d.After == "":
		return fmt.Sprintf("%s (%s) is in the cluster but not in the file", item, d.Before)
	case isItem:
		return fmt.Sprintf("%s (%s) is in the file but not in the cluster", item, d.After)
	case d.Before == "" && d.After == "":
		return d.String()
	}
	return fmt.Sprintf("%s: %s %s in the cluster, %s in the file", d.Subject, d.What, cmp.Or(d.Before, "not set"), cmp.Or(d.After, "not set"))
}

// Diff returns the differences from old to fresh, which must be in canonical order. It lists nodes,
// then budgets, then key limits, then pins, each by name. It compares Sizes only if both documents have them.
func Diff(old, fresh *Document) []Difference {
	var out []Difference
	if old.Cluster != fresh.Cluster {
		out = append(out, Difference{Subject: "cluster", What: "name", Before: old.Cluster, After: fresh.Cluster})
	}
	out = append(out, diffCalendar(old.Calendar, fresh.Calendar)...)
	out = append(out, diffAuto(old.Auto, fresh.Auto)...)
	union(old.Nodes, fresh.Nodes, func(n Node) string { return n.Name }, func(a, b *Node) {
		switch {
		case a == nil:
			out = append(out, Difference{Subject: "node " + b.Name, What: whatAdded, After: "weight " + strconv.FormatInt(b.Weight, 10)})
		case b == nil:
			out = append(out, Difference{Subject: "node " + a.Name, What: whatRemoved, Before: "weight " + strconv.FormatInt(a.Weight, 10)})
		case a.Weight != b.Weight:
			out = append(out, Difference{Subject: "node " + a.Name, What: "weight", Before: strconv.FormatInt(a.Weight, 10), After: strconv.FormatInt(b.Weight, 10)})
		}
	})
	union(old.Budgets, fresh.Budgets, func(b Budget) string { return b.Name }, func(a, b *Budget) {
		switch {
		case a == nil:
			out = append(out, Difference{Subject: budgetSubject(b.Name), What: whatAdded, After: b.limitWords(fresh.periodOf(b))})
		case b == nil:
			out = append(out, Difference{Subject: budgetSubject(a.Name), What: whatRemoved, Before: a.limitWords(old.periodOf(a))})
		default:
			c := comparison{subject: budgetSubject(a.Name), unit: b.Unit, periods: [2]time.Duration{old.periodOf(a), fresh.periodOf(b)}, out: out}
			c.budget(a, b)
			sized := old.Sizes != nil && fresh.Sizes != nil
			if sized || (a.Spec.Mode == allocator.Paper) != (b.Spec.Mode == allocator.Paper) {
				c.note("mode", ModeName(a.SpecWith(old.Sizes[a.Name]).Mode), ModeName(b.SpecWith(fresh.Sizes[b.Name]).Mode))
			}
			if sized {
				c.size(old.Sizes[a.Name], fresh.Sizes[b.Name], a.Burst == enforce.DefaultBurst && b.Burst == a.Burst)
				c.tenantSizes(old.Sizes, fresh.Sizes, b)
			}
			c.limits(a, b)
			c.cells(old, fresh, &a.Spec, &b.Spec)
			out = c.out
		}
	})
	return slices.Concat(out, diffKeyLimits(old.KeyLimits, fresh.KeyLimits), diffPins(old, fresh))
}

// union merges two lists sorted by key. It calls visit with both elements if their keys match, and
// otherwise with one element and nil.
func union[T any](a, b []T, key func(T) string, visit func(x, y *T)) {
	i, j := 0, 0
	for i < len(a) || j < len(b) {
		switch {
		case j == len(b) || i < len(a) && key(a[i]) < key(b[j]):
			visit(&a[i], nil)
			i++
		case i == len(a) || key(b[j]) < key(a[i]):
			visit(nil, &b[j])
			j++
		default:
			visit(&a[i], &b[j])
			i++
			j++
		}
	}
}

// comparison collects what differs in one budget.
type comparison struct {
	subject, unit string
	periods       [2]time.Duration // in which the old and the new limit are written
	out           []Difference
}

func (c *comparison) note(what, before, after string) {
	c.add(Difference{What: what, Before: before, After: after})
}

func (c *comparison) add(d Difference) {
	if d.Before != d.After {
		d.Subject = c.subject
		c.out = append(c.out, d)
	}
}

func (c *comparison) budget(a, b *Budget) {
	if a.Spec.Budget != b.Spec.Budget || a.Unit != b.Unit {
		c.note(whatLimit, a.limitWords(c.periods[0]), b.limitWords(c.periods[1]))
	}
	c.note("burst", a.Burst.String(), b.Burst.String())
	c.note("revocable", yes(a.Revocable), yes(b.Revocable))
	c.note("takeover", takeover(a.TakeoverPPM), takeover(b.TakeoverPPM))
	c.note("shadow", yes(a.Shadow), yes(b.Shadow))
	c.note("headroom", headroomName(a.Spec.Headroom), headroomName(b.Spec.Headroom))
	c.note("insurance", share(a.Spec.InsurancePPM), share(b.Spec.InsurancePPM))
	order := func(s *allocator.Spec) string {
		names := make([]string, len(s.Classes))
		for k := range names {
			names[k] = s.Classes[k].Name
		}
		return strings.Join(names, " > ")
	}
	c.note("classes", order(&a.Spec), order(&b.Spec))
	for _, y := range b.Spec.Classes {
		if k := classAt(&a.Spec, y.Name); k >= 0 {
			c.class(&a.Spec.Classes[k], &y, a.Unit)
			c.note("class "+y.Name+": tenants", a.TenantsOf(y.Name).words(a.Unit), b.TenantsOf(y.Name).words(b.Unit))
			compareNamed(y.Name, a, b, c.add)
		} else {
			c.out = append(c.out, Difference{Subject: c.subject, What: "class " + y.Name + " added, reservation", After: rate(y.Reservation, b.Unit), class: y.Name})
		}
	}
	for _, x := range a.Spec.Classes {
		if classAt(&b.Spec, x.Name) < 0 {
			c.out = append(c.out, Difference{Subject: c.subject, What: "class " + x.Name + " removed", Before: rate(x.Reservation, a.Unit), class: x.Name})
		}
	}
}

func (c *comparison) class(a, b *allocator.ClassSpec, unit string) {
	at := "class " + a.Name + ": "
	if a.Reservation != b.Reservation || unit != c.unit {
		c.add(Difference{What: at + whatReservation, Before: ratePer(a.Reservation, unit, c.periods[0]), After: ratePer(b.Reservation, c.unit, c.periods[1]), isReserve: true})
	}
	c.note(at+"lend", share(a.Lend), share(b.Lend))
	c.note(at+"borrow", share(a.Borrow), share(b.Borrow))
	c.note(at+"protect", share(a.Protect), share(b.Protect))
	c.note(at+"preempts", yes(a.Preempts), yes(b.Preempts))
	c.note(at+"level 1", ruleName(a.Rule), ruleName(b.Rule))
}

// cells compares the per-node floors and caps of each class.
func (c *comparison) cells(old, fresh *Document, a, b *allocator.Spec) {
	for k, class := range b.Classes {
		was := classAt(a, class.Name)
		for i, n := range fresh.Nodes {
			at := " of " + class.Name + " at " + n.Name
			j := old.node(n.Name)
			c.note("floor"+at, bound(a.Floors, was, j, 0, c.unit), bound(b.Floors, k, i, 0, c.unit))
			c.note("cap"+at, bound(a.Caps, was, j, -1, c.unit), bound(b.Caps, k, i, -1, c.unit))
		}
	}
}

// bound formats one floor or cap. none is the value that stands for no bound.
func bound(rows [][]allocator.Rate, k, i int, none allocator.Rate, unit string) string {
	if k < 0 || i < 0 || k >= len(rows) || i >= len(rows[k]) || rows[k][i] == none {
		return "none"
	}
	return rate(rows[k][i], unit)
}

// classAt returns the position of a named class, or -1.
func classAt(s *allocator.Spec, name string) int {
	return slices.IndexFunc(s.Classes, func(c allocator.ClassSpec) bool { return c.Name == name })
}

// rate writes micro-units per second exactly, without a trailing fraction of 0.
func rate(r allocator.Rate, unit string) string {
	whole, part := r/allocator.Unit, r%allocator.Unit
	s := strconv.FormatInt(int64(whole), 10)
	if part != 0 {
		s += "." + strings.TrimRight(fmt.Sprintf("%06d", part), "0")
	}
	return s + unit
}

// ratePer writes a rate for the period in which it was written, such as 40/min, if that is a whole amount.
func ratePer(r allocator.Rate, unit string, period time.Duration) string {
	amount := float64(r) / float64(allocator.Unit) * period.Seconds()
	whole := math.Round(amount)
	if whole < 1 || math.Abs(amount-whole) > period.Seconds()/float64(allocator.Unit) { // the rate was rounded to a micro-unit
		return rate(r, unit)
	}
	name := map[time.Duration]string{time.Minute: "min", time.Hour: "h"}[period]
	return fmt.Sprintf("%.0f%s/%s", whole, strings.TrimSuffix(unit, "/s"), cmp.Or(name, period.String()))
}

func share(ppm int64) string {
	if ppm == allocator.Unlimited {
		return "unlimited"
	}
	return rate(allocator.Rate(ppm)*100, "%")
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func ruleName(r allocator.Rule) string {
	if r == allocator.MaxMin {
		return "maxmin"
	}
	return "proportional"
}

func headroomName(h allocator.Headroom) string {
	switch h {
	case allocator.HeadroomOwnerKeeps:
		return "owner-keeps"
	case allocator.HeadroomByDemand:
		return "by-demand"
	case allocator.HeadroomByBase:
	}
	return "by-base"
}

func takeover(ppm *int64) string {
	if ppm == nil {
		return "off"
	}
	return share(*ppm)
}
