package changes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

func (m *member) problems() []string { return m.reloader.Status(m.turn()).Problems }

func TestAFileIsComparedWithTheClusterBySourceOfEachDifference(t *testing.T) {
	c := unstarted(t, "api=100 shared=5 unowned=1 web=10")
	m, program := c.start(0, epoch.Operators, "api=100 shared=5 web=10"), c.start(1, shop, "shared=5")
	c.start(2, epoch.Operators, "api=100 shared=5 web=10")
	c.Settle()
	c.settle()
	m.change(setLimit("api", "20/s"))
	program.reload("own=1 shared=7")
	m = c.start(0, epoch.Operators, "api=100 shared=5 web=11")
	c.settle()
	wantLines(t, "differs", m.reloader.Differs(m.turn()),
		"web: limit 10/s in the cluster, 11/s in the file", "web: class", "unowned (1/s) is in the cluster but not in the file, and only subak apply")
	wantLines(t, "overridden", m.reloader.Overridden(m.turn()), "budget api: 20/s in the cluster, 100/s in the file")
	wantLines(t, "shared", m.reloader.Shared(m.turn()), "budget shared: 7/s in the cluster, 5/s in the file")
	wantLines(t, "differs at the program", program.reloader.Differs(program.turn()))
}

func TestAProgramsReloadRemovesALimitOnlyWithItsLastReplica(t *testing.T) {
	for source, want := range map[epoch.Source]string{epoch.Operators: "api=50", shop: "api=50 old=1"} {
		c := started(t, "api=100 old=1", source)
		for i, m := range c.members {
			m.reload("api=50")
			if i < 2 {
				c.wantLimits(string(source), want)
			}
		}
		c.settle()
		c.wantLimits(string(source)+", at the end", "api=50")
	}
}

func TestAnEarlierFileRevertsTheClusterOnlyIfItReplacesTheFileInForce(t *testing.T) {
	c := started(t, "api=100", epoch.Operators)
	current, behind := c.members[0], c.members[1]
	current.reload("api=50")
	current.reload("api=20")
	behind.reload("api=50")
	c.wantLimits("at a node that was behind", "api=20")
	wantLines(t, "its status", behind.problems(), "older than the cluster's configuration. Update the file, or go back to it: subak apply -f subak.yaml --revert")
	current.reload("api=50")
	c.wantLimits("at a node that was current", "api=50")
	wantLines(t, "the other's status, once the cluster has its file", behind.problems())
	current.reload("api=10")
	wantLines(t, "the other's status after a later change", behind.problems())
}

func TestAProgramsFileDoesNotMakeAnEqualFileOfAnotherProgramOutdated(t *testing.T) {
	c := started(t, "api=100", shop, blog, blog)
	c.members[0].reload("api=50")
	c.members[0].reload("api=20 own=1")
	m := c.start(1, blog, "api=100 other=1")
	m.makeNoChanges()
	c.settle()
	m.reload("api=50")
	c.wantLimits("limits", "api=50 own=1")
}

func TestAReloadThatWaitsForATrialIsRetriedUnlessAnotherChangeCameFirst(t *testing.T) {
	for promoted, want := range map[bool]string{false: "api=50 web=10", true: "api=100 web=5"} {
		c := started(t, "api=100 web=10", epoch.Operators)
		m, author := c.members[0], c.members[1]
		tried := apply("api=100 web=5")
		tried.Canary = "n02"
		author.change(tried)
		m.reload("api=50 web=10")
		wantLines(t, "during the trial", m.problems(), "This node keeps trying; or, at a node that is ready: subak apply -f subak.yaml --revert --replace")
		core, now := author.host.Core, author.host.Reading()
		var err error
		if promoted {
			_, err = core.Promote(now, author.host.WallMillis())
		} else {
			_, err = core.Abandon(now, author.host.WallMillis())
		}
		if err != nil {
			t.Fatal(err)
		}
		c.settle()
		c.wantLimits(fmt.Sprint("promoted ", promoted), want)
		if problems := strings.Join(m.problems(), "\n"); strings.Contains(problems, "somebody made another change") != promoted {
			t.Errorf("promoted %v: got %q", promoted, problems)
		}
	}
}

func TestAFileOfAnotherClusterGetsNoCommandThatWouldApplyIt(t *testing.T) {
	c := started(t, "api=100", epoch.Operators)
	m := c.members[0]
	m.reloadText(strings.Replace(text("api=50"), "name: test", "name: other", 1))
	if got := m.problems(); len(got) != 1 || !strings.HasSuffix(got[0], "Correct cluster.name in the file") {
		t.Errorf("got %q", got)
	}
}

// Nodes with the same mistake in files of their own then share one alarm.
func TestTheErrorsOfAFileAreIdentifiedWithoutTheirPlace(t *testing.T) {
	one := config.Fault{Field: "budgets[0].limit", What: "is missing", Fix: "add it"}
	for name, x := range map[string]struct {
		err  error
		want []string
	}{
		"one":           {one, []string{"budgets[0].limit: is missing|add it"}},
		"several":       {config.Faults{one, one}, []string{"is missing|add it", "is missing|add it"}},
		"with a prefix": {fmt.Errorf("keys file: %w", one), []string{"keys file: "}},
		"another error": {errors.New("no\nfile"), []string{"no", "file"}},
	} {
		var got []string
		for _, f := range faultsOfFile(x.err) {
			got = append(got, f.What+"|"+f.ID+"|"+f.Fix)
		}
		wantLines(t, name, got, x.want...)
	}
}

// One deploy reaches its hosts at different times, so a file may have had a value before the override.
func TestAnOverrideOutlastsOnlyTheValuesThatWereWaitingForIt(t *testing.T) {
	for name, source := range map[string]epoch.Source{"a file": epoch.Operators, "a program": shop} {
		c := started(t, "api=100", source)
		waiting := c.start(1, source, "api=50")
		c.settle()
		c.members[0].change(setLimit("api", "20/s"))
		c.start(2, source, "api=70") // it has started after the override
		c.settle()
		wantEarlier := func(want ...string) {
			t.Helper()
			var got []string
			for _, v := range waiting.host.Core.Document().Notes.Overridden {
				got = append(got, v.String())
			}
			wantLines(t, name, got, want...)
		}
		wantEarlier("100/s", "50/s")
		c.members[0].change(api.ChangeRequest{File: text("api=100 web=1"), KeepOverrides: true})
		c.Run(time.Second)
		wantEarlier("100/s", "50/s")
		c.members[0].reload("api=50 web=1")
		c.wantLimits(name+", the rest of that deploy", "api=20 web=1")
		c.members[0].reload("api=60 web=1")
		c.wantLimits(name+", a later deploy", "api=60 web=1")
	}
}

// v0.7.0 records no sources, and does not record which values were waiting.
func TestAStartingNodeTakesItsFileForEarlierOnlyThanAnOverrideOfV070(t *testing.T) {
	for _, ofV070 := range []bool{false, true} {
		c := started(t, "api=100", unannounced)
		m := c.members[0]
		m.change(setLimit("api", "20/s"))
		if ofV070 {
			c.Edit(m.host, func(d *epoch.Document) {
				d.Notes.Sources, d.Budgets[0].Revocable = epoch.Sources{}, !d.Budgets[0].Revocable
			})
		}
		c.settle()
		c.start(1, epoch.Operators, "api=50")
		c.settle()
		if earlier := m.host.Core.Document().Notes.Overridden; (len(earlier) == 2) != ofV070 {
			t.Errorf("of v0.7.0: %v; the earlier values are %v", ofV070, earlier)
		}
	}
}
