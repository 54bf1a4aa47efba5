package history

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const a, b, c = 0, 1, 2

// script builds a handwritten history. Each entry advances the clock by a second.
type script struct {
	History
	now time.Time
}

func settledCluster(s Setup) *script {
	h := &script{History: History{Setup: s}, now: time.Date(2031, 3, 10, 0, 0, 0, 0, time.UTC)}
	h.event(Started, a, b, c)
	h.settle(a, b, c)
	return h
}

func (h *script) span() Span {
	h.now = h.now.Add(time.Second)
	return Span{h.now, h.now.Add(time.Millisecond)}
}

func (h *script) event(kind EventKind, machines ...int) {
	e := Event{At: h.span().Sent, Kind: kind}
	for _, machine := range machines {
		e.Nodes |= One(machine)
	}
	h.Events = append(h.Events, e)
}

func (h *script) settle(started ...int) {
	h.event(Ready, started...)
	h.event(Settled)
}

// admit records n admitted requests, and then advances the clock until their counts would be saved
// to disk.
func (h *script) admit(node int, l Limit, n int) {
	for range n {
		h.Requests = append(h.Requests, Request{Span: h.span(), Node: node, Limit: l, Key: "k", Outcome: Admitted})
		if l == Dollars {
			h.Served = append(h.Served, h.now)
		}
	}
	h.now = h.now.Add(saveLag)
}

func (h *script) refuse(node int, l Limit, cause string, retry time.Duration) {
	h.Requests = append(h.Requests, Request{Span: h.span(), Node: node, Limit: l, Key: "k", Outcome: Refused, Cause: cause, RetryAfter: retry})
}

func (h *script) read(l Limit, used float64) {
	h.Readings = append(h.Readings, Reading{Span: h.span(), Limit: l, Key: "k", Used: used})
}

func (h *script) bill(calls int, complete bool) {
	bill := Bill{Span: h.span(), Calls: calls, USD: float64(calls), Complete: complete}
	if !complete {
		bill.Missing = []Span{{h.now.Add(-30 * time.Second), h.now}}
	}
	h.Bills = append(h.Bills, bill)
}

// export records an export, which is exact unless it states missing times.
func (h *script) export(l Limit, atLeast float64, missing ...Span) {
	h.Exports = append(h.Exports, Export{Span: h.span(), Limit: l, Key: "k", Month: h.now, AtLeast: atLeast, Exact: missing == nil, Missing: missing})
}

// alarm records a lasting loss of a kind, from the given time until now.
func (h *script) alarm(kind string, from time.Time) {
	h.event(LossAlarm, a)
	h.Losses = append(h.Losses, Loss{Seen: h.now, ID: h.now.String(), Kind: kind, Covers: Span{from, h.now}, Lasting: true})
}

// alarmAfterCuts records overlapping partitions under nodes: auto, and a loss of counts after them.
func (h *script) alarmAfterCuts(cuts ...[]int) {
	h.Auto = true
	for _, nodes := range cuts {
		h.event(Separated, nodes...)
	}
	h.settle()
	h.alarm(countsKind, time.Time{})
}

// loseTwoDisks records five requests, and the loss of both copies of their count. It returns the time of the loss.
func (h *script) loseTwoDisks() time.Time {
	h.admit(a, Plain, 5)
	at := h.now
	h.restart(DiskLost, b, c)
	return at
}

// crashInLoad records two requests, and a third just before a node crashes. It returns the third's span.
func (h *script) crashInLoad() Span {
	h.admit(a, Plain, 2)
	last := Request{Span: h.span(), Limit: Plain, Key: "k", Outcome: Admitted}
	h.Requests, h.now = append(h.Requests, last), h.now.Add(-time.Second+50*time.Millisecond)
	h.restart(Noted, a)
	return last.Span
}

func (h *script) pause(machine int) {
	h.event(Paused, machine)
	h.event(Rejoined, machine)
	h.settle()
}

// retryElsewhere records a call that gets no response from a paused node, and is admitted by another.
func (h *script) retryElsewhere() {
	h.event(Paused, a)
	h.Requests = append(h.Requests, Request{Span: h.span(), Limit: Called, Key: "k", Outcome: Unknown, Call: "1"},
		Request{Span: h.span(), Node: b, Limit: Called, Key: "k", Outcome: Admitted, Call: "1"})
	h.settle()
}

