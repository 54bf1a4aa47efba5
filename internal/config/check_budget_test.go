package config

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestABudgetWithoutClassesHasOneNamedDefault(t *testing.T) {
	load := func(classes string) []Budget {
		t.Helper()
		// The first file has two classes, which the second file must replace completely.
		c, err := Load([]string{write(t, small), write(t, "budgets: [{name: api, limit: 500/s"+classes+"}]")}, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return c.Budgets
	}
	want := load(", classes: [{name: default, reserve: 100%}]")
	for _, classes := range []string{"", ", classes: []", ", classes: [{name: default}]"} {
		if diff := cmp.Diff(want, load(classes)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", classes, diff)
		}
	}
}

func TestTheShortExampleIsAWholeConfigurationInTenLines(t *testing.T) {
	c, err := Load([]string{write(t, ShortExample())}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(ShortExample(), "\n"); lines != 10 || len(c.Warnings()) > 0 {
		t.Errorf("%d lines, warnings %q", lines, c.Warnings())
	}
	if got, want := c.Summary().Listeners[0].Unknown, "class default of budget api"; got != want {
		t.Errorf("requests go to %s, want %s", got, want)
	}
}

// The test measures allocated bytes instead of time, because they do not depend on the machine.
func TestCheckingTenTimesTheClassesCostsTenTimesAsMuch(t *testing.T) {
	cost := func(n int) uint64 {
		text := "budgets:\n- name: b\n  limit: 5/s\n  classes:\n" + strings.Repeat("  - name: c\n", n) +
			"  cells:\n" + strings.Repeat("  - class: c\n", n/10) +
			"listeners:\n- rules:\n" + strings.Repeat("  - {budget: b, class: c}\n", n/10)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Parse("x", []byte(text))
		runtime.ReadMemStats(&after)
		if want := fmt.Sprintf("lists %d classes", n); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %.200v, want %q", err, want)
		}
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := cost(1000), cost(10_000); many > 15*few {
		t.Errorf("%d bytes for 1,000 classes, %d for 10,000", few, many)
	}
}
