package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func simulateTrace(t *testing.T, trace, budget string, flags ...string) string {
	t.Helper()
	dir := write(t, map[string]string{"my.csv": trace, "my.yaml": budget})
	got := subak(t, nil, append([]string{"sim", "run", "--trace", filepath.Join(dir, "my.csv"), "--budget", filepath.Join(dir, "my.yaml")}, flags...)...)
	if got.code != exitOK {
		t.Fatal(got.err)
	}
	return got.out
}

func TestATraceGivesFiveLinesAndTablesOnRequest(t *testing.T) {
	const want = `limit 100/s over 2 nodes, mean of 2 time steps; what if: limit 200/s
  CLASS  ASKED FOR  SERVED BY A FIXED SPLIT  SERVED BY SUBAK       WHAT IF
  high       100/s              30/s  30.0%      60/s  60.0%  100/s 100.0%
  low         90/s              20/s  22.2%      40/s  44.4%   90/s 100.0%
Shares follow demand one time step late. Add --tables to compare all methods.
`
	if got := simulateTrace(t, simTrace, simBudget, "--set-limit", "200/s"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got := simulateTrace(t, simTrace, simBudget, "--tables"); !strings.Contains(got, "class low served") || !strings.Contains(got, "strict priority") {
		t.Errorf("--tables:\n%s", got)
	}
}

func TestATraceOfABudgetWithoutClassesNeedsNoClassColumn(t *testing.T) {
	const trace, budget = "time;location;demand\n0;a;1.000\n1;a;1.000\n2;a;1.000\n", "nodes: [{name: a}, {name: b}]\nbudgets: [{name: api, limit: 500/s}]"
	if got := simulateTrace(t, trace, budget, "--decimal", "comma", "--set-limit", "800/s"); !strings.Contains(got, "250/s  25.0%     500/s  50.0%  800/s  80.0%") {
		t.Errorf("got\n%s", got)
	}
	if got := simulateTrace(t, trace, budget, "--decimal", "point", "--tables"); !strings.Contains(got, "class default served") {
		t.Errorf("--tables:\n%s", got)
	}
}

func TestAScenariosNameStaysTextInEveryOutput(t *testing.T) {
	dir := write(t, map[string]string{"MINE.YAML": "name: =A1|<b>\nhigh: {demand: 50%}\nflood: {at: place, place: amz}\n"})
	report := filepath.Join(dir, "report.html")
	for flag, want := range map[string]string{"--csv": "\n'=A1|<b>,", "--markdown": `| =A1\|\<b\> |`} {
		got := subak(t, nil, "sim", "run", filepath.Join(dir, "MINE.YAML"), "--method", "paper", "--cycles", "3", "--report", report, flag)
		if !strings.Contains(got.out, want) || !strings.Contains(got.err, `no place "amz"`) {
			t.Errorf("%s: want %q and a warning about amz, got %+v", flag, want, got)
		}
	}
	if page, err := os.ReadFile(report); err != nil || strings.Contains(string(page), "<b>") || !strings.Contains(string(page), "&lt;b&gt;") {
		t.Errorf("the page does not show the name as text: %v", err)
	}
}
