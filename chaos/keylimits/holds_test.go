package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// holder sends the commands of one key to a cluster of three.
type holder struct {
	*World
	t      *testing.T
	part   wire.Part
	owner  *Node
	others []*Node
}

func newHolder(t *testing.T, part func(*World) wire.Part) *holder {
	w := NewWorld(1, 3)
	w.Slots = 32
	w.startAll()
	h := &holder{World: w, t: t, part: part(w)}
	for _, n := range w.Nodes {
		if n.Core.OwnerOf(h.part.ID) == n.Name {
			h.owner = n
		} else {
			h.others = append(h.others, n)
		}
	}
	return h
}

func fourSlots(t *testing.T) *holder {
	return newHolder(t, func(w *World) wire.Part { return w.slotPart(4, time.Minute) })
}

func amounts(t *testing.T, rule count.Rule, ttl time.Duration) *holder {
	return newHolder(t, func(w *World) wire.Part { return wire.Part{ID: w.NewID(), Rule: rule, Cost: 1, TTL: ttl} })
}

// do runs a command to its end.
func (h *holder) do(n *Node, command wire.Command) (result *wire.Result) {
	h.t.Helper()
	done := false
	n.Submit(command, func(r *wire.Result) { result, done = r, true })
	for !done {
		h.Run(50 * time.Microsecond)
	}
	if result == nil {
		h.t.Fatalf("no owner responded to %+v", command)
	}
	return result
}

// take makes some requests, checks how many pass, and returns their holds.
func (h *holder) take(n *Node, requests, want int) (held []wire.Part) {
	h.t.Helper()
	for range requests {
		if r := h.do(n, commandOn(wire.Take, h.part, 0)); r.OK {
			p := h.part
			p.Tag, p.Ticket = r.Parts[0].Tag, r.Parts[0].Ticket
			held = append(held, p)
		}
	}
	if len(held) != want {
		failChecker(h.t, len(held), want, "at %v, %d of %d passed at %s, want %d", h.Now, len(held), requests, n.Name, want)
	}
	return held
}

func (h *holder) free(n *Node, p wire.Part) bool { return h.do(n, commandOn(wire.Settle, p, 0)).OK }

func (h *holder) isolateOwner() { h.Run(time.Millisecond); h.isolate(h.owner.Index); h.Run(3 * second) }
func (h *holder) reconnect()    { h.isolate(-1); h.Run(3 * second) }

// ordinary returns a client that sends token requests for the same count.
func (h *holder) ordinary() *client {
	return &client{w: h.World, req: replication.Request{ID: h.part.ID, Rule: h.part.Rule, Cost: 1}}
}

func TestRuleCopyHolds_ACrashOfTheOwnerNeitherAddsNorLeaksSlots(t *testing.T) {
	h := fourSlots(t)
	h.part.Rule = unconserved(h.part.Rule)
	n := h.others[0]
	held := h.take(n, 4, 4)
	h.do(n, commandOn(wire.Renew, held[1], 2*time.Minute))
	h.owner.Kill()
	h.take(n, 4, 0)
	h.free(h.others[1], held[0])
	h.take(n, 4, 1)
	h.Run(58 * second)
	h.take(n, 4, 0)
	h.Run(2*second + time.Millisecond)
	h.take(n, 4, 3)
}

func TestHoldsOutlastARollingRestartButAreNotSaved(t *testing.T) {
	h := fourSlots(t)
	h.part.TTL = time.Hour
	held := h.take(h.owner, 4, 4)
	for i, n := range h.Nodes {
		n.Save()
		if len(n.Disk) > 0 {
			t.Errorf("%s saved %v", n.Name, n.Disk)
		}
		n.Stop(false)
		h.Run(2 * second)
		n.Start()
		h.Run(2 * second)
		h.free(n, held[i])
		h.take(n, 4, 1)
	}
}

func TestRuleHoldVersion_AnOldCopyDoesNotReopenAHold(t *testing.T) {
	h := fourSlots(t)
	held := h.take(h.owner, 4, 4)
	h.isolateOwner()
	h.free(h.owner, held[0])
	h.free(h.others[0], held[1])
	h.reconnect()
	h.take(h.owner, 4, 2)
}

