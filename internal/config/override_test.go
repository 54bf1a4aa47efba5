package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/epoch"
)

// overridden returns d after commands such as "api 10/s".
func overridden(t *testing.T, d *epoch.Document, commands ...string) *epoch.Document {
	t.Helper()
	for _, command := range commands {
		name, amount, _ := strings.Cut(command, " ")
		next, _, err := WithLimit(d, name, []string{amount})
		if err != nil {
			t.Fatal(err)
		}
		next.NoteOverrides(d)
		d = next
	}
	return d
}

func wantAfterReload(t *testing.T, file, present, want *epoch.Document) {
	t.Helper()
	got, err := RequestOf(epoch.Operators, file, present.WithSource(epoch.Operators, file))
	if err != nil {
		t.Fatal(err)
	}
	if diff := epoch.Diff(want, got.Asked); len(diff) > 0 {
		t.Errorf("the result differs in %v", diff)
	}
}

func TestAFileKeepsTheOverridesWhoseValuesItStillHas(t *testing.T) {
	first := documentWith(t, "50/s", "100k/month")
	present := overridden(t, first, "api 17/s", "api 7/min", "per-key 2/s", "per-key 5k/month")
	wantAfterReload(t, first, present, present)
	wantAfterReload(t, documentWith(t, "50/s", "1M/month"), present, overridden(t, present, "per-key 1M/month"))
	wantAfterReload(t, documentWith(t, "70/s", "100k/month"), present, overridden(t, present, "api 70/s"))
	wantAfterReload(t, &epoch.Document{}, present, &epoch.Document{})

	first.Budgets[0].Spec.Floors[0][0] *= 100
	if _, err := RequestOf(epoch.Operators, first, present); !strings.Contains(fmt.Sprint(err), "do not fit the 7/min") {
		t.Errorf("floors above the overridden limit: %v", err)
	}
}

func TestSeveralOverridesAddNoRoundingErrors(t *testing.T) {
	file := documentWith(t, "30/s", "100k/month")
	spec := &file.Budgets[0].Spec
	spec.Classes[0].Reservation, spec.Classes[1].Reservation = spec.Budget/3, spec.Budget/3*2
	present := overridden(t, file, "api 1/s", "api 17/s")
	wantAfterReload(t, file, present, present)
}

func TestAnOverrideWithAnExplicitBurstMatchesItsFile(t *testing.T) {
	file := documentWith(t, "600/min\n    burst: 1s", "100k/month")
	present := documentWith(t, "60/min\n    burst: 1s", "100k/month")
	present.NoteOverrides(file)
	wantAfterReload(t, file, present, present)
}

func TestAnOverrideOutlastsAPartitionWithTheValueOfTheNewestFile(t *testing.T) {
	base := documentWith(t, "50/s", "100k/month")
	lowered := overridden(t, base, "api 17/s")
	for _, file := range []*epoch.Document{base, documentWith(t, "70/s", "100k/month")} {
		wantAfterReload(t, file, epoch.Reconcile(base, lowered, file), lowered)
		wantAfterReload(t, file, epoch.Reconcile(base, file, lowered), lowered)
	}
}
