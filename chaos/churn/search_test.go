package churn

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
)

var (
	seeds = flag.Uint64("seeds", 0, "number of runs; by default a few")
	from  = flag.Uint64("from", 1, "first seed")
)

// Under random faults, the shares never exceed the budget, and no process is declared dead while
// its membership lease is valid. After the faults the running nodes enforce the entire budget,
// unless a membership roster has lost its majority. If all members restarted during a configuration
// change, recovery requires an operator. Disks that still fail count like stopped nodes, and are
// then repaired.
func TestSearch(t *testing.T) {
	if *seeds == 0 {
		*seeds = tier.Pick[uint64](2, 2, 10)
	}
	runSearch(t, *from, *seeds)
}

// In this seed, a joiner receives an epoch that no member has activated, and must not rebase it.
func TestDeadMembersDoNotBlockTheRosterForGood(t *testing.T) { runSearch(t, 59, 1) }

func runSearch(t *testing.T, first, count uint64) {
	var healed, besideDisks, epochs, removed, alive int
	for seed := first; seed < first+count; seed++ {
		s := newSearch(seed)
		if *seeds == 1 {
			s.Log = func(line string) { t.Log(line) }
		}
		for range 25 {
			s.disturb()
			s.Run(s.span())
		}
		s.healNetwork()
		switch {
		case len(s.healthy()) == len(s.running()):
		case s.runUntil(80*time.Second, s.healthySettled):
			besideDisks++
		case s.Err() == nil && !s.majorityLost() && !s.formerMajorityLost() && !s.allRestartedInAChange():
			t.Errorf("seed %d does not heal beside failing disks:\n%s", seed, s.world)
		}
		s.repairDisks()
		switch {
		case s.runUntil(80*time.Second, s.settled):
			healed++
		case s.Err() != nil:
			t.Fatalf("seed %d: %v", seed, s.Err())
		case s.majorityLost():
		case s.allRestartedInAChange() && s.healByForget():
			t.Logf("seed %d needs subak forget", seed)
		default:
			t.Errorf("seed %d does not heal:\n%s", seed, s.world)
		}
		epochs, removed = epochs+len(s.Epochs), removed+len(s.declared)
		for _, running := range s.declared {
			if running {
				alive++
			}
		}
	}
	t.Logf("%d runs, %d healed, %d beside failing disks; %d epochs; %d incarnations removed, %d of them while their process ran",
		*seeds, healed, besideDisks, epochs, removed, alive)
}

type search struct {
	*world
	r         sim.Rand
	restarted map[*engine.Host]ledger.EpochID // the config epoch with which each host last started
}

func newSearch(seed uint64) *search {
	r := sim.NewRand(seed)
	s := setup(seed, 1+r.IntN(7))
	s.RhoPPM = 4900
	s.ExtremeDrift = true
	s.DuplicatePPM = 10_000
	s.RelayPPM = sim.Pick[int64](&r, 0, 100_000)
	listed := r.IntN(10) == 0
	takeover := sim.Pick(&r, nil, nil, new(int64(500_000)), new(int64(1_000_000)))
	s.Amend = func(d *epoch.Document) {
		d.Budgets[0].TakeoverPPM = takeover
		if !listed {
			d.Auto = rules()
		}
	}
	w := newWorld(s)
	w.Run(4 * time.Second)
	if listed {
		_ = w.edit(w.Hosts[0], core.Change{}, func(d *epoch.Document) { d.Auto = rules() })
		w.Run(time.Second)
	}
	return &search{w, r, map[*engine.Host]ledger.EpochID{}}
}

// span returns a random fault duration. It is often close to the length of a membership lease, or
// so short that a change is still in progress.
func (s *search) span() time.Duration {
	part := func(d time.Duration) time.Duration { return time.Duration(s.r.Int64N(int64(d))) }
	return sim.Pick(&s.r, part(time.Second), part(time.Second), part(5*time.Second), part(5*time.Second), removeAfter-time.Second+part(8*time.Second))
}

