//go:build upgrade

package upgrade

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// These tests check the rules of "What is in force, and why" in docs/operate/change.md, on processes of one version.

var ofRelease = flag.Bool("last-release", false, "run the tests of sources on the last release instead of this tree")

// underTest returns the version to run, and makes the test parallel.
func underTest(t *testing.T) release {
	if *ofRelease {
		return lastRelease(t)
	}
	t.Parallel()
	return thisTree
}

func TestAWorkersReloadKeepsTheBudgetOfAnotherProgram(t *testing.T) {
	s := newAutoShop(t, underTest(t), "service", "api=40/s")
	s.deploy("worker", "mail=20/s", "c")
	s.reload("mail=20/s", "c")
	s.expectRateToStay("api", 40, "a", "b")
	s.deploy("service", "api=40/s", "b")
	s.expectRate("api", 40, "b")
	s.expectRate("mail", 20, "c")

	t.Log("a third program declares the same budget during an incident")
	s.operate("c", "subak limit api 10/s")
	s.deploy("batch", "api=80/s", "d")
	s.reload("api=80/s", "d")
	s.expectRateToStay("api", 10, "a", "b", "d")

	t.Log("subak apply removes a program's budget only when no member runs that program")
	s.operate("a", s.applying("api=20/s"))
	s.expectRateToStay("mail", 20, "c")
	s.machines["c"].Stop(patience)
	s.awaitAgreement()
	if plan := s.operate("a", s.applying("api=20/s")+" --revert"); !strings.Contains(plan, "no member runs the program worker: budget mail") {
		t.Errorf("the plan is:\n%s", plan)
	}
	s.expectRate("api", 20, "a", "b", "d")
}

func TestAnOperatorsReloadKeepsTheKeyLimitOfAProgram(t *testing.T) {
	s := newAutoShop(t, underTest(t), noProgram, "api=40/s")
	s.deploy("service", "api=40/s, key login=5/hour", "c")
	s.expectLogins(5, "c")
	s.reload("api=80/s", "a", "b")
	s.expectRate("api", 80, abc...)
	s.expectLogins(5, "c")

	t.Log("the program's new value outlasts a reload of the untouched file, but not subak apply")
	s.deploy("service", "api=20/s, key login=5/hour", "c")
	s.expectRate("api", 20, abc...)
	s.reload("api=80/s", "a", "b")
	s.expectRateToStay("api", 20, abc...)
	s.operate("a", s.applying("api=80/s")+" --revert")
	s.expectRateToStay("api", 80, abc...)
	s.expectLogins(5, "c")
}

func TestAnEmergencyLimitOutlastsTheRolloutThatWasUnderWay(t *testing.T) {
	s := newShop(t, underTest(t), "service", "api=40/s, mail=20/s")
	s.deploy("service", "api=80/s, mail=20/s", "a", "b")
	s.machines["c"].Kill()
	s.operate("a", "subak limit api 10/s")
	s.deploy("service", "api=80/s, mail=20/s", "c")
	s.expectRateToStay("api", 10, abc...)

	t.Log("an unrelated release, at one replica without its disk")
	s.machines["a"].Stop(patience)
	s.machines["a"].LoseDisk()
	s.deploy("service", "api=80/s, mail=40/s", abc...)
	s.expectRate("mail", 40, abc...)
	s.expectRateToStay("api", 10, abc...)

	s.deploy("service", "api=20/s, mail=40/s", abc...)
	s.expectRate("api", 20, abc...)
}

func TestAnEmergencyLimitOutlastsTheFileThatWasWaiting(t *testing.T) {
	s := newShop(t, underTest(t), noProgram, "api=40/s, mail=20/s")
	s.deploy(noProgram, "api=80/s, mail=20/s", abc...)
	s.operate("a", "subak limit api 10/s")
	s.reload("api=80/s, mail=20/s", "c", "b", "a")
	s.expectRateToStay("api", 10, abc...)

	t.Log("a restart without a disk, and an unrelated edit")
	s.machines["a"].Stop(patience)
	s.machines["a"].LoseDisk()
	s.deploy(noProgram, "api=80/s, mail=20/s", "a")
	s.reload("api=80/s, mail=40/s", abc...)
	s.expectRate("mail", 40, abc...)
	s.expectRateToStay("api", 10, abc...)

	s.reload("api=20/s, mail=40/s", abc...)
	s.expectRate("api", 20, abc...)
}

func TestAnEmergencyLimitOutlastsADeployThatReachesACutOffNodeLate(t *testing.T) {
	s := newShop(t, underTest(t), noProgram, "api=40/s")
	s.cutOff("c")
	s.reload("api=80/s", "a", "b")
	s.operate("a", "subak limit api 10/s")
	s.reload("api=80/s", "c")
	s.deploy(noProgram, "api=80/s", "c")
	s.reload("api=80/s", "c", "a")
	s.expectRateToStay("api", 10, abc...)
}

// budgets returns count budgets with the same rate, named from b00.
func budgets(count, rate int) string {
	var all []string
	for i := range count {
		all = append(all, fmt.Sprintf("b%02d=%d/s", i, rate))
	}
	return strings.Join(all, ", ")
}

