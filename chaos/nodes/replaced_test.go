package nodes

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

// withAutoFleet runs test on a cluster of the given size with nodes: auto and disks. Three further
// machines are not started yet.
func withAutoFleet(t *testing.T, size int, mode history.Mode, log slog.Handler, test func(t *testing.T, f *autoFleet)) {
	plan, root := &Plan{Setup: history.Setup{Nodes: size + 3, Disks: true}, SeedsByName: true}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		f := &autoFleet{fleet: &fleet{virtual: newVirtual(t, plan, root, log)}, mode: mode}
		defer f.close()
		for range size {
			f.startNext(true)
		}
		time.Sleep(30 * time.Second)
		test(t, f)
	})
}

type autoFleet struct {
	*fleet
	mode    history.Mode
	running []int
	started int
}

func (f *autoFleet) startNext(first bool) {
	file := fleetFile("auto", first)
	if f.mode != history.Refuse {
		file = strings.Replace(fleetFile("auto", false), "founder: a", "without_majority: "+string(f.mode), 1)
	}
	f.Start(f.started, file)
	f.running = append(f.running, f.started)
	f.started++
}

// replace lets a machine vanish, and starts one with a new name.
func (f *autoFleet) replace(machine int) {
	f.processes[machine].discard()
	f.running = slices.DeleteFunc(f.running, func(m int) bool { return m == machine })
	f.startNext(false)
}

// readinessLog records the reasons with which nodes log a change of their readiness.
type readinessLog struct {
	slog.Handler
	mu      sync.Mutex
	reasons []string
}

func (l *readinessLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *readinessLog) WithAttrs([]slog.Attr) slog.Handler       { return l }

func (l *readinessLog) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for a := range r.Attrs {
		if r.Message == "readiness" && a.Key == "reason" {
			l.reasons = append(l.reasons, a.Value.String())
		}
	}
	return nil
}

func (l *readinessLog) hasReason(parts ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.reasons, func(reason string) bool { return containsAll(reason, parts...) })
}

func containsAll(text string, parts ...string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

func TestMachinesAreReplacedBesideAHangingDisk(t *testing.T) {
	for _, mode := range []history.Mode{history.Refuse, history.Regroup, history.Witness} {
		t.Run(string(mode), func(t *testing.T) {
			log := &readinessLog{Handler: slog.DiscardHandler}
			withAutoFleet(t, 5, mode, log, func(t *testing.T, f *autoFleet) {
				f.HangDisk(0, true)
				f.flood(t, 5*time.Second, 1) // the first loan needs a save, so the node notices the hang
				for machine := 1; machine <= 3; machine++ {
					f.replace(machine)
					f.flood(t, 20*time.Second, f.running...)
					if percent := f.flood(t, 5*time.Second, f.running...); percent < 99 {
						t.Errorf("after %d replacements, the nodes admit %d %% of the limit", machine, percent)
					}
				}
				want := []string{"admits nothing", "the disk hangs", "joins again once it can save", "repair or replace the disk"}
				if s := f.processes[0].node.Status(); s.Ready || !containsAll(s.Reason, want...) {
					t.Errorf("the removed node has ready = %v, and says %q", s.Ready, s.Reason)
				}
				if !log.hasReason(want...) {
					t.Errorf("the log lacks a reason with %q", want)
				}
				f.HangDisk(0, false)
				f.flood(t, 15*time.Second, 0)
				if percent := f.flood(t, 5*time.Second, 0); percent < 95 {
					t.Errorf("after the repair, the node admits %d %% of the limit", percent)
				}
			})
		})
	}
}

func TestADeployBesideAHangingDiskCostsOnlyTheBaseOfTheStoppedNode(t *testing.T) {
	const dockerWaits = 10 * time.Second
	withAutoFleet(t, 3, history.Refuse, nodeLog(), func(t *testing.T, f *autoFleet) {
		f.HangDisk(0, true)
		f.flood(t, 5*time.Second, 2)
		f.processes[1].terminate()
		select {
		case <-f.processes[1].done:
		case <-time.After(dockerWaits):
			t.Error("the node is killed before it has stopped")
		}
		f.replace(1)
		for i := range 8 {
			if percent := f.flood(t, 5*time.Second, f.running...); percent < 66 {
				t.Errorf("after %d s, the nodes admit %d %% of the limit", 5*(i+1), percent)
			}
		}
		f.HangDisk(0, false)
		f.flood(t, 20*time.Second, f.running...)
		if percent := f.flood(t, 5*time.Second, f.running...); percent < 99 {
			t.Errorf("after the repair, the nodes admit %d %% of the limit", percent)
		}
	})
}

func TestAllNodesNameAHangingDiskUntilItsNodeIsRemoved(t *testing.T) {
	withAutoFleet(t, 4, history.Refuse, nodeLog(), func(t *testing.T, f *autoFleet) {
		f.HangDisk(0, true)
		f.flood(t, 5*time.Second, 1)
		if s := f.processes[0].node.Status(); !s.Ready || !containsAll(s.Reason, "the disk hangs", "the members may remove this node") {
			t.Errorf("the node has ready = %v, and says %q", s.Ready, s.Reason)
		}
		for began := time.Now(); f.processes[1].node.Status().Membership.Nodes == 4; f.flood(t, time.Second, f.running...) {
			for _, machine := range f.running {
				if alarms := f.processes[machine].node.Status().Alarms; len(alarms) != 1 || alarms[0].Kind != api.AlarmDisk {
					t.Fatalf("after %v, %s has the alarms %v", time.Since(began), history.Name(machine), alarms)
				}
			}
			if time.Since(began) > 25*time.Second {
				t.Fatal("the node is not removed")
			}
		}
	})
}

func TestAHangingVolumeThatAllNodesShareCostsNoCapacity(t *testing.T) {
	withAutoFleet(t, 5, history.Refuse, nodeLog(), func(t *testing.T, f *autoFleet) {
		members := f.running
		f.flood(t, 10*time.Second, members...) // afterwards the nodes have no new borrowers to save
		for _, machine := range members {
			f.HangDisk(machine, true)
		}
		f.startNext(false)
		for i := range 8 {
			if percent := f.flood(t, 5*time.Second, members...); percent < 99 {
				t.Errorf("after %d s, the nodes admit %d %% of the limit", 5*(i+1), percent)
			}
		}
	})
}
