package timed

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	probeEvery = int64(20 * time.Millisecond)
	// calmLimit is the time allowed for recovery if the faults affected only the network
	// (world.calm is true).
	calmLimit = int64(time.Second)
	// restartLimit is the time allowed for recovery, in addition to one start-up quarantine, if the
	// faults affected more than the network (world.calm is false).
	restartLimit = int64(2500 * time.Millisecond)
	// grain is the tolerance for the noise in a share that comes from counting discrete requests.
	grain       = 30 * allocator.Unit
	checkWindow = int64(2 * time.Second) // reservations are checked over this final part of a recovery period
)

// heal ends all faults and starts a recovery period.
func (w *world) heal(f Fault) {
	w.healLimit = calmLimit
	if !w.calm() {
		w.healLimit = w.Setup.LeaseWait() + restartLimit
	}
	if w.hasTakeover() {
		w.healLimit = takeoverHealLimit(&w.drawn)
	}
	for len(w.active) > 0 {
		w.finish(w.active[0])
	}
	for _, h := range w.hosts {
		h.Slow = 0
		h.DiskFull = false
		h.stage = -1
		h.armed = -1
		clear(h.targets)
		clear(h.history)
		if h.Up && h.Core.Duplicate().Yielded { // an operator would restart a process that has yielded to a duplicate
			h.kill()
		}
		w.restart(h)
		if h.Core.Frozen() { // the node could not be unfrozen while it was paused
			w.freeze(h, false)
		}
	}
	w.healedAt = w.Now
	w.unhealed = w.Now
	w.wrong = ""
	clear(w.sums)
	w.recoveryEnd = w.Now + f.For - 1 // just before the next fault
	w.rewire()
	w.endTrials()
	w.At(w.Now+probeEvery, probes, w.probe)
}

// calm reports whether the cluster can recover as soon as the network works again. That is so if
// round trips are short, and no node is down, restarting, changing its config epoch, or still yielding
// after repeated stalls.
func (w *world) calm() bool {
	for _, h := range w.hosts {
		if !h.Runs() || h.leaving || w.Now-h.StartedAt < w.Setup.LeaseWait() {
			return false // loans to an earlier incarnation must first expire
		}
		if s := h.Ledger.Standing(); s.Quarantine || !s.Proved || s.Superseded {
			return false
		}
		if slices.ContainsFunc(h.Core.Budgets(), func(b *core.Budget) bool { return b.Starved() }) {
			return false
		}
	}
	return engine.LongestRoundTrip(w.Setup.Delay) <= 283*time.Millisecond && w.Net.Late == 0 && w.oneEpochInForce()
}

func (w *world) probe() {
	if w.Now > w.recoveryEnd {
		return
	}
	if wrong := w.problem(); wrong != "" {
		w.unhealed, w.wrong = w.Now, wrong
	}
	if w.Now >= w.recoveryEnd-checkWindow && w.Now-probeEvery < w.recoveryEnd-checkWindow {
		w.idleBefore = make([][]int64, len(w.Budgets))
		for i, s := range w.Budgets {
			clear(s.Admitted)
			clear(s.Offered)
			w.idleBefore[i] = w.idleTokens(i)
		}
	}
	if w.Now+probeEvery <= w.recoveryEnd {
		w.At(w.Now+probeEvery, probes, w.probe)
		return
	}
	w.checkRecovery()
}

// checkRecovery checks the shares and the reservations at the end of a recovery period.
func (w *world) checkRecovery() {
	w.recoveryEnd = 0
	w.rewire()
	if w.hasTakeover() && w.trialStuck() {
		return
	}
	w.seenRecovery.Healed++
	took := w.unhealed - w.healedAt
	if took > w.healLimit {
		for i := range w.Budgets {
			w.logShares(i)
		}
		w.Fail("heal", "%s after all faults ended (%s is allowed): %s", time.Duration(took), time.Duration(w.healLimit), w.wrong)
		return // skip the reservation check, because the nodes may not even agree on the roster
	}
	for i, s := range w.Budgets {
		idle := w.idleTokens(i)
		for k, got := range s.Admitted {
			reserved := w.reserved(i, k) * checkWindow / int64(time.Second)
			// Allow for slow clocks, which fill their token buckets more slowly. The comparison
			// below also allows for capacity that is moving between nodes, and for rounding to
			// whole requests.
			reserved -= reserved * w.Setup.RhoPPM / 1_000_000
			// An idle node that has just restarted refills its bucket from its class's reservation.
			if w.idleBefore != nil {
				reserved -= max(0, idle[k]-w.idleBefore[i][k])
			}
			if got < reserved*97/100-2*int64(grain/allocator.Unit)-w.Setup.MaxCost*int64(2*len(w.hosts)) {
				w.logShares(i)
				w.Fail("reservation", "%s: class %d was admitted %d of %d in %s, %d are reserved", s.Name, k, got, s.Offered[k], time.Duration(checkWindow), reserved)
			}
		}
	}
}