func (s *search) after(d time.Duration, do func()) { s.At(s.Now+int64(d), engine.Custom, do) }

func (s *search) some(percent int) []*engine.Host {
	return slices.DeleteFunc(s.running(), func(*engine.Host) bool { return s.r.IntN(100) >= percent })
}

func (s *search) disturb() {
	if s.r.IntN(3) == 0 { // time the fault for the moment at which an epoch is created
		for n, end := len(s.Epochs), s.Now+4e9; len(s.Epochs) == n && s.Step(end); {
		}
		s.Run(time.Duration(s.r.Int64N(20e6)))
	}
	up := s.running()
	if len(up) == 0 {
		return
	}
	h := sim.Pick(&s.r, up...)
	switch s.r.IntN(18) {
	case 0, 1, 2:
		s.add(min(1+s.r.IntN(4), 9-len(up)), func(h *engine.Host) {
			h.Durable = s.r.IntN(2) == 0
			h.Clock.SetRate(s.Now, s.Setup.DrawRate(&s.r))
		})
	case 3, 4:
		s.stop(s.some(sim.Pick(&s.r, 20, 20, 50, 100))...)
	case 5:
		if len(h.Core.Epoch().Roster) > 2 {
			h.Kill()
		}
	case 6:
		h.Kill()
		s.after(s.span(), func() {
			h.Start(false)
			if h.Up {
				s.restarted[h] = h.Core.Epoch().ID
			}
		})
	case 7:
		s.stall(h)
	case 8:
		h.Feed()
		h.Load[0][s.r.IntN(2)] = sim.Pick[int64](&s.r, 0, 2000*limit)
	case 9:
		s.change(h)
	case 10: // a machine vanishes, and is replaced at once
		if len(h.Core.Epoch().Roster) > 2 {
			h.Kill()
			s.add(1)
		}
	case 11, 12:
		s.disturbDisks(h)
	default:
		s.disturbNetwork(h)
	}
}

// disturbDisks breaks the disk of h, or a volume that several hosts share, briefly or until the end.
func (s *search) disturbDisks(h *engine.Host) {
	hosts := sim.Pick(&s.r, []*engine.Host{h}, []*engine.Host{h}, []*engine.Host{h}, s.some(40), s.running())
	hosts = slices.DeleteFunc(hosts, func(h *engine.Host) bool { return !h.Durable })
	sim.Pick(&s.r, breakDisks, breakDisksNoticed)(hosts...)
	if s.r.IntN(2*len(hosts)+1) > 1 {
		s.after(s.span()+s.span()+s.span(), func() {
			for _, h := range hosts {
				h.DiskFull = false
				h.Logf("its disk works again")
			}
		})
	}
}

func (s *search) stall(h *engine.Host) {
	h.Stalled++
	c := h.Core
	s.after(s.span(), func() {
		if h.Up && h.Core == c {
			h.Stalled--
			if h.Runs() {
				h.ResetStarvationCheck()
				h.CheckExpiry()
				h.Turn(h.Reading(), true)
			}
		}
	})
}

func (s *search) change(h *engine.Host) {
	if !h.Runs() {
		return
	}
	err := s.edit(h, core.Change{Revert: true}, func(d *epoch.Document) {
		setLimit(limit / int64(1+s.r.IntN(3)))(d)
		d.Auto = rules()
		d.Auto.RemoveAfter = sim.Pick(&s.r, removeAfter, 9*time.Second, 15*time.Second)
	})
	h.Logf("edits: %v", err)
}

func (s *search) disturbNetwork(h *engine.Host) {
	kind := s.r.IntN(8)
	h.Logf("network fault %d", kind)
	switch kind {
	case 0:
		s.isolate(h)
	case 1, 2:
		s.isolate(s.some(40)...)
	case 3: // cut single links in one direction
		links := s.r.Uint64()
		s.Net.Cut = func(a, b int) bool { return links>>(a%8*8+b%8)&1 == 1 }
	case 4:
		s.Net.Loss, s.Net.Late = sim.Pick[int64](&s.r, 100_000, 400_000, 800_000), sim.Pick[int64](&s.r, 0, 1e9, 20e9)
	default:
		s.Net = engine.Network{}
	}
}

