//go:build recovery

package recovery

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/testbed/fleet"
)

// rewrite edits the persisted state of a stopped node. Tests use it to simulate a long history,
// because they can neither wait for a month nor set one process's clock.

func rewrite[T any](t *testing.T, n *fleet.Node, folder string, change func(*T)) {
	t.Helper()
	dir, err := state.Open(filepath.Join(n.DataDir, folder), "fleet", n.Name)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	var stored T
	if found, err := dir.Load(&stored); !found || err != nil {
		t.Fatalf("found %v: %v", found, err)
	}
	change(&stored)
	if err := dir.Save(&stored); err != nil {
		t.Fatal(err)
	}
}

func foundWithDisk(name string) fleet.Options {
	return fleet.Options{Disk: true, Flags: []string{"--bootstrap", "--founder", name}}
}

func TestANewNodeServesAtOnceAfterThreeThousandFormerNames(t *testing.T) {
	t.Parallel()
	const names, each = 3000, 10
	f := fleet.New(t, "nodes: auto\nbudgets: [{name: origin, limit: 300/s, allowances: [100000/month]}]"+fleet.ListenerConfig)
	a := f.Start(foundWithDisk("a"), "a")[0]
	admitExactly(f, a, 1)
	a.Stop(f.Patience)
	rewrite(t, a, "allowances", func(s *allowance.Stored) {
		table := &s.Tables[slices.IndexFunc(s.Tables, func(x allowance.StoredTable) bool { return len(x.Claims) > 0 })]
		for i := range names {
			table.Claims = append(table.Claims, allowance.Claim{Node: xxhash.Sum64String(fmt.Sprint("pod", i)), Version: 1, Units: each})
		}
		slices.SortFunc(table.Claims, func(x, y allowance.Claim) int { return cmp.Compare(x.Node, y.Node) })
	})
	a.Start(fleet.Options{Disk: true})
	for _, name := range []string{"b", "c"} { // b starts before the former names are compacted, and c after
		n := f.Start(fleet.Options{}, name)[0]
		f.AwaitReady(n)
		if took := f.Await(name+" serves", func() bool { return n.Check(nil)/100 == 2 }); took > 2*time.Second {
			t.Errorf("%s served only %v after it was ready", name, took)
		}
		f.Await(name+" counts what the former names have spent", func() bool {
			used, _ := n.Metric("budget_allowance_used")
			return used > names*each
		})
	}
}

func TestARemovedNameReturnsWithItsClockTenMinutesBack(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+originOf(60)+fleet.ListenerConfig)
	f.Start(foundWithDisk("a"), "a")
	f.Start(fleet.Options{Disk: true}, "b", "c", "d")
	f.AwaitShared(f.Running()...)
	d := f.Node("d")
	d.Kill()
	rewrite(t, d, "", func(s *ledger.Stored) {
		s.Incarnation = ledger.NewIncarnation(uint64(time.Now().Add(10*time.Minute).UnixMilli()), 0)
	})
	d.Start(fleet.Options{Disk: true})
	f.AwaitShared(f.Running()...)
	d.Stop(f.Patience)
	f.Start(fleet.Options{}, "e") // so that the newest config epoch does not list node d
	f.AwaitShared(f.Running()...)
	d.Start(fleet.Options{})
	t.Log("it is a member again after", f.AwaitShared(f.Running()...).Round(time.Second))
}
