package render

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/evidence"
)

// golden compares got with testdata/name, which "go test . -args update" rewrites.
func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if slices.Contains(flag.Args(), "update") {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs; got:\n%s", file, got)
	}
}

func TestTableAndSummaryAreAsOnFile(t *testing.T) {
	table, summary := forms(t, append(campaign(5, 60*time.Second), simulated("five")), someAbout)
	golden(t, "table.txt", table)
	golden(t, "summary.md", summary)
}

func TestHostileNamesMoveNoTerminalAndAddNoMarkup(t *testing.T) {
	o, about := spoilt("plain")
	plain, _ := forms(t, []evidence.Outcome{o}, about)
	lines := strings.Count(plain, "\n")
	for _, name := range slices.DeleteFunc(hostile(), func(name string) bool { return name == "" }) {
		o, about := spoilt(name)
		table, summary := forms(t, []evidence.Outcome{o}, about)
		for _, r := range table + summary {
			if r < ' ' && r != '\n' || r == 0x7f || r == 0x202e || r == 0x2066 {
				t.Errorf("%q: %U is written", name, r)
			}
		}
		if got := strings.Count(table, "\n"); got != lines {
			t.Errorf("%q: the table has %d lines", name, got)
		}
		for _, l := range strings.Split(summary, "\n") {
			if strings.HasPrefix(l, "|") && strings.Count(strings.ReplaceAll(l, `\|`, ""), "|") < 5 {
				t.Errorf("%q: a row lost a cell: %s", name, l)
			}
			if plain := strings.ReplaceAll(l, `\<`, ""); strings.Contains(plain, "<") {
				t.Errorf("%q: markup in %s", name, l)
			}
		}
	}
}

func TestTheProductStandsFirstAmongItsVariants(t *testing.T) {
	g := groups(campaign(2, 12*time.Second))
	var got []string
	for _, o := range g[0] {
		got = append(got, string(o.Run.Variant))
	}
	if want := []string{"subak", "static", "naive"}; !slices.Equal(got, want) || len(g) != 2 {
		t.Errorf("%d groups, the first %v, want %v", len(g), got, want)
	}
}
