package changes

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func TestUnpinEndsOnlyAPinAndSaysWhyElseNothingChanges(t *testing.T) {
	c := started(t, "api=100 web=10", epoch.Operators)
	m := c.members[0]
	for _, l := range []api.LimitChange{{Name: "api", Unpin: true, Pin: true}, {Name: "api", Unpin: true, Amounts: []string{"1/s"}}} {
		if _, err := m.try(api.ChangeRequest{Limit: &l}); !errors.Is(err, web.ErrInvalid) {
			t.Errorf("%+v: got %v", l, err)
		}
	}
	wantLines(t, "no pin", m.change(unpin("api")).Warnings, "api is not pinned")
	m.change(setLimit("api", "20/s"))
	_, err := m.try(unpin("api"))
	wantError(t, "an override", err, "subak limit api 100/s")

	m.change(pin("web", "2/s"))
	wantLines(t, "a pin beside another", m.change(pin("api", "30/s")).Warnings)
	wantLines(t, "the undo of a pin", History(m.turn())[0].Undo, "subak limit api 20/s")
	m.change(unpin("api"))
	c.wantLimits("after the pin", "api=100 web=2")
}

func TestAChangeNamesThePinsThatItLeaves(t *testing.T) {
	c := started(t, "api=100 web=10", epoch.Operators)
	m := c.members[0]
	m.change(pin("api", "20/s"))
	for limits, want := range map[string]string{
		"api=20 web=5":  "budget api stays pinned at 20/s; to end that",
		"api=300 web=5": "budget api stays pinned at 20/s, instead of 300/s; to end that",
		"web=5":         "budget api stays pinned at 20/s, should it return; to end that",
	} {
		r := apply(limits)
		r.DryRun = true
		wantLines(t, limits, m.change(r).Warnings, want)
	}
	_, err := m.try(apply("api=1KB web=10"))
	wantError(t, "another unit", err, "first run subak limit api --unpin")

	m.reloadText(text("api=1KB web=10"))
	wantLines(t, "a reload with another unit", m.reloader.Status(m.turn()).Problems, "reload it again after this: subak limit api --unpin")
}

