package keylimits

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

func TestNothingRunsBeforeTheFirstLimitsOrLongAfterTheLast(t *testing.T) {
	inWorld(t, func(w *world) {
		follow := func(limits []policy.Limit) {
			w.limits = limits
			for _, n := range w.all() {
				n.Apply(w.setting())
			}
		}
		silent := func(when string) {
			before := w.packets.Load()
			time.Sleep(time.Minute)
			if w.packets.Load() > before || slices.ContainsFunc(w.all(), func(n *node) bool { return n.InUse() || n.Service().Limits() != nil }) {
				t.Errorf("something runs %s", when)
			}
		}
		w.limits = nil
		a, _, _ := w.startAll()
		silent("before the first limits")
		follow(hourly(false))
		if a.Unready() != "" || a.Keys.Unready() != "" {
			t.Error("new limits take a node that serves out of the balancer")
		}
		time.Sleep(time.Second)
		a.expect("with limits", "k", perHour)
		follow(nil)
		time.Sleep(15 * time.Second)
		silent("after the last limits")
	})
}

func TestANodeThatDoesNotKnowItsClusterRefusesAndKeepsItsCounts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members = []string{"a"}
		a, unknown := w.add(Deps{Name: "a"}), Setting{Limits: w.limits}
		a.Apply(unknown)
		time.Sleep(time.Minute)
		a.expect("before its epoch", "k", 0)
		a.Apply(w.setting())
		a.send("k", 5)
		a.Apply(unknown)
		a.expect("between two lineages", "k", 0)
		a.Apply(w.setting())
		a.expect("in the next lineage", "k", perHour-5)
	})
}

func TestACanaryThatAloneHasLimitsGivesAKeyAllOfThem(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = nil
		a, b, _ := w.startAll()
		w.limits = hourly(true)
		a.Apply(w.setting())
		time.Sleep(time.Minute)
		a.expect("in the trial", "k", perHour)
		if b.Service().Limits() != nil || a.alarmsAfter(10*time.Second) != nil {
			t.Error("the others must count without limiting, and raise no alarm")
		}
		b.Apply(w.setting())
		b.expect("after it", "k", 0)
	})
}

func TestTheSecretOutlastsADeployWithoutDisksAndWithNewGossipKeys(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b, c := w.startAll()
		for i := range 30 {
			a.send(fmt.Sprint(i), 5)
		}
		secret, _ := a.Secret()
		for _, old := range []*node{a, b, c} {
			old.stop()
			c = w.start(Deps{Name: old.deps.Name, GossipKey: []byte("new " + old.deps.Name)})
			if c.Unready() == "" {
				t.Error("it is ready before it has heard anybody")
			}
			w.awaitReady(c)
			if got, settled := c.Secret(); got != secret || !settled {
				t.Errorf("%s is ready with another secret", c.deps.Name)
			}
		}
		for i := range 30 {
			c.expect("after the deploy", fmt.Sprint(i), perHour-5)
		}
		status, _ := c.Status()
		shown, _ := json.Marshal(status)
		if all := string(shown) + w.log.String(); strings.Contains(all, hex.EncodeToString(secret[:4])) || w.log.String() != "" {
			t.Errorf("the secret or a complaint shows: %s", all)
		}
	})
}

func TestTheOlderSecretWinsWhenNodesMeet(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.start(Deps{Name: "a"}), w.start(Deps{Name: "b"})
		time.Sleep(time.Minute)
		c := w.add(Deps{Name: "c"})
		c.cut.Store(true)
		c.Apply(w.setting())
		time.Sleep(time.Minute)
		older, _ := a.Secret()
		if own, settled := c.Secret(); own == older || !settled {
			t.Fatal("a node that is cut off must settle a secret of its own")
		}
		c.cut.Store(false)
		time.Sleep(2 * time.Second)
		for _, n := range []*node{a, b, c} {
			if got, _ := n.Secret(); got != older {
				t.Errorf("%s has another secret", n.deps.Name)
			}
		}
	})
}

func TestANodeThatLeavesJustAfterALateMeetingLeavesItsCountsAndTheirSecret(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members = []string{"a"}
		a := w.start(Deps{Name: "a"})
		time.Sleep(time.Minute)
		a.send("ada", 5)
		w.members = []string{"b"}
		b := w.start(Deps{Name: "b"})
		time.Sleep(5*time.Second + 50*time.Millisecond) // both nodes have just broadcast their secrets
		w.members = []string{"a", "b"}
		a.Apply(w.setting())
		b.Apply(w.setting())
		time.Sleep(300 * time.Millisecond)
		a.stop()
		a.cut.Store(true)
		time.Sleep(time.Minute)
		b.expect("after the deploy", "ada", perHour-5)
	})
}