func TestRuleHoldVersion_TheHoldsOfTwoOwnersAddUp(t *testing.T) {
	h := fourSlots(t)
	h.free(h.owner, h.take(h.owner, 1, 1)[0])
	h.isolateOwner()
	h.take(h.owner, 4, 1) // a third of the slots
	h.take(h.others[0], 1, 1)
	h.reconnect()
	h.take(h.owner, 4, 2)
}

func TestAHoldThatIsSettledBeforeItsCopyArrivesStaysClosed(t *testing.T) {
	h := fourSlots(t)
	h.isolate(h.owner.Index)
	h.free(h.others[0], h.take(h.owner, 1, 1)[0])
	h.reconnect()
	h.take(h.owner, 5, 4)
}

func TestRuleLateGrant_WhatAPausedOwnerGrantsIsReleased(t *testing.T) {
	for _, pause := range []time.Duration{500 * time.Millisecond, 5 * second} {
		for _, h := range []*holder{fourSlots(t), amounts(t, perHour(4), time.Minute), amounts(t, perHour(4), 0)} {
			h.owner.Pause(pause)
			h.take(h.others[0], 1, 1)
			h.Run(pause + 3*second)
			h.take(h.owner, 4, 3)
		}
	}
}

func TestRuleSettleOnce_ASecondSettlementFreesNothing(t *testing.T) {
	h := amounts(t, perHour(5), time.Minute)
	first := h.take(h.owner, 5, 5)[0]
	h.free(h.others[0], first)
	h.take(h.owner, 1, 1) // reuses the record
	again := h.free(h.others[1], first)
	h.take(h.owner, 1, 0)
	if again {
		t.Error("the hold was open twice")
	}
}

func TestRuleSettleOnce_TwoOwnersRefundStrictTokensOnce(t *testing.T) {
	h := amounts(t, strictly(perHour(5)), time.Minute)
	c := h.ordinary()
	c.spread(5, second)
	h.Run(2 * second)
	held := h.take(h.owner, 1, 1)[0]
	held.Tag = c.last.Tag
	h.isolateOwner()
	h.free(h.others[0], held) // this side cannot know whether the other has refunded it
	c.call(h.others[0])
	h.Run(second)
	c.want(t, 5, 1)
	h.free(h.owner, held)
	h.reconnect()
	c.spread(3, second)
	h.Run(2 * second)
	c.want(t, 6, 3)
}

func TestRuleCorrectOnce_ARepeatedCorrectionCountsOnce(t *testing.T) {
	h := amounts(t, perHour(10), time.Minute)
	h.take(h.owner, 1, 1)
	raise := commandOn(wire.Settle, wire.Part{ID: h.part.ID, Rule: h.part.Rule, Actual: 3}, time.Hour)
	raise.Receipt = 7
	h.isolateOwner()
	for _, n := range h.Nodes {
		h.do(n, raise)
	}
	h.reconnect()
	h.do(h.others[0], raise)
	h.take(h.owner, 10, 6)
}

func TestRuleHeldNotSpent_OpenHoldsStartNoBanAndNoCachedRefusal(t *testing.T) {
	h := amounts(t, perHour(5), time.Minute)
	held, c := h.take(h.owner, 5, 5), h.ordinary()
	h.do(h.owner, commandOn(wire.Take, h.part, time.Hour))
	c.call(h.others[0])
	h.Run(time.Millisecond)
	refusal := c.last
	h.free(h.owner, held[0])
	h.free(h.owner, held[1])
	h.take(h.owner, 1, 1)
	c.call(h.others[0])
	h.Run(time.Millisecond)
	c.want(t, 1, 1)
	if refusal.Cause != wire.Held || refusal.Retry != replication.HeldRetry {
		t.Errorf("the refusal was %+v", refusal)
	}
}

func TestAHeldChargeRecallsLeasedTokens(t *testing.T) {
	for _, local := range []bool{true, false} {
		h := amounts(t, perHour(1000), time.Minute)
		c, n := h.ordinary(), h.others[1]
		for range 20 {
			c.call(h.others[0])
		}
		h.Run(10 * time.Millisecond)
		if local {
			n = h.owner
		}
		h.part.Cost = 980
		h.take(n, 2, 1)
		if h.owner.Core.Stats().Recalls == 0 {
			t.Error("no tokens were leased")
		}
	}
}

