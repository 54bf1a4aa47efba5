package core

// This file is the order of a node's steps. Each comment gives the reason for a step's
// position, and order_test.go checks the order from outside.

// Turn does the work that is due and returns the latest instant for the next call.
// news says that a packet or a command has arrived since the last turn.
func (c *Core) Turn(now int64, wallMillis uint64, hasInput bool) (next int64) {
	tick := c.timing.takeTick(now)
	c.node.WallMillis = wallMillis

	// 1. Measure demand. It comes first so that this turn's row carries it.
	jumped := c.timing.sampleIfDue(now, tick, c.leaving)

	if tick || hasInput || jumped || now >= min(c.wakeDue, c.node.Until) {
		c.wakeDue = c.pass(now, wallMillis, tick)
	}
	return min(c.timing.sampleDue, c.timing.tickDue, c.wakeDue, c.chunks.Flush(now))
}

// pass brings every decision up to date and returns when the next pass is due.
func (c *Core) pass(now int64, wallMillis uint64, tick bool) (wake int64) {
	c.endExpiredIncarnation(now)

	// 2. Retry what had to wait: an epoch, a distrusted peer, the disk, rows that
	// were delayed for quotas. All of these are inputs of step 3.
	if tick {
		c.shares.Tick(now)
		c.changes.Tick(now)
		if c.members.Tick(now) {
			c.shares.MarkAll()
		}
		c.clocks.check(now)
		c.disk.Retry(now)
		c.steering.Tick(now, c.leaving)             // the backends' health is an input of step 4
		c.adapting.tick(now)                        // and so is what the origins take
		c.accounts.tick(now, wallMillis, c.leaving) // the curves of tenants are an input of step 4
	}
	c.quotas.advance(now, c.shares, c.merge)

	// 3. Advance proof, quarantine, votes and activation. They set the ceiling that
	// step 4 shares out.
	c.node.Ledger.Control(now)
	c.timing.noteStanding()
	c.node.Urgent = c.node.Urgent || c.node.Ledger.VotesDue(now)

	// 4. Turn demand into targets, and targets into loans. The size of the change
	// decides whether a row is due.
	c.shares.Settle(now)

	due, wake := c.timing.rowDue(now, tick, c.hasReports())
	if due {
		c.publish(now, wallMillis)
	} else {
		c.shares.Install(now) // step 7 alone
	}
	return max(min(wake, c.node.Ledger.NextEvent(now)), now+1)
}

// publish sends a row. A wrong order above costs time; here it can exceed the budget.
func (c *Core) publish(now int64, wallMillis uint64) {
	led, urgent := c.node.Ledger, c.node.Urgent
	c.node.Urgent, c.timing.published = false, now

	// 5. Save the names of new borrowers, and changed votes. If that fails, step 6
	// leaves them out, and the row can still be sent.
	if led.Remember(now) {
		c.disk.Save()
	}

	// 6. Build the row. The ledger counts its loans as given only from here on, so
	// an earlier step 7 would miss them.
	led.SetDigest(c.agreement.currentDigest())
	row := led.Publish(now, wallMillis/uint64(c.cfg.Tick.Milliseconds()))
	quiet := led.Quiet()
	if !quiet {
		c.shares.MarkAll() // the row may lend more of any budget
	}

	// 7. Update the limiters, before a peer can use what the row gives away
	// (rule "lower-first").
	//mutant:lower-first early
	c.shares.Install(now)
	if row == nil {
		return // a later life of this node exists
	}
	c.node.WriteParts(now, row)
	if c.agreement.recordOwn(row) {
		c.rows.Wake(now)
	}

	// 8. Save the state, so that a restart knows what the row promised
	// (rule "save-first").
	if c.disk.Behind() && !c.disk.Save() {
		c.cfg.CountDrop("state-not-saved")
		return
	}

	// 9. Send the row. It comes last because it cannot be undone.
	c.rows.Send(now, row, urgent, quiet && !c.hasReports())
}

// hasReports says that rows carry measurements which all peers need every tick.
func (c *Core) hasReports() bool { return c.steering.Busy() || c.adapting.busy() }
