package node

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// alarmText returns the message of the node's alarm of this kind, or "" if there is none.
func (l *testNode) alarmText(kind api.AlarmKind) string {
	for _, a := range l.status().Alarms {
		if a.Kind == kind {
			return a.Words
		}
	}
	return ""
}

// copyDir copies a node's state file, as cloning its machine would.
func copyDir(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(from, "state.json"))
	if err == nil {
		err = os.WriteFile(filepath.Join(to, "state.json"), b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Two processes use one name, with directories and ports of their own, as when a
// machine is cloned.
func TestOneOfTwoDuplicateNodesYieldsAndBothReportIt(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		dirs := []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
		a := begin(t, setup{name: "a", dir: dirs[0]})
		b := begin(t, setup{name: "b", dir: dirs[1], seed: a.node.gossip.Addr()})
		c := begin(t, setup{name: "c", dir: dirs[2], seed: a.node.gossip.Addr()})
		for _, l := range []*testNode{a, b, c} {
			eventually(t, l.name+" is ready and sees three live members", func() bool { return l.status().Ready && l.liveMembers() == 3 })
		}
		copyDir(t, dirs[2], dirs[3])
		start := time.Now()
		duplicate := begin(t, setup{name: "c", dir: dirs[3], seed: a.node.gossip.Addr(), existing: true})
		eventually(t, "one of the two gives way", func() bool { return c.node.yielded() || duplicate.node.yielded() })
		t.Logf("one gave way %s after the start of the second", time.Since(start))
		gone, stays := c, duplicate
		if duplicate.node.yielded() {
			gone, stays = duplicate, c
		}
		eventually(t, "it says so", func() bool {
			ready, reason := gone.node.Ready()
			return !ready && strings.Contains(reason, "another process uses the name c") && strings.Contains(reason, "fix: stop the process")
		})
		eventually(t, "the log says so", func() bool { return strings.Contains(gone.logged.String(), "msg=alarm kind=twin") })
		eventually(t, "the other one knows too", func() bool {
			return strings.Contains(stays.alarmText(api.AlarmDuplicateNode), "has taken the name over")
		})
		eventually(t, "the other one has the base again", func() bool { return stays.status().Ready && !stays.node.yielded() })
		if got := gone.status().Budgets[0].Share; got != 0 {
			t.Errorf("the one that gave way enforces %v", got)
		}
		t.Logf("%s\n%s", gone.alarmText(api.AlarmDuplicateNode), stays.alarmText(api.AlarmDuplicateNode))
	})
}

// yielded reports whether the node has given way to a duplicate node with the same name.
func (n *Node) yielded() bool {
	return n.calls.Is(func(t loop.Turn) bool { return t.Core.Duplicate().Yielded })
}

// A bootstrap flag that is left set must not found a second cluster (lineage) when the node
// restarts.
func TestTheBootstrapFlagTakesEffectOnlyOnce(t *testing.T) {
	t.Parallel()
	flipBit := func(file []byte) []byte {
		file[len(file)/2] ^= 4
		return file
	}
	for _, c := range []struct {
		name      string
		edit      func(file []byte) []byte
		remembers bool
		reason    string // why the node is not ready
	}{
		{"the memory is whole", bytes.Clone, true, "quarantine"},
		{"the state file is truncated", func(file []byte) []byte { return file[:len(file)/2] }, false, "this node has none stored"},
		{"a bit of the state file is flipped", flipBit, false, "this node has none stored"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				first := t.TempDir()
				a := begin(t, setup{name: "a", dir: first})
				b := begin(t, setup{name: "b", dir: t.TempDir(), seed: a.node.gossip.Addr()})
				eventually(t, "the first start has its base", func() bool { return a.status().Ready })
				b.end()
				a.end()
				completed, err := os.ReadFile(filepath.Join(first, "state.json"))
				if err != nil {
					t.Fatal(err)
				}
				dir := t.TempDir()
				if err := os.WriteFile(filepath.Join(dir, "state.json"), c.edit(completed), 0o600); err != nil {
					t.Fatal(err)
				}
				again := begin(t, setup{name: "a", dir: dir}) // the configuration still has state: new
				s := again.status()
				if s.Ready || !strings.Contains(s.Reason, c.reason) || s.Provisional == c.remembers || s.Budgets[0].Ceiling != 0 {
					t.Errorf("ready %v: %s; provisional %v, ceiling %v", s.Ready, s.Reason, s.Provisional, s.Budgets[0].Ceiling)
				}
			})
		})
	}
}

func TestAnOldCopyOfThePersistedStateIsReportedAndNotUsed(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
		var nodes []*testNode
		seed := ""
		for i, name := range []string{"a", "b", "c"} {
			nodes = append(nodes, begin(t, setup{name: name, dir: dirs[i], seed: seed}))
			seed = nodes[0].node.gossip.Addr()
		}
		for _, l := range nodes {
			eventually(t, l.name+" is ready", func() bool { return l.status().Ready && l.liveMembers() == 3 })
		}
		backup := t.TempDir()
		copyDir(t, dirs[2], backup)
		nodes[2].end()
		later := begin(t, setup{name: "c", dir: dirs[2], seed: seed, existing: true}) // an incarnation that is newer than the backup
		eventually(t, "c is back, and for so long that no peer hands out older rows", func() bool {
			s := later.status()
			return s.Ready && s.Uptime > 2.5 && later.liveMembers() == 3
		})
		if message := later.alarmText(api.AlarmStaleState); message != "" {
			t.Errorf("alarm over a memory that is current: %s", message)
		}
		later.end()
		copyDir(t, backup, dirs[2])
		c := begin(t, setup{name: "c", dir: dirs[2], seed: seed, existing: true})
		eventually(t, "the log says that the memory was an old copy", func() bool {
			return strings.Contains(c.logged.String(), "msg=alarm kind=memory") && strings.Contains(c.logged.String(), "was an old copy")
		})
		eventually(t, "c has its base again, and the alarm still tells", func() bool { return c.status().Ready && c.alarmText(api.AlarmStaleState) != "" })
	})
}

func TestPeersClocksAreBoundedInStatusAndMetrics(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := cluster(t)
		var bounds []string
		eventually(t, "the clocks of both peers are bounded", func() bool {
			bounds = nil
			for _, m := range nodes[0].status().Members {
				if m.Clock != nil {
					bounds = append(bounds, fmt.Sprintf("%s %d to %d ppm %s", m.Name, m.Clock.LowPPM, m.Clock.HighPPM, m.Clock.Verdict))
					if m.Clock.LowPPM > 0 || m.Clock.HighPPM < 0 || m.Clock.Verdict != "within" {
						t.Fatalf("one machine, one clock: %+v", *m.Clock)
					}
				}
			}
			return len(bounds) == 2
		})
		t.Log(bounds)
		families, err := nodes[0].node.reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]int{}
		for _, f := range families {
			found[f.GetName()] = len(f.GetMetric())
		}
		if found["budget_clock_rate_low_ppm"] != 2 || found["budget_clock_beyond_eps"] != 2 || found["budget_node_alarm"] != 28 {
			t.Errorf("series: %v", found)
		}
	})
}
