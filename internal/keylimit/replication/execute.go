package replication

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file is the owner's side of commands. The counts of a strict limit change only by voting, so
// for a strict part a command handles just the hold, and the caller requests the tokens as usual.

const (
	// HeldRetry is the retry delay of a request that only open holds refuse. They may be settled at
	// any time.
	HeldRetry = 250 * time.Millisecond
	// ReceiptTTL is how long the ID of a refund is remembered.
	ReceiptTTL = 5 * time.Minute
	// A table may take one short-lived receipt of a correction per retryTTL for each receiptsDivisor of
	// its shards. Further corrections get none, so that the table's use does not follow the request rate.
	retryTTL        = time.Minute
	receiptsDivisor = 32
	// noteTag is the tag of the shards that an idempotent Take creates.
	noteTag = 2
	// receiptLevel is the highest level that a full table may evict.
	receiptLevel = table.MaxLevel / 2
)

// handleCommand executes a command and responds, after a recall if one is needed. It reports whether it
// has kept the command for that.
func (o *owner) handleCommand(request pendingRequest) (kept bool) {
	if !request.from.live || request.from.session != request.session {
		return false // the result could not be sent, so nobody would settle the holds
	}
	if p := o.needsRecall(request.command); p != nil {
		request.ID, request.Rule = p.ID, p.Rule
		request.Need = o.needOf(p)
		request.Minimum = request.Need
		o.recall(request)
		return true
	}
	o.sendResult(&request, o.execute(request.command))
	return false
}

// resumeCommands handles the commands whose recall has completed. Each may need another recall, for
// another of its counts, so this is not done while the recalls are being scanned. Its key may also have another owner by now.
func (o *owner) resumeCommands(handle func(pendingRequest) (kept bool)) {
	requests := o.resumed
	o.resumed = nil
	for _, request := range requests {
		handle(request)
	}
}

// needsRecall returns a part that does not fit while other nodes may hold leased tokens or reserves, or nil.
func (o *owner) needsRecall(m *wire.Command) *wire.Part {
	for i := range m.Parts {
		p := &m.Parts[i]
		if m.Op != wire.Take || !counted(p) {
			continue
		}
		if len(o.reserves.holders) == 0 && !o.leasedOut(p.ID, &p.Rule, nil) {
			continue
		}
		var k count.Key
		o.open(&k, p.ID, &p.Rule)
		need := o.needOf(p)
		if o.mayRecover(&k, &p.Rule, need, need) {
			return p
		}
	}
	return nil
}

// needOf returns the units that a count must have for a part to fit beside the open reservations.
func (o *owner) needOf(p *wire.Part) int64 {
	return o.counts.Margins(o.now, p.ID) + p.Cost + p.Reservation.Margin
}

// counted reports whether commands charge a part's cost to its count.
func counted(p *wire.Part) bool { return !p.Concurrent && !p.Rule.Strict }

// execute returns a result that is valid until its next call.
func (o *owner) execute(m *wire.Command) *wire.Result {
	if m.Op == wire.Take || m.Op == wire.Check {
		return o.decide(m)
	}
	result := &wire.Result{OK: true}
	switch m.Op {
	case wire.Settle:
		for i := range m.Parts {
			result.OK = o.settle(m, &m.Parts[i]) && result.OK
		}
		return result
	case wire.Renew:
		for _, p := range m.Parts {
			result.OK = o.counts.RenewHold(o.now, p.ID, p.Ticket, m.Span) && result.OK
		}
		return result
	case wire.Book:
		for i := range m.Parts {
			o.replicator.copyNow(m.Parts[i].ID) // the replica must have the cost that replaces the margin
			result.OK = m.Parts[i].Reserves() && o.reserve(&m.Parts[i]) && result.OK
		}
		return result
	case wire.Reset:
		o.reset(m)
	case wire.Refund:
		result.OK = o.refundOnce(m)
	case wire.Block:
		result.OK = o.ban(m.Key, m.Span)
	}
	for _, p := range m.Parts {
		p.Cost, p.TTL = 0, 0
		result.Parts = append(result.Parts, o.check(&p))
	}
	o.applyBan(m.Key, result.Parts)
	return result
}

