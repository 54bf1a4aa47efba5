package history

import "time"

// billLag is the documented time after which a call's cost is on the serving node's disk and
// replicated to two peers. The peers save it to their disks within a further billSave.
const billLag, billSave = 6 * time.Second, 5 * time.Second

// checkBills compares each bill with the calls that the provider has served, at $1 each.
func (c *checker) checkBills() {
	k := durability{copies: 3, spread: billLag, save: billLag, relay: billSave}
	for _, b := range c.Bills {
		month := monthOf(b.Sent)
		if !b.within(month) {
			continue
		}
		served := 0
		for _, at := range c.Served {
			if _, last := (Span{at, at}).months(); !at.After(b.Done) && last == month {
				served++
			}
		}
		var known, surviving int
		for _, r := range c.Requests {
			if r.Limit != Dollars || r.Outcome != Admitted || !r.within(month) || !r.Done.Add(copyLag).Before(b.Sent) {
				continue
			}
			fate := c.faults.fate(k, r.Span, b.Done)
			if fate == kept {
				surviving++
			}
			if (fate == kept || !c.untraceable(r, b.Done)) && !c.faults.mayBeInOtherCluster(r, b) {
				known++
			}
		}
		c.checkBill(b, served, known, surviving)
	}
}

func (c *checker) checkBill(b Bill, served, known, surviving int) {
	v := Violation{At: b.Done, Limit: Dollars}
	switch {
	case b.Calls > served || b.USD > float64(served):
		v.Rule = "the bill is not above the truth"
		c.fail(v, "the bill of %s has %d calls and $%g, but the provider has served %d", Name(b.Node), b.Calls, b.USD, served)
	case b.Complete && b.USD < float64(known) && !c.faults.mayBeNewCluster(b.Node, b.Span):
		v.Rule = "a complete bill is whole"
		c.fail(v, "the bill of %s says complete with %d calls and $%g, but clients have made %d", Name(b.Node), b.Calls, b.USD, known)
	case c.faults.calm(b.Span) && b.USD < float64(surviving):
		v.Rule = "the bill survives"
		c.fail(v, "the bill of %s has %d calls and $%g, but %d have a copy", Name(b.Node), b.Calls, b.USD, surviving)
	}
}

// untraceable reports whether a bill may omit the lost call r and still be marked complete. That is
// allowed if the cluster was bootstrapped again, or if every node lost its state and no witness has
// a record that state existed.
func (c *checker) untraceable(r Request, now time.Time) bool {
	for _, e := range c.faults.episodes {
		if e.begin.After(now) || !e.end.After(r.Sent) {
			continue
		}
		if d := e.until(now); d.refounded || d.emptied == c.All() && d.damaged == 0 && !c.faults.witnessKnows(d) {
			return true
		}
	}
	return false
}