func TestTheUndoOfAFilePinsItsValueAndThatOfAnOverrideDoesNot(t *testing.T) {
	m := started(t, "api=100", epoch.Operators).members[0]
	m.change(apply("api=50"))
	m.change(setLimit("api", "20/s"))
	history := History(m.turn())
	if got, want := slices.Concat(history[0].Undo, history[1].Undo), []string{"subak limit api 50/s", "subak limit api 100/s --pin"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachRowAnnouncesThatItsNodeReadsPins(t *testing.T) {
	c := started(t, "api=100", epoch.Operators, epoch.Operators)
	core := c.members[0].turn().Core
	for i, m := range core.Epoch().Roster {
		if _, flags := parseSourceField(core.Ledger().PeerRow(m.ID)); i != core.Position() && flags&1 == 0 {
			t.Errorf("the flags are %b", flags)
		}
	}
}

func TestANodeRestoresThePinsThatANewConfigurationLacksAlthoughNobodyEndedThem(t *testing.T) {
	c := started(t, "api=100", epoch.Operators)
	m := c.members[0]
	m.change(pin("api", "20/s"))
	for _, x := range c.members {
		x.provisional = true
	}
	c.Apply(m.host, core.Change{Document: m.host.Core.Unpinned().Clone(), SetsPins: true, Revert: true})
	c.settle()
	c.wantLimits("while the configuration in force is unknown", "api=100")
	m.provisional = false
	c.settle()
	c.wantLimits("afterwards", "api=20")
	m.wantLogged("the pins of this node's former configuration are merged", 1)
	m.change(unpin("api"))
	c.wantLimits("after the end of the pin", "api=100")
}

func TestTheHistorySaysWhoMadeAChangeAndHowToUndoIt(t *testing.T) {
	c := started(t, "api=100", epoch.Operators, shop, epoch.Operators)
	m := c.members[0]
	m.change(apply("api=100 web=10"))
	c.members[1].reload("api=100 own=1")
	c.Crash(c.Hosts[2])
	m.change(api.ChangeRequest{Forget: []string{"n02"}})
	var got []string
	for _, past := range History(m.turn()) {
		got = append(got, past.By+": "+past.Undo[0])
	}
	wantLines(t, "history", got, "subak forget: start the node", "reload of the program shop: deploy the previous version", "subak apply: subak apply -f PREVIOUS_FILE")
}

func TestApplyKeepsTheLimitsOfTheProgramsThatAMemberMayBeRunning(t *testing.T) {
	for name, x := range map[string]struct {
		third epoch.Source // it replaces the program blog
		at    int
		want  string
		plan  []string
	}{
		"both run":              {blog, 0, "api=50 own=1 theirs=2", []string{"kept, because the program blog declares it: budget theirs", "shop declares it: budget own"}},
		"one has gone":          {epoch.Operators, 0, "api=50 own=1", []string{"removed, because no member runs the program blog: budget theirs", "kept"}},
		"at the only replica":   {epoch.Operators, 1, "api=50 own=1", []string{"removed", "kept"}},
		"a member does not say": {unannounced, 0, "api=50 own=1 theirs=2", []string{"kept", "kept"}},
	} {
		c := started(t, "api=100", epoch.Operators, shop, blog)
		c.members[1].reload("api=100 own=1")
		c.members[2].reload("api=100 theirs=2")
		if x.third != blog {
			c.start(2, x.third, "api=100")
			c.settle()
		}
		plan := c.members[x.at].change(apply("api=50")).Plan
		c.wantLimits(name, x.want)
		wantLines(t, name, slices.DeleteFunc(plan, func(line string) bool { return !strings.Contains(line, ", because") }), x.plan...)
	}
}

// In each case the epoch's content differs from the file.
func TestAnAppliedFileBecomesOutdatedAlsoIfItsResultHadOtherLimits(t *testing.T) {
	for name, x := range map[string]struct {
		before, after func(*cluster)
		keepOverrides bool
		want          string
	}{
		"an override": {
			func(c *cluster) { c.members[0].change(setLimit("api", "20/s")) }, func(c *cluster) { c.members[0].change(setLimit("api", "30/s")) }, true, "api=20 web=5",
		},
		"a pin": {
			func(c *cluster) { c.members[0].change(pin("api", "20/s")) }, func(c *cluster) { c.members[0].change(pin("api", "30/s")) }, false, "api=20 web=5",
		},
		"a program": {
			func(c *cluster) { c.start(1, shop, "own=1"); c.settle() }, func(c *cluster) { c.members[1].reload("own=2") }, false, "api=100 own=1 web=5",
		},
	} {
		c := started(t, "api=100 web=10", epoch.Operators)
		m := c.members[0]
		first, second := apply("api=100 web=5"), apply("api=100 web=7")
		first.KeepOverrides, second.KeepOverrides = x.keepOverrides, x.keepOverrides
		x.before(c)
		m.change(first)
		c.wantLimits(name, x.want)
		m.change(second)
		x.after(c)
		_, err := m.try(first)
		wantError(t, name, err, "--revert")
	}
}

func TestAFileIsParsedAgainIfTheConfigurationChangesMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, "api=100", epoch.Operators)
		m := c.members[0]
		done := make(chan error)
		go func() {
			_, err := m.Change(api.ChangeRequest{File: "budgets: [{name: api, limit: 50/s}]"})
			done <- err
		}()
		(<-m.calls)(m.turn())
		c.Edit(c.Hosts[1], simtest.WithWeight(0, 2))
		c.Run(time.Second)
		m.serve(func() {
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		c.wantLimits("the file", "api=50")
		if got := m.host.Core.Document().Nodes[0].Weight; got != 2 {
			t.Errorf("a weight of %d, want the other change's", got)
		}
	})
}

func TestAReportOfAChangeSaysWhatItWaitsFor(t *testing.T) {
	c := started(t, "api=100", epoch.Operators)
	m, full := c.members[0], c.Hosts[2]
	full.DiskFull = true
	m.change(apply("api=50"))
	c.Run(time.Second)
	wantLines(t, "a lower limit", []string{m.Summary(m.turn()).Words}, "is in force here, but not finished; it waits for n02; the disk of n02")
	m.change(apply("api=50 web=10"))
	m.change(apply("api=50 web=20"))
	wantLines(t, "a raise of a new budget", []string{m.Summary(m.turn()).Words}, "is not in force here yet; it waits for n02")

	withNode := apply("api=50 web=20")
	withNode.File = strings.Replace(withNode.File, "nodes: [", "nodes: [{name: n09}, ", 1)
	wantLines(t, "a missing node", m.change(withNode).Warnings, "is postponed, and waits for n09")
}