func (s *search) healNetwork() {
	s.Net = engine.Network{}
	s.add(1) // the last member may be waiting for a successor
	s.Run(2 * removeAfter)
}

// majorityLost reports whether at least half of the members of some roster have stopped, have lost
// their persisted state or cannot save it. It considers every roster that may still be in force.
func (s *search) majorityLost() bool {
	var newest *engine.Host
	for _, h := range s.running() {
		if newest == nil || newest.Core.Active().Less(h.Core.Active()) {
			newest = h
		}
	}
	return s.majorityLostSince(newest.Core.Active())
}

// formerMajorityLost reports whether all members wait for the confirmation of their incarnations by a roster
// that has lost its majority. A roster is needed for that until all members have activated its successor (rule
// "former-roster").
func (s *search) formerMajorityLost() bool {
	members := s.members()
	if slices.ContainsFunc(members, func(h *engine.Host) bool { return h.Ledger.Standing().Proved }) {
		return false
	}
	return slices.ContainsFunc(members, func(h *engine.Host) bool {
		parent := h.Core.Epoch().Parent
		return h.Core.Active() == parent && s.majorityLostSince(parent)
	})
}

func (s *search) majorityLostSince(oldest ledger.EpochID) bool {
	for id, e := range s.Epochs {
		left := 0
		for _, n := range e.Nodes {
			if h := s.host(n.Name); h.Up && !h.DiskFull && !h.Ledger.Standing().Recovering {
				left++
			}
		}
		if !id.Less(oldest) && 2*left <= len(e.Nodes) {
			return true
		}
	}
	return false
}

func (s *search) members() []*engine.Host {
	return slices.DeleteFunc(s.healthy(), func(h *engine.Host) bool { return h.Core.Position() < 0 })
}

// allRestartedInAChange reports whether every member restarted during a configuration change, that
// is, with a config epoch newer than its active one. The restart discards the rosters between those
// two epochs, and without them a member may not declare another process dead.
func (s *search) allRestartedInAChange() bool {
	return !slices.ContainsFunc(s.members(), func(h *engine.Host) bool { return !h.Core.Active().Less(s.restarted[h]) })
}

// healByForget acts as the operator: it runs subak forget for the nodes that the cluster status
// lists as needing it.
func (s *search) healByForget() bool {
	h, dead := s.members()[0], map[string]uint64{}
	for _, id := range h.Ledger.Concerned() {
		if name := h.Core.NodeName(id); slices.Contains(h.Core.Membership(h.Reading()).NeedForget, name) {
			dead[name] = h.Ledger.HighestOf(id)
		}
	}
	h.CheckExpiry()
	_, err := h.Core.Apply(h.Reading(), h.WallMillis(), core.Change{Forget: dead})
	h.Turn(h.Reading(), true)
	return err == nil && s.runUntil(80*time.Second, s.settled)
}

func TestAfterAllRestartedInAChangeTheStatusSaysWhomToForget(t *testing.T) {
	s := &search{world: newWorld(setup(1, 3))}
	s.expect(t, "start", 5*time.Second, s.settled)
	s.Hosts[2].Kill()
	if err := s.edit(s.Hosts[0], core.Change{}, setLimit(limit/2)); err != nil {
		t.Fatal(err)
	}
	for _, h := range s.running() {
		s.Run(time.Second)
		h.Kill()
		h.Start(false)
	}
	s.Run(2 * removeAfter)
	if s.settled() || !s.healByForget() {
		t.Fatalf("want a roster that is stuck until subak forget (violation: %v):\n%s", s.Err(), s.world)
	}
}