// idleTokens returns, by class of budget i, the units in the buckets of the nodes that have no load in
// that class.
func (w *world) idleTokens(i int) []int64 {
	units := make([]int64, len(w.Budgets[i].Admitted))
	for _, h := range w.hosts {
		for k := range units {
			if h.Up && h.Budget(w.Budgets[i].Name) != nil && h.Load[i][k] == 0 {
				tokens, _ := h.Budget(w.Budgets[i].Name).Limiter.Savings().Level(h.Reading(), k)
				units[k] += max(0, tokens) / int64(allocator.Unit)
			}
		}
	}
	return units
}

// reserved returns the rate guaranteed to class k of budget i, in units/s: the class's demand at all
// nodes, up to its reservation.
func (w *world) reserved(i, k int) (units int64) {
	var a *allocator.Allocator
	var base, demand allocator.Rate
	for _, h := range w.hosts {
		b, n := h.Budget(w.Budgets[i].Name), h.Core.Position()
		if b == nil || n < 0 {
			continue
		}
		if a == nil {
			var err error
			if a, err = allocator.New(b.Doc.Spec); err != nil {
				return 0
			}
		}
		base += a.Base(k, n)
		demand += allocator.Rate(h.Load[i][k]) * 1000
	}
	return int64(min(base, demand) / allocator.Unit)
}

// logShares logs the state of budget i at every node.
func (w *world) logShares(i int) {
	if w.Log == nil {
		return
	}
	s := w.Budgets[i]
	for _, h := range w.hosts {
		h.Logf("at epoch %v, active %v, position %d, %+v, duplicate %+v", h.Core.Epoch().ID, h.Ledger.Active(), h.Core.Position(), h.Ledger.Standing(), h.Core.Duplicate())
		if b := h.Budget(s.Name); b != nil && h.Core.Position() >= 0 {
			classes := make([]allocator.Rate, b.Classes())
			share := b.Limiter.Schedule().Share(h.Reading(), classes)
			h.Logf("%s: enforces %d %v, target %d of %v, load %v, demand %v", s.Name, share, classes, b.Total[h.Core.Position()], b.Target, h.Load[i], b.Demand)
		}
	}
}

// reaction is the time allowed for a share to reach a new target. It is one second, expressed as a
// number of recovery probes.
const reaction = int(int64(time.Second) / probeEvery)

// recentRates holds the rates that the probes of the last second measured.
type recentRates []allocator.Rate

func (p *recentRates) add(x allocator.Rate) { *p = append((*p)[max(0, len(*p)+1-reaction):], x) }

// shareHistory holds the times of the last probes that saw each event in one budget of a node. 0 is never.
type shareHistory struct {
	reachedAt   int64 // the node had its target share
	peerBurstAt int64 // a peer demanded more than its traffic
}

// hasShare reports whether a node counts as having its target share of budget i. reached says whether it
// has it at present. A peer's refill or queue moves loans without a fault, and a node whose lender changes
// lacks that rate until the lender has noticed and the new loan has arrived. Only such a dip is excused.
func (w *world) hasShare(h *host, i int, reached bool) bool {
	seen := &h.history[i]
	for _, peer := range w.hosts {
		if b := peer.Budget(w.Budgets[i].Name); peer != h && b != nil && b.HasBursts() {
			seen.peerBurstAt = w.Now
		}
	}
	if reached {
		seen.reachedAt = w.Now
		return true
	}
	dip := engine.LongestRoundTrip(w.Setup.Delay) + w.Setup.Tick
	return w.Now-seen.peerBurstAt < int64(time.Second) && w.Now-seen.reachedAt <= int64(dip)
}

// problem describes what has not yet recovered from the faults, or returns "" if the cluster is
// healthy. Noise in the measured demand makes target shares fluctuate. So each share is compared
// with its lowest target of the last second.
func (w *world) problem() (wrong string) {
	if !w.oneEpochInForce() {
		wrong = "no one epoch is in force everywhere"
	}
	for i, s := range w.Budgets {
		var sum allocator.Rate
		for _, h := range w.hosts {
			b := h.Budget(s.Name)
			if b == nil || h.Core.Position() < 0 {
				continue
			}
			share, target := h.Share(s.Name), &h.targets[i]
			sum += share
			target.add(b.Total[h.Core.Position()])
			least := slices.Min(*target)
			reached := w.hasShare(h, i, share >= least*99/100-grain)
			st := h.Ledger.Standing()
			switch {
			case wrong != "":
			case st.Quarantine || !st.Proved:
				wrong = h.Name + " is not proved, or in quarantine"
			case !reached:
				wrong = fmt.Sprintf("%s enforces %d of %s, its target has been %d or more for a second", h.Name, share, s.Name, least)
			case share == 0 && slices.Max(h.Load[i]) > 0 && least > 0:
				wrong = h.Name + " enforces nothing of " + s.Name
			}
		}
		w.sums[i].add(sum)
		if wrong == "" && slices.Max(w.sums[i]) < s.Limit*99/100-grain {
			wrong = fmt.Sprintf("%s: not more than %d of %d have been enforced for a second", s.Name, slices.Max(w.sums[i]), s.Limit)
		}
	}
	return wrong
}
