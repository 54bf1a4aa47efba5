//go:build upgrade

package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestUpgradeThenAnotherCalendarAndBack(t *testing.T) { between(t, v020, v020, changesCalendar) }

func changesCalendar(t *testing.T, old release) {
	f, admitted := newFleet(t, listed), tally{}
	start := func(binary string, names ...string) []*fleet.Node {
		return f.Start(fleet.Options{Disk: true, Binary: binary}, names...)
	}
	change := func(calendar string) error {
		_, err := f.Running()[0].Admin.Change(t.Context(), api.ChangeRequest{File: "cluster: " + calendar, Revert: true})
		return err
	}
	monthEnds := func(day int) {
		for _, n := range f.Running() {
			f.Await(fmt.Sprintf("the month of %s ends on day %d", n.Name, day), func() bool { return allowanceOfTrial(t, n).Ends.UTC().Day() == day })
		}
	}
	// Choose a first day of the billing month that is neither near today nor the 1st.
	day := (time.Now().UTC().Day()+10)%25 + 3
	tokyo := fmt.Sprintf("{time_zone: Asia/Tokyo, first_day: %d}", day)

	nodes := f.Start(fleet.Options{Disk: true, Binary: present, Flags: first}, "ams", "fra")
	released := f.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first}, "sin")
	f.AwaitShared(f.Running()...)
	admitted.spend(f, "trial", 15)
	if err := change(tokyo); !strings.Contains(fmt.Sprint(err), "the version that runs on sin") {
		t.Fatalf("beside a released node: %v", err)
	}

	f.Stop(patience, released...)
	nodes = append(nodes, start(present, "sin")...)
	f.AwaitShared(nodes...)
	f.Await("the change is taken", func() bool { return change(tokyo) == nil })
	monthEnds(day - 1) // in UTC
	awaitCounted(t, f, 15)
	admitted.spend(f, "trial", 15)

	f.Await("the change back is taken", func() bool { return change("{time_zone: UTC, first_day: 1}") == nil })
	monthEnds(1)
	awaitCounted(t, f, 30)
	f.Stop(patience, nodes...)
	f.AwaitShared(start(old.binary, "ams", "fra", "sin")...)
	awaitCounted(t, f, 30)
	admitted.spendAll(t, f)
}
