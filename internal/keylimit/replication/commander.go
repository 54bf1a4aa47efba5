package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxCalls bounds the commands that wait for a result. Further commands fail immediately. It also
// bounds the abandoned attempts whose late results are undone.
const maxCalls = 1 << 15

// maxResultDelay is how long an abandoned attempt is remembered. An owner that is paused right after it
// has executed a command sends the result when it resumes.
const maxResultDelay = int64(time.Hour)

// Call is a command, and the callback for its result.
type Call struct {
	wire.Command
	// Done is called exactly once, with nil if the key's owner did not respond in time. It must not
	// call the Core. The result is stored in the call.
	Done func(*wire.Result)

	// Retried is set once an attempt has been abandoned. That attempt may have taken effect.
	Retried bool

	since    int64
	prefer   *peer    // if set, it executes the command in place of the key's owner
	attempt  *attempt // the one whose result is expected, or nil
	relayed  bool     // the command came from another node, which does the retrying
	extended bool     // see extendHolds
	finished bool
	// hasFallback is set if Done decides a request without a result itself.
	hasFallback bool
	index       int // in commander.calls, if the call is listed there

	// Most calls have one attempt and one part, which then need no allocations of their own.
	firstAttempt attempt
	result       wire.Result
	firstState   [1]wire.PartResult
}

// attempt is one transmission of a command to one node.
type attempt struct {
	call *Call
	inflightRequest
}

// commander is this node's role for commands: it sends each to its key's owner, and retries at the
// replica if the owner fails. Unlike the requester, it keeps nothing about a key between commands, so
// every command sees the effect of all that have completed.
type commander struct {
	*cluster
	requester *requester
	owner     *owner

	calls     []*Call             // finished ones stay until the next tick
	released  Call                // a finished call, which takes the place of those that Release removes from calls
	attempts  map[uint64]*attempt // by number
	abandoned ring[*attempt]      // attempts to take, which may still have a late result
	postponed bool                // some call may await a debt; see reservations.go
	tickedAt  int64
	stalledAt int64 // when this process last resumed after a pause
	copiesDue int64 // when it expects to have the changes that it has missed in that pause
	cutOffAt  int64 // the last tick at which a majority did not respond
}

// Submit has the key's owner execute a command. If this node is the owner, call.Done usually runs
// before Submit returns.
func (c *Core) Submit(now int64, call *Call) {
	c.cluster.now = now
	for i := range call.Parts {
		if rk := c.requester.keys[call.Parts[i].ID]; rk != nil { // the command may outdate a cached refusal
			rk.final, rk.refunded = false, rk.request.to != nil
		}
	}
	if call.Op == wire.Take && c.cluster.owned(call.Key) != 0 {
		c.cluster.stats.AtOwner++
	} else if call.Op == wire.Take {
		c.cluster.stats.Waited++
	}
	c.commander.submit(call)
}

// GiveUp ends a call whose deadline has passed. It does nothing if the call has finished.
func (c *Core) GiveUp(now int64, call *Call) {
	c.cluster.now = now
	c.commander.giveUp(call)
}

// Release reports whether the caller may reuse a call's memory, which the Core then no longer refers to.
func (c *Core) Release(call *Call) bool {
	cm := c.commander
	if !call.finished || call.Retried { // the late result of an abandoned attempt may have to be undone
		return false
	}
	if call.index < len(cm.calls) && cm.calls[call.index] == call {
		cm.released.finished = true
		cm.calls[call.index] = &cm.released
	}
	return true
}

func (cm *commander) submit(call *Call) {
	call.since = cm.now
	if call.Op == wire.Settle && call.Receipt == 0 && !call.relayed {
		call.Receipt = mix(cm.Incarnation+mix(cm.number())) | 1 // so that a retry corrects no cost again
	}
	switch {
	case len(cm.members) == 0:
		call.finish(nil)
	case len(cm.calls) >= maxCalls:
		cm.giveUp(call)
	default:
		cm.send(call, call.relayed)
		if !call.finished {
			call.index, cm.calls = len(cm.calls), append(cm.calls, call)
		}
	}
}

func (cm *commander) owns(id uint64) bool {
	to, _ := cm.route(id)
	return to == cm.self
}

// routeOf is routeFor for a command, which all goes to one node.
func (cm *commander) routeOf(m *wire.Command) (to *peer, substitute bool) {
	for i := range m.Parts {
		if p := &m.Parts[i]; m.Op == wire.Take && p.Rule.IsConservedBucket() {
			return cm.routeFor(m.Key, &p.Rule)
		}
	}
	return cm.route(m.Key)
}

func (call *Call) finish(result *wire.Result) {
	call.finished, call.attempt = true, nil
	if result == nil {
		call.Done(nil)
		return
	}
	call.result = wire.Result{Number: result.Number, OK: result.OK, Parts: append(call.firstState[:0], result.Parts...)}
	call.Done(&call.result)
}

