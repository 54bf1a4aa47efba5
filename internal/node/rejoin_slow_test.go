//go:build slow

package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

func TestANodeOutsideTheRosterWaitsUntilAnEpochTakesItIn(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := cluster(t)
		all := []string{"a", "b", "c", "d"}
		d := begin(t, setup{name: "d", existing: true, seed: nodes[0].node.gossip.Addr(), dir: t.TempDir(), roster: all})
		eventually(t, "it says that it is no member", func() bool {
			s := d.status()
			return !s.Provisional && !s.Member && !s.Ready && strings.Contains(s.Reason, "not a member yet")
		})
		if s := d.status(); s.Budgets[0].Share != 0 || len(s.FileDiffers) == 0 {
			t.Errorf("share %v, file differs in %v", s.Budgets[0].Share, s.FileDiffers)
		}
		if _, err := d.node.Explain("origin", "low", ""); err == nil {
			t.Error("a cell that does not exist was explained")
		}
		for _, l := range nodes {
			var n int // on a busy machine, a member may briefly appear silent
			eventually(t, l.name+" hears the members", func() bool { n = l.liveMembers(); return n >= 3 })
			if n != 3 {
				t.Errorf("%s counts %d live members with an observer about, want 3", l.name, n)
			}
		}
		if _, err := nodes[1].node.changes.Change(api.ChangeRequest{Name: "new.yaml", File: setup{name: "b", roster: all}.yaml()}); err != nil {
			t.Fatal(err)
		}
		awaitClusterEpoch(t, d, nodes[0], 750)
		if s := d.status(); len(s.FileDiffers) != 0 {
			t.Errorf("its file is in force, yet differs in %v", s.FileDiffers)
		}
	})
}

func TestANodeRejoinsUnderTheClustersEpochWhateverItsFileAndState(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}
		nodes := clusterIn(t, dirs)
		seed, addr := nodes[0].node.gossip.Addr(), nodes[2].node.gossip.Addr()
		raise := func() {
			if _, err := nodes[0].node.changes.Change(api.ChangeRequest{Name: "new.yaml", File: setup{name: "a", limit: 6000}.yaml()}); err != nil {
				t.Fatal(err)
			}
			for _, l := range nodes {
				awaitClusterEpoch(t, l, nodes[0], 2000)
			}
		}
		for _, tc := range []struct {
			name   string
			before func()
			file   setup
			share  float64
		}{
			{"without persisted state, with the file in force", nil, setup{dir: dirs["c"] + "/new"}, 1000},
			{"with memory and the file of before a change", raise, setup{dir: dirs["c"] + "/new"}, 2000},
			{"without a disk, with a file of other nodes and budgets", nil, setup{limit: 1, roster: []string{"c", "d", "e", "f"}}, 2000},
		} {
			t.Log("restart " + tc.name)
			if tc.before != nil {
				tc.before()
			}
			tc.file.seed, tc.file.gossip = seed, addr
			nodes[2] = nodes[2].restart(t, tc.file)
			if s := nodes[2].status(); s.Ready || s.Budgets[0].Share != 0 {
				t.Errorf("right after the start: ready %v with share %v", s.Ready, s.Budgets[0].Share)
			}
			awaitClusterEpoch(t, nodes[2], nodes[0], tc.share)
			eventually(t, "its listener admits", func() bool { return check(t, nodes[2]).StatusCode == http.StatusOK })
		}
	})
}

func TestANodeWhoseAdditionIsPostponedNamesTheMemberThatDelaysIt(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := cluster(t)
		a := nodes[0]
		wake := make(chan struct{})
		defer close(wake)
		nodes[2].node.calls <- func(loop.Turn) { <-wake }
		a.idleBy("1,000/s out of reach: c is unreachable")
		a.change(api.ChangeRequest{Name: "f.yaml", File: "nodes: [{name: a}, {name: b}, {name: c}, {name: d}]\n"})
		d := begin(t, setup{name: "d", existing: true, seed: a.node.gossip.Addr(), dir: t.TempDir(), roster: []string{"a", "b", "c", "d"}})
		eventually(t, "d says what its addition waits for", func() bool {
			reason := d.status().Reason
			return strings.HasPrefix(reason, "not a member yet") && strings.Contains(reason, "is postponed, and waits for c;")
		})
	})
}
