package history

import "time"

// billLag is the documented time after which a call's cost is on the serving node's disk and
// replicated to two peers. The peers save it to their disks within a further billSave.
const billLag, billSave = 6 * time.Second, 5 * time.Second

// checkBills compares each bill with the calls and batches that clients have made, at $1 each.
func (c *checker) checkBills() {
	var calls []charge
	for _, charges := range c.charges(Dollars) {
		calls = append(calls, charges...)
	}
	batches := c.batchCharges()
	for _, b := range c.Bills {
		f := figure{
			Span: b.Span, document: "bill", node: b.Node, limit: Dollars, month: monthOf(b.Sent), found: b.USD, exact: b.Complete, missing: b.Missing,
			kind: durability{copies: 3, spread: billLag, save: billLag, relay: billSave},
		}
		if !b.within(f.month) {
			continue
		}
		t := c.truthOf(f, calls)
		if t.most = c.served(f); float64(b.Calls) > t.most {
			f.found = float64(b.Calls)
		}
		c.checkFigure(f, t)
		f.limit, f.found = Batch, b.BatchUSD
		c.checkFigure(f, c.truthOf(f, batches))
	}
}

// served returns the number of calls that the provider has served in the figure's month so far.
func (c *checker) served(f figure) (n float64) {
	for _, at := range c.Served {
		if _, last := (Span{at, at}).months(); !at.After(f.Done) && last == f.month {
			n++
		}
	}
	return n
}

// batchCharges returns one charge for each batch that was polled. Any poll may settle the batch. A
// poll must do so if there was no fault during it or the batch's start, and the batch's note survives.
func (c *checker) batchCharges() (charges []charge) {
	starts, index := map[string]Request{}, map[string]int{}
	for _, r := range c.Requests {
		if r.Limit == Batch {
			starts[r.Key] = r
		}
		if r.Limit != Poll || r.Outcome == Refused {
			continue
		}
		x, start := c.chargeOf(r), starts[r.Key].Span
		if !c.faults.calm(r.Span) || !c.faults.calm(start) || c.faults.fate(durabilityOf(Batch), start, r.Done) != kept {
			x.least = 0
		}
		switch i, polled := index[r.Key]; {
		case !polled:
			index[r.Key] = len(charges)
			charges = append(charges, x)
		case charges[i].least == 0:
			charges[i].merge(x)
		}
	}
	return charges
}