// decide executes Take or Check. It checks all parts before it charges any, so a request that one
// part refuses never makes another part refuse, or ban, a concurrent request.
func (o *owner) decide(m *wire.Command) *wire.Result {
	result, spent := &o.result, false
	*result = wire.Result{OK: true, Parts: slices.Grow(result.Parts[:0], len(m.Parts))[:len(m.Parts)]}
	for i := range m.Parts {
		p := &m.Parts[i]
		state := o.check(p)
		isSpent := !state.OK && state.Cause == wire.Spent
		if p.Rule.Strict && m.Op == wire.Take && !p.Reserves() { // its cost is in the count already
			state = wire.PartResult{OK: true}
		}
		if state.OK && p.TTL > 0 && o.counts.Held(o.now, p.ID).Holds >= count.MaxHolds {
			state.OK = false
			state.Cause = wire.Held
			state.Retry = HeldRetry
		}
		result.Parts[i] = state
		result.OK = result.OK && state.OK
		if isSpent && p.Cost > 0 && m.Span > 0 {
			spent = o.earnsBan(p, &result.Parts[i]) || spent
		}
	}
	//mutant:ban-once set true at 3
	if spent && m.Span > 0 && o.counts.Held(o.now, m.Key).Holds == 0 {
		o.ban(m.Key, m.Span)
	}
	if result.OK = !o.applyBan(m.Key, result.Parts) && result.OK; result.OK && m.Op == wire.Take {
		if result.OK = o.openHolds(m, result.Parts); result.OK {
			o.chargeParts(m, result.Parts)
			o.openReservations(m, result.Parts)
		}
	}
	return result
}

// check returns whether a part fits.
func (o *owner) check(p *wire.Part) (state wire.PartResult) {
	if p.Cost > 0 && (len(o.members) == 0 || o.sideHasNoPart(&p.Rule)) {
		return wire.PartResult{Cause: wire.Unreachable, Retry: count.SideRetry}
	}
	if p.Concurrent {
		slots := p.Rule.Limit
		if p.Rule.Conserved() {
			slots = o.sideOf(p.ID, &p.Rule).Of(slots)
		}
		if free := slots - o.counts.Held(o.now, p.ID).Holds; free > 0 {
			return wire.PartResult{OK: true, Remaining: free}
		}
		return wire.PartResult{Cause: wire.Held, Retry: HeldRetry}
	}
	var k count.Key
	o.openPart(&k, p)
	need, free := max(p.Cost+p.Reservation.Margin, 1), k.Remaining
	state.Remaining = max(0, free)
	if p.Cost > 0 { // a mere look shows what has been spent
		margins := o.counts.Margins(o.now, p.ID)
		state.Remaining = max(0, free-margins)
		free = o.reserves.grantable(&k, &p.Rule, margins+need) - margins
	}
	if !p.Rule.Sum || k.Started() {
		state.Reset = k.Reset()
	}
	switch {
	case need > p.Rule.Capacity():
		state.Cause = wire.TooLarge
	case need <= free:
		state.OK = true
	case o.fitsWithoutHolds(p.ID, k.Remaining, need):
		state.Cause, state.Retry = wire.Held, HeldRetry
	default:
		state.Retry = max(k.WaitFor(need), time.Millisecond)
	}
	return state
}

func (o *owner) openPart(k *count.Key, p *wire.Part) {
	if p.Rule.Strict {
		k.Open(o.proposer.counts, o.now, p.ID, &p.Rule)
	} else {
		o.open(k, p.ID, &p.Rule)
	}
}

