package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

const lent = 600 // a limit large enough that a key's owner node lends spare tokens to other nodes

// busyKeys returns a cluster of three nodes, and clients that will each use their key's entire
// limit at random nodes, at different speeds. No request is sent close to the time crash, because
// it would be lost with the crashing node.
func busyKeys(rule count.Rule, crash time.Duration) (*World, []*client) {
	w := NewWorld(1, 3)
	w.Slots = 64
	w.startAll()
	keys := w.clients(40, rule)
	for i, c := range keys {
		over := crash + time.Duration(i)*75*time.Millisecond
		for j := int64(0); j < rule.Limit; j += 2 {
			at := over * time.Duration(j) / time.Duration(rule.Limit)
			if at <= crash && at > crash-2*time.Millisecond {
				at = crash + 1
			}
			w.After(at, func() { c.callTwice(w.any()) })
		}
	}
	return w, keys
}

// callTwice sends two concurrent requests, which makes a node with a short round trip to the key's
// owner borrow spare tokens from that owner.
func (c *client) callTwice(n *Node) {
	c.call(n)
	c.call(n)
}

// within counts a key's admissions in a span of time.
func (c *client) within(from, to time.Duration) (n int) {
	for _, at := range c.times {
		if at >= from && at <= to {
			n++
		}
	}
	return n
}

// wantLimit checks that no key was refused below its limit, and that no key can exceed its limit by
// more than the tolerance gain(key).
func wantLimit(t *testing.T, w *World, keys []*client, gain func(*client) int) {
	t.Helper()
	for _, c := range keys {
		limit := int(c.req.Rule.Limit)
		if c.refused > 0 {
			failChecker(t, c.passed, limit, "%+v: %d were refused below the limit", c.req.Rule, c.refused)
		}
		c.spread(int(c.req.Rule.Limit)-c.passed+gain(c)+5, 2*second)
	}
	w.Run(3 * second)
	for _, c := range keys {
		if most := int(c.req.Rule.Limit) + gain(c); c.passed > most {
			failChecker(t, c.passed, most, "%+v: %d passed, want %d at most", c.req.Rule, c.passed, most)
		}
	}
}

func noGain(*client) int { return 0 }

func TestRuleWriteOff_ACrashCostsABusyKeyNothingAndGivesItOneTickAtMost(t *testing.T) {
	t.Parallel()
	for _, rule := range []count.Rule{perMinute(lent), {Kind: count.Sliding, Limit: lent, Period: 20 * second}} {
		for _, crash := range []time.Duration{730 * time.Millisecond, 1390 * time.Millisecond} {
			w, keys := busyKeys(unconserved(rule), crash)
			w.Run(crash)
			at := w.Now
			w.Nodes[1].Kill()
			w.Run(4 * second)
			wantLimit(t, w, keys, func(c *client) int { return c.within(at-tick, at) })
		}
	}
}

// tick is the interval between two replication updates or usage reports, including the lateness of
// a node's timer.
const tick = 150 * time.Millisecond

// borrowers returns keys for which node 1 has borrowed many tokens from node 0, and has just spent
// some of them.
func borrowers() (*World, []*client) { return borrowersUnder(perMinute(lent)) }

func borrowersUnder(rule count.Rule) (*World, []*client) {
	w := NewWorld(1, 3)
	w.Slots = 64
	w.startAll()
	keys := make([]*client, 5)
	for i := range keys {
		keys[i] = w.clientOf(w.Nodes[0], rule)
	}
	for _, c := range keys {
		c.callTwice(w.Nodes[1])
	}
	for range 98 {
		w.Run(time.Millisecond)
		for _, c := range keys {
			c.call(w.Nodes[1])
		}
	}
	w.Run(time.Millisecond)
	return w, keys
}

// finish sends, for each key, as many requests as its limit still allows, all to one node.
func finish(w *World, keys []*client, to *Node) {
	for _, c := range keys {
		for range lent - c.passed {
			c.call(to)
		}
	}
	w.Run(second)
}

func TestRuleReportUnspent_WhatACrashedNodeHadSpentStaysSpent(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		for _, idle := range []time.Duration{0, 100 * time.Millisecond, 6 * second} {
			w, keys := borrowersUnder(unconserved(perMinute(lent)))
			w.Run(tick)
			w.Nodes[1].Kill()
			if restart {
				w.Nodes[1].Start()
			}
			w.Run(idle)
			finish(w, keys, w.Nodes[2])
			wantLimit(t, w, keys, noGain)
		}
	}
}

func TestRuleWriteOff_ANodeThatWasOnlyPausedGivesNothingBackTwice(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{600 * time.Millisecond, 5 * second} {
		w, keys := borrowers()
		w.Run(tick)
		w.Nodes[1].Pause(pause)
		finish(w, keys, w.Nodes[0])
		w.Run(pause + 2*second)
		if lapses := w.Nodes[0].Core.Stats().Lapses; lapses != 1 {
			t.Errorf("the owner has counted %d lapses, want 1", lapses)
		}
		wantLimit(t, w, keys, noGain)
	}
}

func TestRuleRecallFirst_TheNextOwnerFindsTheTokensOfOneThatCrashed(t *testing.T) {
	t.Parallel()
	w, keys := borrowers()
	w.Run(tick)
	w.Nodes[0].Kill()
	finish(w, keys, w.Nodes[2])
	wantLimit(t, w, keys, noGain)
}

func TestRuleReturnAgain_TokensInFlightToAnOwnerThatCrashesAreNotLost(t *testing.T) {
	t.Parallel()
	for crash := 800 * time.Millisecond; crash < 1600*time.Millisecond; crash += 70 * time.Millisecond {
		w, keys := borrowersUnder(unconserved(perMinute(lent)))
		w.Run(crash) // the borrowed tokens are returned during this time
		w.Nodes[0].Kill()
		w.Run(3 * second)
		finish(w, keys, w.Nodes[2])
		wantLimit(t, w, keys, noGain)
	}
}