// send starts an attempt, unless the key has no owner yet or the link to it is congested.
func (cm *commander) send(call *Call, forwarded bool) {
	to, substitute := cm.routeOf(&call.Command)
	if p := call.prefer; p != nil && p.live && !p.silent {
		to, substitute = p, true
	} else if p != nil && cm.now-call.since < maxWait/2 {
		return // it has just responded, so its next heartbeat should make it live
	}
	if to == nil || to.congested() {
		return
	}
	if to == cm.self && cm.awaitsCopies(&call.Command) {
		cm.extendHolds(call)
		return
	}
	if cm.awaitsDebt(call) {
		cm.postponed = true
		call.Forwarded = forwarded
		return
	}
	call.Number, call.Forwarded = cm.number(), forwarded || substitute
	if to == cm.self && cm.owner.needsRecall(&call.Command) == nil {
		call.finish(cm.owner.execute(&call.Command))
		return
	}
	call.attempt = &call.firstAttempt
	if call.Retried {
		call.attempt = new(attempt)
	}
	*call.attempt = attempt{call, inflightRequest{to: to, session: to.session, number: call.Number, sent: cm.now}}
	cm.attempts[call.Number] = call.attempt
	call.Code(cm.begin(wire.KindCommand))
	cm.enqueue(to)
}

// handleCommand executes a peer's command, or forwards it if the peer's view is outdated. It reports
// whether it has kept the command.
func (cm *commander) handleCommand(request pendingRequest) (kept bool) {
	command := request.command
	misdirected := cm.knowsBetterOwner(request.from, command.Key) || command.Op == wire.Take && cm.leavesToOwner(command.Key)
	command.Forwarded = command.Forwarded && !misdirected
	if to, _ := cm.route(command.Key); (to == cm.self || command.Forwarded) && !cm.awaitsCopies(command) {
		return cm.owner.handleCommand(request)
	}
	cm.relay(request)
	return true
}

// awaitsCopies reports whether a command must wait because this process has just been paused. The
// replicas have served its keys meanwhile, so it lacks the holds that they have opened. And refunds to
// one shard merge to the higher sum, so a refund that is added to an outdated sum would be lost.
// The wait is bounded by copiesDue. If the copies arrive later still, a refund can be lost, and a hold
// that was opened during the pause is reported as not open.
//
// The refund of a job also waits during a partition, because its sender repeats it.
func (cm *commander) awaitsCopies(m *wire.Command) bool {
	for i := range m.Parts {
		//mutant:repeat-correction/refund set false
		if cm.wouldLoseRefund(m, &m.Parts[i]) {
			return true
		}
	}
	if !cm.justResumed() {
		return false
	}
	if m.Op != wire.Settle && m.Op != wire.Renew {
		return m.Op == wire.Refund
	}
	return slices.ContainsFunc(m.Parts, func(p wire.Part) bool {
		corrects := m.Op == wire.Settle && !p.Concurrent && p.Actual != p.Cost
		return corrects || !cm.owner.counts.IsOpen(cm.now, p.ID, p.Ticket)
	})
}

// extendHolds keeps a call's holds from expiring while it awaits copies.
func (cm *commander) extendHolds(call *Call) {
	for i := 0; !call.extended && i < len(call.Parts); i++ {
		cm.owner.counts.RenewHold(cm.now, call.Parts[i].ID, call.Parts[i].Ticket, time.Duration(maxWait))
	}
	call.extended = true
}

// copyDelay returns the time that the replicas' copies take to arrive after a pause. A peer that has
// declared this node dead sends none until one of its heartbeats is echoed in one of this node's.
func (cm *commander) copyDelay(pause int64) int64 {
	if pause > (deadHeartbeats-2)*cm.heartbeat() { // the last packet may have left over a heartbeat before the pause
		return max(cm.heartbeat(), min(3*cm.heartbeat(), maxWait/2))
	}
	return cm.heartbeat()
}

// resumedWithin reports whether a pause of this process has ended less than the given time ago.
func (cm *commander) resumedWithin(d int64) bool {
	return cm.now-cm.tickedAt > stall || cm.now-cm.stalledAt < d
}

// relay sends a peer's command to the key's owner, and the result back to the peer.
func (cm *commander) relay(request pendingRequest) {
	call := &Call{Command: *request.command, relayed: true, Done: func(result *wire.Result) {
		if result != nil {
			cm.sendResult(&request, result)
		}
	}}
	if call.Forwarded { // it only waits for this node's copies
		call.prefer = cm.self
	}
	cm.submit(call)
}

func (cm *commander) handleResult(result *wire.Result) {
	a := cm.attempts[result.Number]
	if a == nil {
		return
	}
	expectsParts := a.call.Op != wire.Settle && a.call.Op != wire.Renew && a.call.Op != wire.Book
	if expectsParts && len(result.Parts) != len(a.call.Parts) { // malformed: each part of the command needs a result
		return
	}
	delete(cm.attempts, result.Number)
	if a.call.attempt == a {
		a.call.finish(result)
		return
	}
	cm.requester.noteLateResult(a.call, result)
	if result.OK {
		//mutant:late-grant drop
		cm.undo(a, result)
	}
}