// serveAloneAndLoseTheDisk stops b and c. a serves five requests, and then loses its disk.
func (h *script) serveAloneAndLoseTheDisk() {
	h.event(Stopped, b)
	h.event(Stopped, c)
	h.admit(a, Plain, 5)
	h.event(Stopped, a)
	h.event(DiskLost, a)
	h.event(Started, a, b, c)
	h.settle(a, b, c)
}

func (h *script) billBatch(usd float64) {
	h.admit(a, Batch, 1)
	h.admit(a, Poll, 2)
	h.Bills = append(h.Bills, Bill{Span: h.span(), BatchUSD: usd, Complete: true})
}

func (h *script) hold(result Outcome) {
	h.Holds = append(h.Holds, Hold{Request{Span: h.span(), Limit: Held, Key: "k", Outcome: Admitted}, h.span(), result})
}

func (h *script) block() {
	h.Overrides = append(h.Overrides, Override{Span: h.span(), Key: "k", Block: true, Confirmed: h.All()})
	h.now = h.now.Add(saveLag)
}

// restart records that the nodes are killed, suffer the given disk event and start again, and that
// the cluster settles.
func (h *script) restart(disk EventKind, machines ...int) {
	h.event(Killed, machines...)
	h.event(disk, machines...)
	h.event(Started, machines...)
	h.settle(machines...)
}

// regroupWithoutState records two calls, and a restart of a and b with empty disks while c is cut off.
func (h *script) regroupWithoutState() {
	h.Auto = true
	h.admit(a, Dollars, 2)
	h.event(Separated, c)
	h.event(Killed, a, b)
	h.event(DiskLost, a, b)
	h.event(Started, a, b)
}

// crashAfterPartition exhausts the sliding window, and cuts c off. After the given time, a and b
// crash and restart, and a admits one more request.
func (h *script) crashAfterPartition(after time.Duration) {
	h.Auto = true
	h.admit(a, Sliding, 4)
	h.now = h.now.Add(-saveLag)
	h.event(Separated, c)
	h.now = h.now.Add(after)
	h.event(Killed, a, b)
	h.event(Started, a, b)
	h.admit(a, Sliding, 1)
}

// serveAloneAfterLeaving stops all nodes, c first. c then restarts and serves a call before the
// others start.
func (h *script) serveAloneAfterLeaving() {
	h.Auto = true
	h.event(Stopped, c)
	h.event(Stopped, a, b)
	h.event(Started, c)
	h.admit(c, Dollars, 1)
	h.event(Started, a, b)
}

// crashAllAndLoseTwoDisks records requests, the faults after the given time, and a count of 0.
func (h *script) crashAllAndLoseTwoDisks(after time.Duration) {
	h.admit(a, Plain, 5)
	h.now = h.now.Add(after - saveLag)
	h.event(Killed, a, b, c)
	h.event(DiskLost, b, c)
	h.event(Started, a, b, c)
	h.settle(a, b, c)
	h.read(Plain, 0)
}

