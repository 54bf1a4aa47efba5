package core

// This file defines the order of the control loop. Each comment gives the reason for a step's
// position, and order_test.go checks the order from outside.

// Turn does the work that is due, and returns the time by which it must be called again. hasInput
// means that a command or a packet has arrived since the last call. The caller may leave it unset for rows
// without an urgent change, which then wait for the next tick unless they concern this node.
func (c *Core) Turn(now int64, wallMillis uint64, hasInput bool) (next int64) {
	tick := c.timing.takeTick(now)
	c.node.WallMillis = wallMillis

	//   1. Measure demand. This step comes first so that the gossip row of this turn carries the
	//     new demand.
	jumped := c.timing.sampleIfDue(now, tick, c.leaving)

	hasInput, c.concerned = hasInput || c.concerned, false
	if tick || hasInput || jumped || now >= min(c.wakeDue, c.node.Until) {
		c.wakeDue = c.pass(now, wallMillis, tick)
	}
	return min(c.timing.nextSample(now), c.timing.tickDue, c.wakeDue, c.chunks.Flush(now))
}

// pass runs one iteration of the control loop, and returns when the next one is due.
func (c *Core) pass(now int64, wallMillis uint64, tick bool) (wake int64) {
	c.endExpiredIncarnation(now)

	//   2. Do the periodic work, and retry what was deferred: adopting an epoch, trusting a peer's
	//     clock again, saving to disk, and merging rows that were delayed for Envoy quotas. All of
	//     these are inputs of step 3.
	if tick {
		c.shares.Set.Tick(now)
		c.changes.Tick(now)
		if c.members.Tick(now) {
			c.shares.Set.MarkAwake()
		}
		c.clocks.check(now)
		c.disk.Retry(now)
		c.steering.Tick(now, c.leaving)             // the backends' health is an input of step 4
		c.adapting.tick(now)                        // the rate that each origin can serve is an input of step 4
		c.accounts.tick(now, wallMillis, c.leaving) // the demand curves of tenants are an input of step 4
	}
	c.quotas.advance(now, c.shares.Set, c.merge)

	//   3. Update the ledger's control state: the peers' confirmation of this node's start, the
	//     restart quarantine, takeover votes and epoch activation. That state determines the node's
	//     ceiling, the capacity that step 4 distributes.
	c.node.Ledger.Control(now)
	c.timing.noteStanding()
	c.node.Urgent = c.node.Urgent || c.node.Ledger.VotesDue(now)

	//   4. Turn demand into target rates, and targets into loans. If the loans change enough, a
	//     gossip row is due immediately.
	c.shares.Planner.Settle(now)

	if tick {
		c.rows.ObserveLinks(now)
		c.rows.ObserveCalm(now, !c.hasReports() && c.shares.Set.Calm(now))
	}
	due, wake := c.timing.rowDue(now, tick, c.hasReports())
	if due {
		c.publish(now, wallMillis, !tick && !c.node.Urgent)
	} else {
		c.shares.Installer.Install(now) // no row is sent, so only update the limiters (step 7)
	}
	return max(min(wake, c.node.Ledger.NextEvent(now)), now+1)
}

// publish builds and sends a gossip row. A wrong order of steps 1 to 4 only causes delay, but a
// wrong order of the steps here can exceed the budget. A reply goes only to the peers that have just returned.
func (c *Core) publish(now int64, wallMillis uint64, isReply bool) {
	led, urgent := c.node.Ledger, c.node.Urgent
	c.node.Urgent, c.timing.published = false, now
	returned := c.rows.TakeUnanswered()

	//   5. Save the names of new borrowers and any changed takeover votes to disk. If saving fails,
	//     step 6 omits the new loans and votes from the row, so the row can still be sent.
	if led.Remember(now) {
		c.disk.Save()
	}

	//   6. Build the gossip row. The ledger counts the row's loans as granted only from this point,
	//     so the limiters must be updated (step 7) afterwards.
	led.SetDigest(c.agreement.currentDigest())
	row := led.Publish(now, wallMillis/uint64(c.cfg.Tick.Milliseconds()))
	quiet := led.Quiet()
	if !quiet {
		c.shares.Set.MarkLent(row)
	}

	//   7. Lower the limiters before a peer can use the capacity that the row gives away (rule
	//     "lower-first").
	//mutant:lower-first early
	c.shares.Installer.Install(now)
	if row == nil {
		return // a later incarnation of this node exists
	}
	c.node.WriteParts(now, row)
	if c.agreement.recordOwn(row) {
		c.rows.Wake(now)
	}

	//   8. Save the state, so that a restarted node still honors the loans that this gossip row
	//     announces (rule "save-first").
	if c.disk.Behind() && !c.disk.Save() {
		c.cfg.CountDrop("state-not-saved")
		return
	}

	// 9. Send the row. It comes last because it cannot be undone.
	if isReply {
		c.rows.Reply(now, row, returned)
		return
	}
	c.rows.Send(now, row, urgent, quiet && !c.hasReports())
}

// hasReports reports whether this node's gossip carries measurements of backends or origins that
// all peers need every tick.
func (c *Core) hasReports() bool { return c.steering.Busy() || c.adapting.busy() }