// fitsWithoutHolds reports whether a count would have the needed units if all its holds were freed.
func (o *owner) fitsWithoutHolds(id uint64, remaining, need int64) bool {
	//mutant:held-not-spent set 0
	remaining += o.counts.Held(o.now, id).Amount
	return need <= remaining
}

// noteHolds keeps a requester from caching a refusal that ends when a hold is settled.
func (o *owner) noteHolds(a *pendingRequest, k *count.Key, response *wire.TokenResponse) {
	if !o.fitsWithoutHolds(a.ID, k.Remaining, max(k.Remaining+1, a.Minimum, 1)) {
		return
	}
	response.Retry = 0
	if response.Tokens == 0 && a.Need > 0 {
		response.Cause = wire.Held
	}
}

// openHolds opens all holds of a command, or none if the table is full. The request is then refused,
// because a hold that is not recorded could not be settled.
func (o *owner) openHolds(m *wire.Command, states []wire.PartResult) bool {
	// A count that survives a restart needs the hold that corrects it, and a hold is open only as a whole.
	saved := slices.ContainsFunc(m.Parts, func(p wire.Part) bool {
		return p.TTL > 0 && !p.Concurrent && p.Rule.Persistent()
	})
	for i, p := range m.Parts {
		if p.TTL == 0 {
			continue
		}
		state := &states[i]
		level := levelOf(&p.Rule, state.Remaining-p.Cost)
		if state.Ticket, state.OK = o.counts.OpenHold(o.now, p.ID, count.Hold{Amount: p.Cost, TTL: p.TTL, Level: level, Persistent: saved}); !state.OK {
			o.stats.Uncounted++
			state.Cause, state.Retry = wire.Full, time.Second
			for k := range i {
				o.counts.CloseHold(o.now, m.Parts[k].ID, states[k].Ticket)
			}
			return false
		}
	}
	return true
}

func (o *owner) chargeParts(m *wire.Command, states []wire.PartResult) {
	for i := range m.Parts {
		switch p, state := &m.Parts[i], &states[i]; {
		case p.Concurrent:
			state.Remaining -= min(p.Cost, 1)
		case counted(p) && m.Receipt != 0:
			state.Tag = noteTag
			o.counts.Put(o.now, count.Copy{ID: p.ID, Tag: noteTag, Used: p.Cost, TTL: p.Rule.Period, Level: count.KeptLevel, Persistent: true})
		case counted(p) && p.Cost > 0:
			var k count.Key
			o.open(&k, p.ID, &p.Rule)
			state.Tag = o.charge(&k, &p.Rule, p.Cost, m.Forwarded, 0).Tag
			free := k.Remaining
			if p.Reserves() { // Remaining also caps the estimate of a job, which outlasts the margins
				free -= o.counts.Margins(o.now, p.ID) + p.Reservation.Margin
			}
			state.Remaining, state.Reset = max(0, free), k.Reset()
			if p.TTL > 0 || p.Reserves() {
				o.replicator.copyNow(p.ID) // or the next owner could refund units that it never counted
			}
		}
	}
}

// settle closes a part's hold, and reports whether it was open. Only then does it correct the cost
// (rule "settle-once").
func (o *owner) settle(m *wire.Command, p *wire.Part) bool {
	open, own := true, false
	if p.Ticket != (count.Ticket{}) {
		if o.keepSettlement(m, p) {
			return false
		}
		if open, own = o.counts.CloseHold(o.now, p.ID, p.Ticket); !open && o.inherits(p.ID) {
			o.counts.CloseAhead(o.now, p.ID, p.Ticket, time.Duration(maxOwnerPause))
		}
	}
	by := Request{p.ID, p.Rule, p.Actual - p.Cost}
	switch {
	//mutant:settle-once set false at 1
	case !open || p.Concurrent || by.Cost == 0:
	case !p.Rule.Strict:
		return o.correctOnce(m, p, by.Cost)
	case by.Cost > 0:
		o.requester.correct(&by, p.Tag, false)
	//mutant:settle-once/strict set true
	case own || o.self.member && len(o.members) == 1: // two owners could both find the hold open, and strict tokens must never be refunded twice
		o.refundStrict(&wire.TokenReturn{ID: p.ID, Tokens: -by.Cost, Rule: p.Rule, Tag: p.Tag})
		o.requester.correctStrictBill(&by, p.Tag, false)
	default:
		o.proposer.noteStrictDoubt(p.ID, &p.Rule, -by.Cost)
		o.requester.correctStrictBill(&by, p.Tag, false)
	}
	return open
}

