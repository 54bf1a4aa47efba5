package changes

import (
	"reflect"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/simtest"
)

const rolloutNotice = "this program changes or removes limits"

func TestARolloutAddsAtItsFirstReplicaAndChangesAndRemovesWithItsLast(t *testing.T) {
	c := started(t, "api=100 old=1", shop)
	c.members[0].wantLogged("rollout:", 0)
	const next = "api=50 new=2"
	m := c.start(0, shop, next)
	if m.rollout.Unready(m.turn()) == "" || len(m.rollout.Expected(m.turn()).Budgets) != 3 {
		t.Error("the replica is ready without its new limit, or does not expect it")
	}
	c.Within(simtest.Term, "the replica is ready", func() bool { return m.rollout.Unready(m.turn()) == "" })
	if m.host.Core.Active() != m.host.Core.Epoch().ID {
		t.Error("the replica is ready before its new limit is in force")
	}
	c.start(1, shop, next)
	c.settle()
	c.wantLimits("beside an old replica", "api=100 new=2 old=1")
	wantLines(t, "differing replicas", m.rollout.DifferingReplicas(m.turn()), "n02")
	wantLines(t, "those of the old replica", c.members[2].rollout.DifferingReplicas(c.members[2].turn()), "n00", "n01")

	c.Crash(c.Hosts[2]) // rule "rollout-needs-all"
	c.wantLimits("while the old replica is down", "api=100 new=2 old=1")
	wantLines(t, "differing replicas that run", m.rollout.DifferingReplicas(m.turn()))
	c.start(2, shop, next)
	c.settle()
	c.wantLimits("at the end", next)
	if m.rollout.UnderWay(m.turn()) || m.rollout.Expected(m.turn()) != nil {
		t.Error("the rollout has not ended")
	}
	m.wantLogged(rolloutNotice, 1)

	// A release that only adds needs no notice.
	m = c.start(0, shop, next+" web=1")
	c.settle()
	m.wantLogged(rolloutNotice, 0)
	m.wantLogged("the program's limits are applied", 1)
}

func TestARolloutWaitsForEveryMemberThatMayStillDeclareALimit(t *testing.T) {
	for name, x := range map[string]struct {
		third func(*cluster)
		want  string
	}{
		"another program":            {func(*cluster) {}, "api=50"},
		"it is down":                 {func(c *cluster) { c.Crash(c.Hosts[2]) }, "api=100"},
		"it announces nothing":       {func(c *cluster) { c.start(2, unannounced, "api=100") }, "api=100"},
		"it cannot adopt an epoch":   {func(c *cluster) { c.Hosts[2].DiskFull = true; c.members[0].change(setLimit("api", "90/s")) }, "api=90"},
		"its source is not recorded": {func(c *cluster) { c.start(2, epoch.Program("new"), "api=100").makeNoChanges() }, "api=100"},
	} {
		c := started(t, "api=100", shop, shop, blog)
		x.third(c)
		c.start(0, shop, "api=50")
		c.start(1, shop, "api=50")
		c.Run(2 * simtest.Term)
		c.wantLimits(name, x.want)
	}
}

// makeNoChanges keeps a node from making any change, while it announces its source.
func (m *member) makeNoChanges() { m.rollout.due = m.host.Reading() + int64(time.Hour) }

func TestAReplicaIsReadyAfterATermIfAnUnreachableMemberKeepsItsAdditionsPending(t *testing.T) {
	c := started(t, "api=100", shop)
	c.Crash(c.Hosts[2])
	m := c.start(0, shop, "api=100 new=2")
	c.Run(simtest.Term - time.Second)
	c.wantLimits("before the replica can know the newest configuration", "api=100")
	if took := c.Within(3*simtest.Term, "the replica is ready", func() bool { return m.rollout.Unready(m.turn()) == "" }); took < simtest.Term {
		t.Errorf("the replica is ready after %v", took)
	}

	// From then on it stays ready.
	c.Run(time.Second)
	m.makeNoChanges()
	c.Apply(c.Hosts[1], core.Change{Document: simtest.Edited(c.Hosts[1], func(d *epoch.Document) { d.Budgets = d.Budgets[:1] }), Revert: true})
	c.Throughout(time.Second, "the replica is ready", func() bool { return m.rollout.Unready(m.turn()) == "" })
}

func TestANodeThatDoesNotKnowTheConfigurationExpectsAndChangesNothing(t *testing.T) {
	c := started(t, "api=100", shop)
	m := c.start(0, shop, "api=100 new=2")
	m.provisional = true
	m.reload("api=50 new=2")
	c.Run(simtest.Term)
	c.wantLimits("limits", "api=100")
	if m.rollout.Expected(m.turn()) != nil {
		t.Error("the node expects additions")
	}
}

func TestOneNodeWithTheOperatorsFileAddsNoLimit(t *testing.T) {
	c := started(t, "api=100", epoch.Operators)
	m := c.start(0, epoch.Operators, "api=100 new=2")
	c.settle()
	c.wantLimits("limits", "api=100")
	if m.rollout.UnderWay(m.turn()) {
		t.Error("a rollout is under way")
	}
	c.start(1, shop, "api=100")
	c.settle()
	if sources := m.host.Core.Document().Notes.Sources; len(sources) != 2 {
		t.Errorf("beside a program, the sources are %v, want the file too", sources)
	}
}

