package mixed

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/membership"
)

// These tests cover failures after which service must return without an operator.

func withDisks(p *plan) { p.disks = allDisks }

func TestOfTwoLineagesWithoutAMajorityOnlyOneServes(t *testing.T) {
	s := startScenario(t, 2, refuse, withDisks)
	old := s.replicas[1]
	s.replace(1)
	s.repeatFirstStart()
	s.expect("the second cluster", s.serves)
	s.founder.process.crash()
	s.Run(2 * s.plan.term)
	s.restart(old)
	s.Run(time.Minute)
	s.requireNoViolation()
	if a, b := old.process.ready(), s.replicas[1].process.ready(); a == b {
		t.Fatalf("want one node ready:\n%s", s.world)
	}
	s.replicas = append(s.replicas, old)
	s.reviveAll()
	s.expect("the merge, once one has its majority", s.serves)
}

func TestTheLastMemberPersistsThatTheOtherHasLeft(t *testing.T) {
	// Counts the runs in which the node activated the new roster without sending a gossip row,
	// which would have saved its state.
	unsaved := 0
	for run := range 20 {
		s := startScenario(t, 2, refuse, func(p *plan) { p.disks, p.amounts[api] = allDisks, 10*limit })
		last, other := s.running[run%2], s.running[1-run%2]
		s.Run(time.Duration(run) * s.plan.tick / 3)
		other.stop(nil)
		if run%4 < 2 {
			last.command(func(now int64) { last.Core.Leave(now, last.WallMillis()) })
		}
		for len(last.Core.Document().Nodes) == 2 || last.Core.Active() != last.Core.Epoch().ID {
			s.Run(time.Millisecond)
		}
		if last.Disk.Active != last.Disk.Epoch {
			unsaved++
		}
		if last.Core.Withdraw(last.Reading()) != membership.Last || last.Disk.Active != last.Disk.Epoch {
			t.Errorf("run %d: it stops with epoch %v saved as active", run, last.Disk.Active)
		}
	}
	if unsaved == 0 {
		t.Error("a row always saved the activation, so the test proves nothing")
	}
}

func TestACrashEndsATrial(t *testing.T) {
	s := startScenario(t, 4, refuse, nil)
	edit := s.file
	edit.limit /= 2
	first := s.running[0].Core
	s.expect("the end of the last join", func() bool { return first.Active() == first.Epoch().ID })
	if !s.running[0].apply(edit, s.running[1].Name) {
		t.Fatal("the trial was refused")
	}
	s.Run(s.plan.term)
	s.running[3].crash()
	s.reviveAll()
	s.expect("the replacement", s.serves)
}

func TestNodesAreProvedThoughHalfOfTheFormerRosterHasLostItsState(t *testing.T) {
	s := startScenario(t, 4, refuse, withDisks)
	s.replicas = append(s.replicas, s.newMachine())
	s.replicas[4].Durable = true
	s.reviveAll()
	s.expect("the change of the roster", func() bool { return len(s.replicas[0].process.Core.Document().Nodes) == 5 })
	s.Run(s.plan.tick / 2)
	for i, m := range s.replicas {
		m.process.crash()
		if i == 1 || i == 2 {
			m.loseDisk()
		}
	}
	s.reviveAll()
	s.expect("the return of all", s.serves)
}