func TestAProposalYieldsToASecretOfAnyAge(t *testing.T) {
	proposal, latest := secret{}, secret{Value: [16]byte{0xff}, Born: 1<<64 - 1}
	if proposal.precedes(latest) || !latest.precedes(proposal) || latest.precedes(latest) {
		t.Error("the order is wrong")
	}
}

func TestANodeThatIsCutOffRaisesAlarmsUntilItIsBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = append(hourly(true), hourly(false)...)
		w.limits[1].Name = "default"
		a, b, _ := w.startAll()
		a.cut.Store(true)
		if got := a.alarmsAfter(3 * time.Second); got != nil {
			t.Errorf("a short break raises %v", got)
		}
		if got, want := a.alarmsAfter(10*time.Second), []api.AlarmKind{api.AlarmKeyMinority, api.AlarmKeyStrict}; !slices.Equal(got, want) || b.alarmsAfter(10*time.Second) != nil {
			t.Errorf("got %v, want %v, and none at the majority", got, want)
		}
		a.cut.Store(false)
		if got := a.alarmsAfter(3 * time.Second); got != nil {
			t.Errorf("%v last", got)
		}
	})
}

func TestAFullTableRaisesAnAlarmUntilItIsLarger(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members, w.shards = []string{"a"}, 100
		a := w.start(Deps{Name: "a"})
		flood := func(prefix string) {
			for i := range 300 {
				a.send(fmt.Sprint(prefix, i), 1)
			}
		}
		flood("x")
		if !slices.Equal(a.alarmsAfter(time.Second), []api.AlarmKind{api.AlarmKeyTable}) {
			t.Error("no alarm")
		}
		w.shards = 1000
		a.Apply(w.setting())
		flood("y")
		if s, _ := a.Status(); a.alarmsAfter(time.Duration(eventAlarmDuration)) != nil || s.Counts != 400 || s.Most != 1000 {
			t.Errorf("after the table has grown: %+v", s)
		}
	})
}

func TestMalformedPacketsChangeNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		a, _, _ := w.startAll()
		before := a.currentSecret()
		for _, packet := range []string{"", "\x00", "\x00\xc1", "\x01", "\x01\xc0", "\x01\xdf\xff\xff\xff\xff", "\x02x", "\x7fx"} {
			a.receive("b", []byte(packet))
		}
		var stats replication.Stats
		a.running.Load().counter.With(func(core *replication.Core, _ int64) { stats = core.Stats() })
		a.expect("afterwards", "k", perHour)
		if a.currentSecret() != before || stats.Dropped != 2 {
			t.Errorf("the secret has changed, or %d were dropped", stats.Dropped)
		}
	})
}

func TestANodeThatStartsCountsNothingUnderItsOwnProposal(t *testing.T) {
	inWorld(t, func(w *world) {
		a, _, c := w.startAll()
		a.send("k", perHour)
		c.stop()
		c = w.start(Deps{Name: "c"})
		if c.send("k", 1) > 0 || c.CanCount() {
			t.Error("a spent key passes at a node that has not heard the secret")
		}
		w.awaitReady(c)
		c.expect("once it has", "other", perHour)
	})
}

// lateAdmin is an Admin that becomes ready only when the test sets ready.
type lateAdmin struct {
	Admin
	ready atomic.Bool
}

func (s *lateAdmin) Run(context.Context)                       {}
func (s *lateAdmin) EachOverride(string, func(policy.Allowed)) {}

func (s *lateAdmin) DiskProblem() fault.Fault        { return fault.Fault{} }
func (s *lateAdmin) HasOverrides() bool              { return false }
func (s *lateAdmin) UsesSecret(keylimit.Secret) bool { return false }
func (s *lateAdmin) Ready() bool                     { return s.ready.Load() }

func TestAProxyThatStartsWaitsForTheOverrides(t *testing.T) {
	inWorld(t, func(w *world) {
		_, _, c := w.startAll()
		c.stop()
		c, admin := w.add(Deps{Name: "c"}), &lateAdmin{}
		c.Attach(admin)
		c.Apply(w.setting())
		time.Sleep(5 * time.Second)
		if c.CanCount() {
			t.Error("a blocked key would pass")
		}
		admin.ready.Store(true)
		if !c.CanCount() {
			t.Error("it still waits")
		}
	})
}

func TestANodeOutsideTheRosterLearnsTheSecretAndCannotReplaceIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.members = []string{"outsider"}
		outsider := w.start(Deps{Name: "outsider"})
		time.Sleep(time.Minute) // makes this node's secret the oldest
		w.members = []string{"a", "b", "c"}
		a, _, _ := w.startAll()
		a.send("ada", 5)
		outsider.Apply(w.setting())
		joiner := w.start(Deps{Name: "joiner"})
		time.Sleep(5 * time.Second)
		a.expect("after notes from outside", "ada", perHour-5)
		if joiner.currentSecret() != a.currentSecret() {
			t.Error("a node that is about to join has not learned the secret")
		}
	})
}