func TestANewClusterKeepsItsFirstEpochUntilAllNodesHaveStarted(t *testing.T) {
	c := unstarted(t, "api=100")
	m := c.start(0, shop, "api=100")
	c.start(1, shop, "api=100")
	c.Throughout(2*simtest.Term, "the first epoch stays", func() bool { return m.host.Core.Epoch().ID.Version == 1 })
	m.change(setLimit("api", "20/s"))
	if sources := m.host.Core.Document().Notes.Sources; len(sources.Programs()) != 1 || len(sources) != 1 {
		t.Errorf("under a later epoch the sources are %v, want the program", sources)
	}
}

// Two services that share a program's name look like a rollout that never ends.
func TestWithoutANewReplicaALimitIsRemovedOnlyAfterItsReplicaHasHadTimeToReturn(t *testing.T) {
	const warning = "replicas of this program keep different limits"
	c := started(t, "api=100", shop)
	m := c.members[0]
	c.start(2, shop, "api=100 own=1")
	c.settle()
	c.Skip(newFor)
	c.Run(returnMax - simtest.Term) // a suspended replica would be unreachable, and restart the wait
	m.wantLogged(warning, 0)
	c.Run(2 * simtest.Term)
	m.wantLogged(warning, 1)

	c.start(2, blog, "api=100")
	c.settle()
	c.Skip(returnMax - time.Minute)
	c.wantLimits("before that time", "api=100 own=1")
	c.Skip(time.Minute)
	c.settle()
	c.wantLimits("afterwards", "api=100")
}

func TestALimitIsRemovedAtOnceIfAnyReplicaIsNew(t *testing.T) {
	c := started(t, "api=100", shop)
	c.start(2, shop, "api=100 own=1")
	c.settle()
	c.Skip(newFor)
	c.start(2, shop, "api=100").makeNoChanges()
	c.settle()
	c.wantLimits("limits", "api=100")
}

func TestTheTimerOfRemovalsCountsFromTheLastSignOfADeploy(t *testing.T) {
	differing := replicas{differ: true, differing: []string{"b"}}
	for name, x := range map[string]struct {
		finished         bool
		peers            replicas
		mayRemove, stuck bool
	}{
		"finished":                     {true, differing, false, false},
		"nothing to remove":            {true, replicas{}, false, false},
		"no other replica differs":     {false, replicas{}, true, false},
		"a replica differs":            {false, differing, false, true},
		"it is down":                   {false, replicas{differ: true}, false, false},
		"it has just adopted an epoch": {false, replicas{unsure: true}, true, true},
		"a replica is new":             {false, replicas{differ: true, differing: []string{"b"}, anyNew: true}, true, false},
	} {
		var w removalTimer
		start := int64(time.Hour)
		for at := start; at <= start+int64(newFor+returnMax); at += int64(time.Second) {
			w.observe(at, 1, x.finished, x.peers)
			if w.isStuck(at) && at < start+int64(newFor+returnMax-time.Second) {
				t.Fatalf("%s: stuck after %v", name, time.Duration(at-start))
			}
		}
		end := start + int64(newFor+returnMax)
		if mayRemove := w.mayRemove(end, replicas{anyNew: x.peers.anyNew}); mayRemove != x.mayRemove || w.isStuck(end) != x.stuck {
			t.Errorf("%s: may remove %v, stuck %v", name, mayRemove, w.isStuck(end))
		}
		w.observe(end, 2, false, x.peers)
		if !w.mayRemove(end, replicas{}) {
			t.Errorf("%s: after a reload of other limits, the replica is not new", name)
		}
	}
}

func TestTheOtherReplicasAreJudgedByTheirLastRows(t *testing.T) {
	const same, other, unstated = 1, 2, 0 // digests of their limits
	own := announcement{source: shop.Digest(), code: same}
	for name, x := range map[string]struct {
		code  uint32
		flags byte
		down  bool
		want  replicas
	}{
		"the same limits":         {same, notNew, false, replicas{}},
		"other limits":            {other, notNew, false, replicas{differ: true, differing: []string{"n01"}}},
		"other limits, and down":  {other, notNew, true, replicas{differ: true}},
		"no statement":            {unstated, notNew, false, replicas{unsure: true}},
		"new":                     {same, 0, false, replicas{anyNew: true}},
		"new, unstated, and down": {unstated, 0, true, replicas{}},
	} {
		c := started(t, "api=100", unannounced)
		announce := func(node int, code uint32, flags byte) {
			c.Hosts[node].Core.Attach(ledger.TagSource, func(_ int64, dst []byte) []byte { return append(announcement{own.source, code}.append(dst), flags) })
		}
		announce(1, x.code, x.flags)
		announce(2, same, notNew)
		c.Run(2 * time.Second)
		if x.down {
			c.Crash(c.Hosts[1])
		}
		if got := otherReplicas(c.members[0].turn(), own); !reflect.DeepEqual(got, x.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, x.want)
		}
	}
}