// correctOnce adds units, which may be negative, to a part's count, unless another owner has done so
// for the same hold or command. count/receipts.go explains how.
func (o *owner) correctOnce(m *wire.Command, p *wire.Part, units int64) (first bool) {
	r := count.Receipt{Name: m.Receipt, TTL: max(m.Span, retryTTL)}
	if p.Ticket != (count.Ticket{}) {
		r.Name = uint64(p.Ticket.Tag)<<32 | uint64(p.Ticket.Generation)
	}
	//mutant:correct-once set false
	//mutant:settle-once set false at 1
	//mutant:refund-once set false at 2
	if r.Name != 0 && o.counts.HasReceipt(o.now, p.ID, r.Name) {
		return false
	}
	var k count.Key
	o.open(&k, p.ID, &p.Rule)
	if units > 0 {
		got := o.charge(&k, &p.Rule, units, m.Forwarded, 0)
		r.Tag, r.Units = got.Tag, got.Used-got.From
	} else {
		r.Tag, r.Units = k.RefundAndName(p.Tag, -units)
		if r.Units < -units {
			o.keepEarly(p, nil)
		}
		r.Units = -r.Units
	}
	if r.Name != 0 && (m.Span > 0 || o.receipts.take(o.now, o.MaxShards/receiptsDivisor)) {
		o.counts.WriteReceipt(o.now, p.ID, r)
	}
	o.replicator.copyNow(p.ID)
	return true
}

// receiptQuota counts the short-lived receipts of the current retryTTL.
type receiptQuota struct {
	until int64
	used  int
}

func (q *receiptQuota) take(now int64, limit int) bool {
	if now >= q.until {
		*q = receiptQuota{until: now + int64(retryTTL)}
	}
	q.used++
	return q.used <= limit
}

// reset leaves the key's holds open, because their requests are still running.
func (o *owner) reset(m *wire.Command) {
	o.counts.CloseHolds(o.now, m.Key)
	for _, p := range m.Parts {
		if !counted(&p) {
			continue
		}
		o.archive.beforeReset(p.ID, &p.Rule)
		var k count.Key
		o.open(&k, p.ID, &p.Rule)
		k.Delete()
		o.counts.Reset(o.now, p.ID^refusalsFlip)
		if m.Span > 0 {
			p.Rule.Period, p.Rule.WindowLeft = min(m.Span, count.MaxPeriod), 0
			o.open(&k, p.ID, &p.Rule)
			o.charge(&k, &p.Rule, p.Cost, m.Forwarded, 0)
			o.replicator.copyNow(p.ID)
		}
	}
}

// refundOnce reports false if the table has no space for the receipt.
func (o *owner) refundOnce(m *wire.Command) bool {
	receipt := table.First(table.SlotOf(m.Key)) | m.Receipt/table.Slots
	//mutant:refund-once set false
	if o.counts.Held(o.now, receipt).Holds > 0 {
		return true
	}
	_, ok := o.counts.OpenHold(o.now, receipt, count.Hold{TTL: ReceiptTTL, Level: receiptLevel})
	for _, p := range m.Parts {
		if ok && counted(&p) {
			p.Tag, p.Ticket = count.AnyShard, count.Ticket{}
			o.correctOnce(m, &p, -p.Cost)
		}
	}
	return ok
}
