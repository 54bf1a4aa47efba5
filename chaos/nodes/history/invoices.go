package history

import (
	"fmt"
	"slices"
	"time"
)

// The laws that exports and bills share. A figure never exceeds what clients may have been told. If
// it calls itself exact, it lacks nothing. Otherwise it lacks only what was admitted in the times
// that it states as missing, and of which no copy can be reached.

// charge is what one operation of a client adds to an invoice. least and most differ if the client
// was not told the outcome.
type charge struct {
	Span
	node        int
	least, most float64
}

// figure is one number of an export or a bill.
type figure struct {
	Span
	document string // "export" or "bill"
	node     int
	limit    Limit
	key      string
	month    int
	found    float64
	exact    bool
	missing  []Span
	kind     durability
}

// truth holds bounds on a figure, computed from the clients' records.
type truth struct {
	most      float64
	told      float64 // what clients were told, except for losses that nothing can detect
	uncovered float64 // the part of told that lies outside the figure's missing times
	surviving float64 // what clients were told, and still has a copy
}

func (c *checker) truthOf(f figure, charges []charge) (t truth) {
	for _, x := range charges {
		if first, last := x.months(); x.Sent.After(f.Done) || f.month < first || last < f.month {
			continue
		}
		t.most += x.most
		if x.least == 0 || !x.within(f.month) || !x.Done.Add(copyLag).Before(f.Sent) {
			continue
		}
		fate := c.faults.fate(f.kind, x.Span, f.Done)
		if fate == kept {
			t.surviving += x.least
		}
		lostWithoutTrace := fate != kept && c.untraceable(x.Span, f.Done)
		if lostWithoutTrace || c.faults.mayBeInOtherCluster(x, f) || c.faults.mayBeNewCluster(f.node, f.Span) {
			continue
		}
		t.told += x.least
		if !slices.ContainsFunc(f.missing, x.overlaps) {
			t.uncovered += x.least
		}
	}
	return t
}

func (c *checker) checkFigure(f figure, t truth) {
	fail := func(rule, format string, args ...any) {
		v := Violation{Rule: fmt.Sprintf(rule+" (%s)", f.document, f.limit), At: f.Done, Limit: f.limit, Key: f.key}
		c.fail(v, "the %s of %s has %g for %q, %s", f.document, Name(f.node), f.found, f.key, fmt.Sprintf(format, args...))
	}
	calm := c.faults.calm(f.Span)
	switch {
	case f.found > t.most:
		fail("the %s is not above the truth", "but clients have used at most %g", t.most)
	case f.exact && f.found < t.told:
		fail("a complete %s is whole", "and calls that complete, but clients were told of %g", t.told)
	case calm && f.found < t.surviving:
		fail("the %s survives", "but %g have a copy", t.surviving)
	case !f.exact && f.found < t.uncovered:
		fail("the %s states the missing time", "but clients were told of %g outside%s", t.uncovered, c.times(f.missing...))
	}
	final := f.month == monthOf(f.Sent) && f.month == monthOf(f.Sent.Add(-openAfter)) || f.month < monthOf(f.Sent.Add(-finalAfter))
	if f.exact || !calm || !final {
		return
	}
	switch harm, bounded := c.firstHarm(f.Done); {
	case harm.IsZero():
		fail("the %s stays exact", "and calls that incomplete after only pauses, deploys and scaling")
	case bounded && slices.ContainsFunc(f.missing, func(s Span) bool { return s.Sent.Before(harm.Add(-missingMargin)) }):
		fail("the %s misses only the time of a crash", "and states%s as missing", c.times(f.missing...))
	}
}

const (
	// openAfter is the time after the start of a month within which every node can export it.
	openAfter = 2 * time.Second
	// finalAfter is the time after the end of a month at which its figures are final.
	finalAfter = time.Minute + time.Second
	// missingMargin is how long before a crash the time that it makes missing may begin. It is well
	// above the interval between saves.
	missingMargin = time.Minute
)

