package history

// checkRate checks that no time window has more admitted requests than the budget allows: limit x
// (window + burst), plus one request for each node's token bucket. A request counts only in windows
// that contain its entire span. With "without_majority: regroup", the bound does not hold from the
// start of a partition until the groups have merged.
func (c *checker) checkRate() {
	var admitted []Request
	for _, r := range c.Requests {
		if r.Limit != Rate || r.Outcome != Admitted {
			continue
		}
		if e := c.faults.during(r.Span); e == nil || !c.mayHaveRivals(e.until(r.Done)) {
			admitted = append(admitted, r)
		}
	}
	for _, first := range admitted {
		count := 0
		for _, last := range admitted {
			if last.Sent.Before(first.Sent) {
				continue
			}
			count++
			window := last.Done.Sub(first.Sent)
			if most := RatePerSecond*(window.Seconds()+1) + float64(c.Nodes); float64(count) > most {
				c.fail(Violation{Rule: "the budget's bound", At: last.Done, Limit: Rate}, "%d requests were admitted in %v, and %.1f may be", count, window, most)
				return
			}
		}
	}
}

// mayHaveRivals reports whether two independent clusters (lineages) may have run at the same time.
// Restoring an old disk can revive an earlier lineage.
func (c *checker) mayHaveRivals(d *damage) bool {
	sidesMayRegroup := c.Mode == Regroup && !d.orderly()
	return sidesMayRegroup || d.oldDisk || d.refounded
}