func TestARevertStaysWhenANodeThatMissedItReturns(t *testing.T) {
	good, bad := budgets(20, 10)+", key login=5/hour", budgets(20, 100)
	s := newShop(t, underTest(t), noProgram, good)
	s.cutOff("c")
	s.operate("a", "subak limit b00 5/s") // so that the bad file gives each side its own epoch
	s.reload(bad, abc...)
	s.reload(good, "a", "b")
	s.deploy(noProgram, bad, "c")
	s.expectRateToStay("b19", 10, abc...)
	s.expectLogins(5, "c")
}

func TestTwoProgramsShareABudgetAndKeepTheirOwnKeyLimits(t *testing.T) {
	s := newAutoShop(t, underTest(t), "accounts", "api=40/s, key user=10/hour")
	s.deploy("catalog", "api=40/s", "c", "d")
	s.expectRateToStay("api", 40, "a", "b", "c", "d")
	s.expectLogins(10, "a")
	s.expectLogins(20, "c")

	t.Log("each deploys and rolls back alone, during an incident")
	s.operate("c", "subak limit api 10/s")
	s.deploy("accounts", "api=40/s, key user=5/hour", "a", "b")
	s.expectLogins(5, "b")
	s.deploy("catalog", "api=40/s, key visitor=15/hour", "c", "d")
	s.expectLogins(15, "d")
	s.deploy("accounts", "api=40/s, key user=10/hour", "a", "b")
	s.expectLogins(10, "b")
	s.deploy("catalog", "api=40/s", "c", "d")
	s.expectLogins(20, "d")
	s.expectRateToStay("api", 10, "a", "b", "c", "d")
}

// pastChange matches an entry of subak change that has one value.
var pastChange = regexp.MustCompile(`(?m)^(\d{4}-\S+ \S+ UTC)  (.*)\n  (.*)\n(?:  .*\n)*?  undo: (.*)$`)

// expectNewestChange checks the first entry of the history at a node, and returns its command.
func (s *shop) expectNewestChange(name string, since time.Time, by, what string) (undo string) {
	s.t.Helper()
	out := s.operate(name, "subak change")
	found := pastChange.FindStringSubmatch(out)
	if found == nil || found[2] != by || found[3] != what {
		s.t.Fatalf("subak change at %s lacks %q by %q:\n%s", name, what, by, out)
	}
	if at, err := time.Parse("2006-01-02 15:04:05 MST", found[1]); err != nil || at.Before(since.Truncate(time.Second)) || at.After(time.Now()) {
		s.t.Errorf("a change made after %v has the time %s", since, found[1])
	}
	return found[4]
}

func TestTheHistoryOfChangesHasCommandsThatUndoThem(t *testing.T) {
	const file = "api=40/s, model=6000 tokens/min, video=2MB/s, key login=5/hour"
	s := newShop(t, underTest(t), noProgram, file)
	limits := func() (all []float64) {
		for _, b := range s.machines["b"].Status().Budgets {
			all = append(all, b.Limit, float64(b.PeriodSeconds), b.BurstSeconds)
		}
		return all
	}
	want := fmt.Sprint(limits())

	since, mistyped := time.Now(), strings.Replace(file, "40/s", "40/min", 1)
	s.reload(mistyped, abc...)
	s.expectNewestChange("b", since, "reload of the file at a", "budget api: limit 40/s -> 40/min")
	for _, name := range abc {
		s.machines[name].Kill()
	}
	for _, name := range abc {
		s.launch(name, noProgram, mistyped)
	}
	s.operate("b", s.expectNewestChange("c", since, "reload of the file at a", "budget api: limit 40/s -> 40/min"))
	s.expectRate("api", 40, abc...)

	for _, c := range []struct{ arguments, what string }{
		{"model '100 tokens/s'", "budget model: period 1m0s -> 1s"},
		{"model '90000 tokens/hour'", "budget model: limit 6000 tokens/min -> 90000 tokens/h"},
		{"video 1MB/min", "budget video: limit 2000000B/s -> 1000000B/min"},
		{"login 15/hour", "key limit login: limit 5/hour -> 15/hour"},
	} {
		since = time.Now()
		s.operate("b", "subak limit "+c.arguments)
		s.operate("c", s.expectNewestChange("a", since, "subak limit at b", c.what))
		if got := fmt.Sprint(limits()); got != want {
			t.Errorf("after undoing %s, the limits, periods and bursts are %s, want %s", c.arguments, got, want)
		}
	}
	s.expectLogins(5, "a")
}

func TestTheHistoryOfChangesNamesTheProgram(t *testing.T) {
	s := newAutoShop(t, underTest(t), "service", "api=40/s")
	since := time.Now()
	s.deploy("service", "api=80/s", "a", "b")
	s.expectRate("api", 80, "a", "b")
	s.deploy("worker", "api=80/s", "c")
	out := s.operate("c", "subak change")
	found := pastChange.FindStringSubmatch(out)
	if found == nil || !strings.HasPrefix(found[2], "rollout of program service at ") {
		t.Fatalf("subak change at a node that has joined later:\n%s", out)
	}
	s.operate("c", s.expectNewestChange("a", since, found[2], "budget api: limit 40/s -> 80/s"))
	s.expectRateToStay("api", 40, abc...)
}