// firstHarm returns the start of the first episode before t that had more than pauses, deploys and
// scaling, or zero if there is none. bounded is true if no such episode can have lost state that was
// older than its last save.
func (c *checker) firstHarm(t time.Time) (first time.Time, bounded bool) {
	bounded = true
	for _, e := range c.faults.episodes {
		d := e.until(t)
		regrouped := c.mayHaveRegrouped(d)
		harmful := d.crashed|d.destroyed|d.full != 0 || d.cut || d.harmedDisk || regrouped
		if e.begin.After(t) || !harmful {
			continue
		}
		if first.IsZero() {
			first = e.begin
		}
		bounded = bounded && d.destroyed == 0 && !d.harmedDisk && !regrouped
	}
	return first, bounded
}

// untraceable reports whether a figure may omit a lost charge and still call itself complete. That
// is allowed if the cluster was bootstrapped again, or if every node lost its state and no witness
// has a record that state existed.
func (c *checker) untraceable(made Span, now time.Time) bool {
	for _, e := range c.faults.episodes {
		if e.begin.After(now) || !e.end.After(made.Sent) {
			continue
		}
		d := e.until(now)
		noDiskShowsState := d.emptied == d.members && d.damaged == 0 // a corrupted disk still shows that it had state
		if d.refounded || noDiskShowsState && !c.faults.witnessKnows(d) {
			return true
		}
	}
	return false
}

// chargeOf returns what a request of cost 1 adds to an invoice.
func (c *checker) chargeOf(r Request) charge {
	x := charge{Span: r.Span, node: r.Node}
	switch r.Outcome {
	case Admitted:
		x.least, x.most = 1, 1
	case Unknown:
		x.most = 1
		if e := c.faults.during(r.Span); e != nil { // a paused node decides the request when it resumes
			x.Done = e.end
		}
	case Refused:
	}
	return x
}

// charges returns the charges of the requests under a limit, by key. All attempts of one call make
// one charge, except that a crash can keep an attempt without a response from being refunded.
func (c *checker) charges(l Limit) map[string][]charge {
	byKey, calls := map[string][]charge{}, map[string]int{}
	for _, r := range c.Requests {
		if r.Limit != l {
			continue
		}
		x := c.chargeOf(r)
		if e := c.faults.during(r.Span); r.Outcome == Unknown && e != nil && e.until(e.end).erased() {
			r.Call = ""
		}
		if i, retried := calls[r.Call]; retried && r.Call != "" {
			byKey[r.Key][i].merge(x)
		} else {
			calls[r.Call] = len(byKey[r.Key])
			byKey[r.Key] = append(byKey[r.Key], x)
		}
	}
	return byKey
}

// merge adds another attempt of the same operation, either of which may have taken effect.
func (x *charge) merge(other charge) {
	if other.Sent.Before(x.Sent) {
		x.Sent = other.Sent
	}
	if other.Done.After(x.Done) {
		x.Done = other.Done
	}
	x.least, x.most = max(x.least, other.least), max(x.most, other.most)
}

// checkExports compares each key's exported usage with the responses to its requests.
func (c *checker) checkExports() {
	for _, l := range Invoiced() {
		byKey, refused := c.charges(l), map[string][]Span{}
		for _, r := range c.Requests {
			if r.Limit == l && r.Outcome == Refused {
				refused[r.Key] = append(refused[r.Key], r.Span)
			}
		}
		for _, x := range c.Exports {
			if x.Limit != l {
				continue
			}
			f := figure{
				Span: x.Span, document: "export", node: x.Node, limit: l, key: x.Key, month: monthOf(x.Month),
				found: x.AtLeast, exact: x.Exact, missing: x.Missing,
				kind: durabilityOf(Plain), // a strict limit is billed from a separate, ordinary count
			}
			charges := byKey[x.Key]
			if l == Held {
				charges = c.holdCharges(f)
			}
			t := c.truthOf(f, charges)
			t.most += f.undecided(refused[x.Key])
			c.checkFigure(f, t)
		}
	}
}

// undecided returns the number of the key's refused requests that were in progress during an export,
// which may have read a count that was undone a moment later.
func (f *figure) undecided(refused []Span) (n float64) {
	for _, r := range refused {
		if f.overlaps(Span{r.Sent, r.Done.Add(copyLag)}) {
			n++
		}
	}
	return n
}