func TestTheCheckerAcceptsWhatIsDocumentedAndNothingElse(t *testing.T) {
	const days = 96 * time.Hour
	for _, test := range []struct {
		name string
		mode Mode
		play func(*script)
		want string // the broken rules, or "" for none
	}{
		{"a spent key is refused", Refuse, func(h *script) { h.admit(a, Plain, 18); h.refuse(b, Plain, "key-limit", days) }, ""},
		{"one request too many", Refuse, func(h *script) { h.admit(a, Plain, 19) }, "no excess (plain)"},
		{"an allowance is exceeded", Refuse, func(h *script) { h.admit(a, Allowance, 81) }, "no excess (allowance)"},
		{"a sliding window is exceeded", Refuse, func(h *script) { h.admit(a, Sliding, 5) }, "no excess (sliding)"},
		{"a count is too high", Refuse, func(h *script) { h.admit(a, Plain, 3); h.read(Plain, 4) }, "no overcount (plain)"},
		{"a refusal without a cause", Refuse, func(h *script) { h.refuse(a, Strict, "no-majority", time.Second) }, "no wrongful refusal (strict)"},
		{"a minority sends a key away for days", Refuse, func(h *script) {
			h.admit(a, Plain, 7)
			h.event(Killed, b, c)
			h.refuse(a, Plain, "key-limit", days)
		}, "Retry-After is honest (plain)"},
		{"a minority withholds its fraction", Refuse, func(h *script) {
			h.admit(a, Plain, 7)
			h.event(Killed, b, c)
			h.refuse(a, Plain, "key-limit", time.Second)
		}, "a minority gets its fraction (plain)"},
		{"a node alone may take a key for half used", Refuse, func(h *script) {
			h.event(Killed, b, c)
			h.admit(a, Plain, 3)
			h.refuse(a, Plain, "key-limit", time.Second)
		}, ""},
		{"one of two may not", Refuse, func(h *script) {
			h.event(Killed, c)
			h.admit(a, Plain, 3)
			h.refuse(a, Plain, "key-limit", time.Second)
		}, "a minority gets its fraction (plain)"},
		{"both sides of a partition serve", Refuse, func(h *script) { h.event(Separated, c); h.admit(a, Plain, 18); h.admit(c, Plain, 6) }, ""},
		{"both sides serve a strict key", Refuse, func(h *script) { h.event(Separated, c); h.admit(a, Strict, 10); h.admit(c, Strict, 1) }, "no excess (strict)"},
		{"regroup does so in silence", Regroup, func(h *script) { h.event(Separated, c); h.admit(a, Strict, 10); h.admit(c, Strict, 1) }, "loss is reported (strict)"},
		{"regroup does so with the alarm", Regroup, func(h *script) {
			h.event(Separated, c)
			h.admit(a, Strict, 10)
			h.admit(c, Strict, 1)
			h.alarm(countsKind, time.Time{})
		}, ""},
		{"a regrouped node forgets the allowance", Regroup, func(h *script) { h.admit(a, Allowance, 80); h.event(Separated, c); h.admit(c, Allowance, 1) }, "no excess (allowance)"},
		{"an alarm excuses nothing while a copy survives", Refuse, func(h *script) {
			h.admit(a, Plain, 5)
			h.restart(DiskLost, b)
			h.alarm(countsKind, time.Time{})
			h.read(Plain, 0)
		}, "counts survive (plain), no false alarm (key-counts)"},
		{"an alarm excuses a loss", Refuse, func(h *script) { h.loseTwoDisks(); h.alarm(countsKind, time.Time{}); h.read(Plain, 0) }, ""},
		{"but not of another kind", Refuse, func(h *script) { h.loseTwoDisks(); h.alarm(billKind, time.Time{}); h.read(Plain, 0) }, "loss is reported (plain)"},
		{"or of another time", Refuse, func(h *script) { h.alarm(countsKind, h.loseTwoDisks()); h.read(Plain, 0) }, "loss is reported (plain)"},
		{"one node keeps the overrides", Refuse, func(h *script) { h.loseTwoDisks(); h.alarm(overridesKind, time.Time{}) }, "no false alarm (overrides)"},
		{"scaling raises an alarm", Refuse, func(h *script) {
			h.event(Stopped, b, c)
			h.event(ScaledIn, b, c)
			h.settle()
			h.alarm(countsKind, time.Time{})
		}, "no false alarm (key-counts)"},
		{"one partition leaves a majority", Witness, func(h *script) { h.alarmAfterCuts([]int{a}) }, "no false alarm (key-counts)"},
		{"two leave none", Witness, func(h *script) { h.alarmAfterCuts([]int{a}, []int{b, c}) }, ""},
		{"an old loss does not explain a new alarm", Refuse, func(h *script) {
			h.loseTwoDisks()
			h.now = h.now.Add(time.Minute)
			h.pause(a)
			h.alarm(countsKind, time.Time{})
		}, "no false alarm (key-counts)"},
		{"the only copy is lost in silence", Refuse, func(h *script) { h.serveAloneAndLoseTheDisk(); h.read(Plain, 0) }, "loss is reported (plain)"},
		{"and exported as nothing", Refuse, func(h *script) { h.serveAloneAndLoseTheDisk(); h.export(Plain, 0) }, "a complete export is whole (plain)"},
		{"an export is exact after a pause", Refuse, func(h *script) { h.admit(a, Leased, 3); h.pause(a); h.export(Leased, 3) }, ""},
		{"or too high", Refuse, func(h *script) { h.admit(a, Leased, 3); h.pause(a); h.export(Leased, 4) }, "the export is not above the truth (leased)"},
		{"or a lower bound", Refuse, func(h *script) { h.admit(a, Leased, 3); h.pause(a); h.export(Leased, 3, h.span()) }, "the export stays exact (leased)"},
		{"a retried call counts once", Refuse, func(h *script) { h.retryElsewhere(); h.export(Called, 1) }, ""},
		{"and not twice", Refuse, func(h *script) { h.retryElsewhere(); h.export(Called, 2) }, "the export is not above the truth (called)"},
		{"an export states the time of a crash", Refuse, func(h *script) { h.export(Plain, 2, h.crashInLoad()) }, ""},
		{"or no time", Refuse, func(h *script) { h.crashInLoad(); h.export(Plain, 2) }, "a complete export is whole (plain)"},
		{"or another time", Refuse, func(h *script) { h.crashInLoad(); h.export(Plain, 2, h.span()) }, "the export states the missing time (plain)"},
		{"or all time", Refuse, func(h *script) { h.export(Plain, 2, Span{Done: h.crashInLoad().Done}) }, "the export misses only the time of a crash (plain)"},
		{"a batch is billed once", Refuse, func(h *script) { h.billBatch(1) }, ""},
		{"or for each poll", Refuse, func(h *script) { h.billBatch(2) }, "the bill is not above the truth (batch)"},
		{"or not at all", Refuse, func(h *script) { h.billBatch(0) }, "a complete bill is whole (batch)"},
		{"a settled estimate is exported", Refuse, func(h *script) { h.hold(Admitted); h.export(Held, HoldEstimate) }, "the export is not above the truth (held)"},
		{"an estimate cannot be settled", Refuse, func(h *script) { h.hold(Refused) }, "holds survive"},
		{"a banned key passes", Refuse, func(h *script) { h.admit(a, Login, 2); h.refuse(a, Login, "banned", days); h.admit(b, Login, 1) }, "bans hold (login)"},
		{"a key is banned too soon", Refuse, func(h *script) { h.admit(a, Login, 1); h.refuse(a, Login, "banned", days) }, "no wrongful ban (login)"},
		{"too many requests run at once", Refuse, func(h *script) {
			h.Requests = slices.Repeat([]Request{{Span: Span{h.span().Sent, h.now.Add(SlotTime)}, Limit: Slots, Outcome: Admitted}}, 3)
		}, "no excess (slots)"},
		{"saved counts survive a crash of all", Refuse, func(h *script) { h.admit(a, Plain, 5); h.restart(Noted, a, b, c); h.read(Plain, 0) }, "counts survive (plain)"},
		{"a crash of all loses unsaved counts in silence", Refuse, func(h *script) {
			h.admit(a, Plain, 5)
			h.now = h.now.Add(-saveLag)
			h.restart(Noted, a, b, c)
			h.read(Plain, 0)
		}, "loss is reported (plain)"},
		{"a second count outlasts a pause", Refuse, func(h *script) {
			h.event(Paused, a)
			h.Requests = append(h.Requests, Request{Span: Span{h.span().Sent, h.span().Done}, Node: b, Limit: Plain, Key: "k", Outcome: Admitted})
			h.settle()
			h.read(Plain, 2)
		}, "no overcount (plain)"},
		{"both copies are lost in silence", Refuse, func(h *script) { h.admit(a, Plain, 5); h.restart(DiskLost, b, c); h.read(Plain, 0) }, "loss is reported (plain)"},
		{"nobody can know of a total loss", Refuse, func(h *script) { h.admit(a, Plain, 5); h.restart(DiskLost, a, b, c); h.read(Plain, 0) }, ""},
		{"but a witness can", Witness, func(h *script) { h.admit(a, Plain, 5); h.restart(DiskLost, a, b, c); h.read(Plain, 0) }, "loss is reported (plain)"},
		{"a restore brings counts back", Refuse, func(h *script) {
			h.admit(a, Plain, 5)
			saved := h.span()
			h.restart(DiskLost, a, b, c)
			h.Restores = append(h.Restores, Restore{saved, h.span()})
			h.read(Plain, 0)
		}, "counts survive (plain)"},
		{"a blocked key passes", Refuse, func(h *script) { h.block(); h.restart(DiskLost, a, b); h.admit(a, Large, 1) }, "blocks hold"},
		{"a key is blocked by nobody", Refuse, func(h *script) { h.refuse(a, Large, "blocked", 0) }, "no wrongful block"},
		{"a paused node makes a change after the operator has given up", Refuse, func(h *script) {
			h.event(Separated, a)
			h.Overrides = append(h.Overrides, Override{Span: h.span(), Key: "k", Block: true, Unanswered: true}, Override{Span: h.span(), Key: "k", Confirmed: h.All()})
			h.settle()
			h.refuse(a, Large, "blocked", 0)
		}, ""},
		{"but not after the cluster has settled", Refuse, func(h *script) {
			h.event(Separated, a)
			h.Overrides = append(h.Overrides, Override{Span: h.span(), Key: "k", Block: true, Unanswered: true})
			h.settle()
			h.Overrides = append(h.Overrides, Override{Span: h.span(), Key: "k", Confirmed: h.All()})
			h.refuse(a, Large, "blocked", 0)
		}, "no wrongful block"},
		{"a bill is too high", Refuse, func(h *script) { h.admit(a, Dollars, 2); h.bill(3, true) }, "the bill is not above the truth (dollars)"},
		{"a bill is short", Refuse, func(h *script) { h.admit(a, Dollars, 2); h.event(Killed, a); h.bill(1, true) }, "a complete bill is whole (dollars)"},
		{"and says so", Refuse, func(h *script) { h.admit(a, Dollars, 2); h.event(Killed, a); h.bill(1, false) }, ""},
		{"but has a copy", Refuse, func(h *script) { h.admit(a, Dollars, 2); h.restart(DiskLost, a); h.bill(1, false) }, "the bill survives (dollars)"},
		{"nodes without state regroup, and know of no earlier bill", Regroup, func(h *script) { h.regroupWithoutState(); h.bill(0, true) }, ""},
		{"but they do after the merge", Regroup, func(h *script) { h.regroupWithoutState(); h.settle(a, b); h.bill(0, true) }, "a complete bill is whole (dollars)"},
		{"a former member regroups while the members are down", Regroup, func(h *script) { h.serveAloneAfterLeaving(); h.bill(0, true) }, ""},
		{"which no other mode allows", Refuse, func(h *script) { h.serveAloneAfterLeaving(); h.bill(0, true) }, "a complete bill is whole (dollars)"},
		{"an unsaved count may have been at the node that kept its disk", Witness, func(h *script) { h.crashAllAndLoseTwoDisks(0) }, ""},
		{"but a saved one needs the alarm", Witness, func(h *script) { h.crashAllAndLoseTwoDisks(saveLag) }, "loss is reported (plain)"},
		{"a short window is only at a removed node", Refuse, func(h *script) { h.crashAfterPartition(removeAfter) }, ""},
		{"or at a node that is still a member", Refuse, func(h *script) { h.crashAfterPartition(0) }, "no excess (sliding)"},
		{"a cluster is stuck after one crash", Refuse, func(h *script) { h.event(Killed, a); h.event(Started, a); h.event(Stuck) }, "service returns"},
		{"a burst is above the budget", Refuse, func(h *script) {
			h.Requests = slices.Repeat([]Request{{Span: h.span(), Limit: Rate, Outcome: Admitted}}, 10)
		}, "the budget's bound"},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := settledCluster(Setup{Nodes: 3, Mode: test.mode, Disks: true})
			test.play(h)
			var rules []string
			for _, v := range h.Check() {
				rules = append(rules, v.Rule)
				t.Log(h.Explain(v))
			}
			if got := strings.Join(rules, ", "); got != test.want {
				t.Errorf("broken rules: got %q, want %q", got, test.want)
			}
		})
	}
}
