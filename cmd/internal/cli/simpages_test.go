package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// simPagesWith runs subak sim pages with a configuration and, unless it is empty, an input file.
func simPagesWith(t *testing.T, budget, input string, flags ...string) (r pagesReport, stderr string) {
	t.Helper()
	dir := write(t, map[string]string{"subak.yaml": budget, "input": input})
	args := append([]string{"sim", "pages", "--json", "--duration", "10s", "-c", filepath.Join(dir, "subak.yaml")}, flags...)
	if input != "" {
		args = append(args, filepath.Join(dir, "input"))
	}
	got := subak(t, nil, args...)
	if got.code == exitOK {
		if err := json.Unmarshal([]byte(got.out), &r); err != nil {
			t.Fatal(err)
		}
	}
	return r, got.err
}

func simBudgetWith(setting string) string { return simBudget + "    " + setting + "\n" }

func TestSimulatedPagesHaveTheLoggedClassesAndCosts(t *testing.T) {
	const line = `{"time":"2030-01-02T10:00:0%dZ","node":"fra","client":"::1","decision":"admitted","budget":"origin","class":%q,"cost":%d}` + "\n"
	r, stderr := simPagesWith(t, simBudget, fmt.Sprintf(line+line+line, 0, "high", 1, 1, "high", 1, 1, "low", 8))
	high, low := pagesOutcome{Whole: 1, Served: 2}, pagesOutcome{Whole: 1, Served: 1}
	if want := []pagesClass{{"high", 1, 2, high, high}, {"low", 1, 1, low, low}}; !slices.Equal(r.Classes, want) || r.InUse.Cluster != 5 {
		t.Errorf("got %+v, %s; want %+v and 5 %% in use", r, stderr, want)
	}
}

func TestSimulatedPagesFollowTheFlags(t *testing.T) {
	for _, c := range []struct {
		flags          []string
		flood          string
		useMin, useMax float64
	}{
		{[]string{"--flood", "none", "--rate", "50/s"}, "none", 35, 65},
		{[]string{"--flood", "none", "--rate", "10%"}, "none", 5, 15},
		{nil, "200/s of class low at ams", 95, 110},
		{[]string{"--flood", "all"}, "200/s of class low at all nodes", 95, 110},
	} {
		r, stderr := simPagesWith(t, simBudget, "[[0, 10]]", c.flags...)
		if r.Flood != c.flood || r.InUse.Central < c.useMin || r.InUse.Central > c.useMax {
			t.Errorf("%v: got %+v, %s", c.flags, r, stderr)
		}
	}
}

func TestSimulatedPagesWaitUnlessThatIsTurnedOff(t *testing.T) {
	page := "[[0" + strings.Repeat(",0", 44) + "]]" // more than one node's bucket
	waiting, _ := simPagesWith(t, simBudget, page)
	refusing, _ := simPagesWith(t, simBudget, page, "--no-wait")
	if a, b := waiting.Classes[0].Cluster, refusing.Classes[0].Cluster; a.WaitMillis == 0 || b.WaitMillis != 0 || b.Served >= a.Served {
		t.Errorf("got %+v, and %+v with --no-wait", a, b)
	}
}

func TestPagesAreSimulatedForAnyBudgetOfRequests(t *testing.T) {
	for _, budget := range []string{
		simBudgetWith("tenants: {each: 5/s per node}"),
		simBudgetWith("burst: 10s"),
		simBudgetWith("adapt: true"),
		strings.Replace(simBudget, "100/s", "600/min", 1),
	} {
		if r, stderr := simPagesWith(t, budget, "[[0, 10]]", "--rate", "300%"); r.Verdict == "" {
			t.Errorf("%s: %s", budget, stderr)
		}
	}
}

func TestALimitPerMinuteIsSimulatedWithItsLongerBurst(t *testing.T) {
	const budget = "nodes: [{name: ams}, {name: fra}]\nbudgets: [{name: api, limit: 600/min}]"
	r, stderr := simPagesWith(t, budget, strings.Repeat(`::1 - - [02/Jan/2030:11:00:00 +0100] "GET / HTTP/1.1" 200 5`+"\n", 25))
	if len(r.Classes) != 1 || r.Classes[0].Central.Whole != 1 {
		t.Errorf("got %+v, %s; want a page of 25 requests to fit into 3 s of the limit", r, stderr)
	}
}

func TestSimPagesWarnsOfSettingsThatTheCentralLimiterLacks(t *testing.T) {
	const budget = "nodes: [{name: ams}]\nbudgets: [{name: api, limit: 100/s, classes: [{name: a, reserve: 50%%, %s}, {name: b, reserve: 50%%}]}]"
	for setting, want := range map[string]bool{"": false, "lend: 50%": true, "borrow: 0%": true, "preempts: true": true} {
		r, stderr := simPagesWith(t, fmt.Sprintf(budget, setting), "[[0]]")
		if got := strings.Contains(stderr, "the central limiter ignores"); got != want || r.Verdict == "" {
			t.Errorf("%q: got %q, want a warning: %v", setting, stderr, want)
		}
	}
}

func TestSimPagesExplainsWhatItRefuses(t *testing.T) {
	const log = `::1 - - [02/Jan/2030:11:00:00 +0100] "GET / HTTP/1.1" 200 5`
	for _, c := range []struct{ budget, input, flags, want string }{
		{simBudget, "", "--duration 2h", "1s to 1h"},
		{simBudget, "", "--flood some", "none, one or all"},
		{simBudget, "", "--rate 5MB/s", "such as 50/s"},
		{simBudget, "", "--rate 1/h", "no visitor arrives"},
		{simBudget, "", "--rate 1M/s", "at most 2 million"},
		{strings.Replace(simBudget, "100/s", "2M/s", 1), "", "--rate 50", "at most 20 million"},
		{strings.Replace(simBudget, "100/s", "5MB/s", 1), "", "", "a budget of requests"},
		{simBudget + "  - {name: other, limit: 1/s}", "", "", "by --budget: origin, other"},
		{simBudget, log, "--rate 5/s", "its own times"},
		{simBudget, "[0, 120]", "", "input: page 1 is not a list"},
	} {
		if r, stderr := simPagesWith(t, c.budget, c.input, strings.Fields(c.flags)...); r.Verdict != "" || !strings.Contains(stderr, c.want) {
			t.Errorf("got %q, want %q", stderr, c.want)
		}
	}
}

func TestVerdictOnPages(t *testing.T) {
	class := func(name string, cluster, central int) pagesClass {
		return pagesClass{Name: name, Pages: 100, Cluster: pagesOutcome{Whole: cluster}, Central: pagesOutcome{Whole: central}}
	}
	for want, classes := range map[string][]pagesClass{
		"about as many":                     {class("a", 98, 100)},
		"worse":                             {class("a", 97, 100)},
		"better":                            {class("a", 100, 90)},
		"too small":                         {class("a", 50, 51)},
		"breaks 40 of 100 pages of class b": {class("a", 95, 100), class("b", 60, 100)},
	} {
		if got := pagesVerdict(classes); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