func TestRuleBanOnce_RefusedRequestsDoNotExtendABan(t *testing.T) {
	h := amounts(t, perMinute(2), 0)
	for range 50 {
		h.do(h.any(), commandOn(wire.Take, h.part, 100*second))
		h.Run(second)
	}
	h.owner.Kill()
	h.Run(50 * second)
	h.take(h.any(), 1, 0)
	h.Run(3 * second)
	h.take(h.any(), 3, 2)
}

func TestALongBanOutlastsARestartOfAllNodes(t *testing.T) {
	h := amounts(t, perMinute(2), 0)
	h.do(h.owner, commandOn(wire.Block, h.part, time.Hour))
	for _, n := range h.Nodes {
		n.Save()
		n.Kill()
	}
	h.startAll()
	h.take(h.owner, 1, 0)
}

func TestRuleResetStays_OldDisksDoNotUndoAReset(t *testing.T) {
	h := amounts(t, perHour(5), 0)
	h.take(h.owner, 5, 5)
	h.Run(second)
	for _, n := range h.Nodes {
		n.Save()
	}
	h.do(h.owner, commandOn(wire.Reset, h.part, 0))
	for _, n := range append(slices.Clone(h.others), h.owner) {
		n.Kill()
		n.Start()
		h.Run(3 * second)
		h.take(n, 1, 1)
		h.Run(second) // until the charge has been replicated
	}
	h.take(h.owner, 5, 2)
}

func TestRuleResetStays_ASnapshotDoesNotUndoAReset(t *testing.T) {
	h := amounts(t, perHour(5), 0)
	h.take(h.owner, 5, 5)
	saved := h.owner.Export(table.SlotOf(h.part.ID))[0]
	h.do(h.owner, commandOn(wire.Reset, h.part, 0))
	h.owner.With(func(core *replication.Core, now int64) { core.Restore(now, saved) })
	h.take(h.owner, 6, 5)
}

func TestAResetReachesTheReplica(t *testing.T) {
	for kind := range count.Kinds {
		h := amounts(t, count.Rule{Kind: kind, Limit: 5, Burst: 5, Period: time.Hour}, 0)
		h.take(h.owner, 6, 5)
		h.Run(second)
		h.do(h.others[0], commandOn(wire.Reset, h.part, 0))
		h.owner.Kill()
		h.take(h.others[0], 6, 5)
	}
}

func TestRuleRefundOnce_ARetryAtTheNextOwnerRefundsNothing(t *testing.T) {
	h := amounts(t, perHour(5), 0)
	h.take(h.owner, 5, 5)
	refund := commandOn(wire.Refund, h.part, 0)
	refund.Receipt = h.Rand.Uint64()
	h.do(h.others[0], refund)
	h.owner.Kill()
	h.do(h.others[1], refund)
	h.take(h.others[0], 5, 1)
}

func TestAFarOwnerStillGrantsExactlyTheLimit(t *testing.T) {
	h := fourSlots(t)
	h.Delay = func(_, _ *Node) time.Duration { return 80 * time.Millisecond }
	h.Run(25 * second)
	h.take(h.others[0], 3, 3)
	h.take(h.others[1], 3, 1)
}

func TestRuleSpreadSpent_ALongBanAndItsEndHoldOnEverySide(t *testing.T) {
	t.Parallel()
	for _, lifted := range []bool{false, true} { // in the last 70 s of the ban, when no count is copied any more
		w := lan(5)
		var parts []wire.Part
		for range 20 {
			p := wire.Part{ID: w.NewID(), Rule: perMinute(100), Cost: 1}
			parts = append(parts, p)
			w.Nodes[1].Submit(commandOn(wire.Block, p, 75*second), func(*wire.Result) {})
		}
		w.Run(10 * second)
		for _, p := range parts {
			if lifted {
				w.Nodes[1].Submit(commandOn(wire.Reset, p, 0), func(*wire.Result) {})
			}
		}
		w.Run(second)
		w.isolate(0)
		w.Run(noticedAfter)
		admitted := 0
		for _, p := range parts {
			w.Nodes[0].Submit(commandOn(wire.Take, p, 0), func(r *wire.Result) {
				if r != nil && r.OK {
					admitted++
				}
			})
		}
		w.Run(second)
		if want := map[bool]int{true: len(parts)}[lifted]; admitted != want {
			failChecker(t, admitted, want, "a node that is cut off admits %d keys, want %d; their bans were lifted: %t", admitted, want, lifted)
		}
	}
}