// undo releases what an abandoned attempt was granted (rule "late-grant"). It prefers the node that
// granted it, since no other is sure to have a copy yet.
func (cm *commander) undo(a *attempt, granted *wire.Result) {
	take := a.call
	if take.Receipt != 0 && len(granted.Parts) > 0 && granted.Parts[0].Tag == noteTag {
		return // all attempts have written the same shards
	}
	parts := slices.Clone(take.Parts)
	for i := range parts {
		p := &parts[i]
		p.Tag = granted.Parts[i].Tag
		p.Ticket = granted.Parts[i].Ticket
		p.Actual = 0
		if p.Rule.Strict {
			p.Actual = p.Cost // the command did not charge it
		}
		if p.Rule.Kind == count.Bucket && cm.now-a.sent > maxOwnerPause {
			p.Actual = p.Cost // the bucket has refilled since, so a refund would go to later requests
		}
		// A settlement has no effect at a substitute without a copy of the charge, which would then be invoiced.
		if left := p.Rule.WindowLeft - time.Duration(cm.now-a.sent); left > 0 && counted(p) && adjustable(&p.Rule) {
			cm.adjust(&wire.Adjustment{ID: p.ID, Rule: monthlyRule(left), Units: -p.Cost, Tag: p.Tag, Current: true})
			p.Actual = p.Cost
		}
		if p.Reserves() { // the retry has the same ticket, so only the cost was taken twice
			p.Ticket, p.Reservation = count.Ticket{}, count.Reservation{}
		}
	}
	cm.submit(&Call{Command: wire.Command{Op: wire.Settle, Key: take.Key, Parts: parts}, prefer: a.to, Done: func(*wire.Result) {}})
}

func (cm *commander) abandon(call *Call) {
	switch a := call.attempt; {
	case a == nil:
	case call.Op == wire.Take:
		cm.abandoned.push(a)
		call.Span = 0 // a retry must not ban the key for the units that this attempt may have taken
	default:
		delete(cm.attempts, a.number)
	}
	call.prefer = nil
	call.Retried = call.Retried || call.attempt != nil
	call.attempt = nil
}

// giveUp ends a call without the owner's result. A request that needs no hold is then counted in this
// node's own table, if it fits this node's part; see timeouts.go. A hold is never opened in that
// way, since every impatient caller could then exceed a concurrency limit. A reservation is, because
// it only makes the count more exact.
func (cm *commander) giveUp(call *Call) {
	if call.finished {
		return
	}
	cm.abandon(call)
	var result *wire.Result
	if call.Op == wire.Take && !call.relayed && !call.hasFallback {
		cm.stats.TimedOut++
		cm.noteDeadline(call.Key, call.since)
		needsHold := slices.ContainsFunc(call.Parts, func(p wire.Part) bool { return p.TTL > 0 })
		if !needsHold {
			result = cm.requester.refusalAfterTimeout(call)
		}
		if !needsHold && result == nil {
			call.Forwarded, call.Span = true, 0 // the local count is too uncertain to ban a key
			result = cm.owner.execute(&call.Command)
			for _, p := range call.Parts {
				cm.owner.replicator.copyNow(p.ID) // or a refund could reach the owner before the shard that it names
			}
		}
	}
	call.finish(result)
}

func (cm *commander) tick() {
	if gap := cm.now - cm.tickedAt; gap > stall {
		cm.stalledAt, cm.copiesDue = cm.now, max(cm.copiesDue, cm.now+cm.copyDelay(gap))
		for _, call := range cm.calls { // the owners are not to blame for this time
			call.since = min(call.since+gap, cm.now)
		}
	}
	cm.tickedAt = cm.now
	if !cm.reachesMajority() {
		cm.cutOffAt = cm.now
	}
	cm.owner.counts.UndoDuplicates(cm.now, cm.owns)
	cm.resolveEarly()
	cm.sendPostponed()
	cm.calls = slices.DeleteFunc(cm.calls, func(call *Call) bool {
		switch {
		case call.finished:
		case cm.now-call.since > maxWait:
			cm.giveUp(call)
		case call.attempt == nil:
			cm.send(call, call.relayed)
		case !call.relayed:
			if to, _ := cm.routeOf(&call.Command); cm.requester.shouldRetry(&call.attempt.inflightRequest, call.Key, to) {
				cm.abandon(call)
				cm.send(call, true)
			}
		}
		return call.finished
	})
	for i, call := range cm.calls {
		call.index = i
	}
	for late := &cm.abandoned; late.len() > maxCalls || late.len() > 0 && cm.now-late.items[late.head].sent > maxResultDelay; {
		delete(cm.attempts, late.pop().number)
	}
}
