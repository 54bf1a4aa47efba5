package nodes

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

func TestAHangingDiskCostsNoCapacityAndIsNamed(t *testing.T) {
	const roster = "[{name: a}, {name: b}, {name: c}]"
	for name, busy := range map[string]int{"at the borrower": 0, "at a lender": 1} {
		t.Run(name, func(t *testing.T) {
			plan, root := &Plan{Setup: history.Setup{Nodes: 3, Disks: true}}, memoryDir(t)
			synctest.Test(t, func(t *testing.T) {
				f := &fleet{virtual: newVirtual(t, plan, root, nodeLog())}
				defer f.close()
				for machine := range 3 {
					f.Start(machine, fleetFile(roster, true))
				}
				f.flood(t, 15*time.Second, busy)
				f.HangDisk(0, true)
				if percent := f.flood(t, 15*time.Second, busy); percent < 95 {
					t.Errorf("during the hang, the nodes admit %d %% of the limit", percent)
				}
				if s := f.processes[0].node.Status(); !strings.Contains(s.Reason, "disk") {
					t.Errorf("the node's readiness says %q", s.Reason)
				}
				f.expectAlarms(t, api.AlarmDisk)
				f.HangDisk(0, false)
				f.flood(t, 5*time.Second, busy)
				f.expectAlarms(t)

				f.HangDisk(0, true)
				began := time.Now()
				f.Stop(nodeA)
				if took := time.Since(began); took > 15*time.Second {
					t.Errorf("a stop during a hang takes %v", took)
				}
			})
		})
	}
}

func (f *fleet) expectAlarms(t *testing.T, want ...api.AlarmKind) {
	t.Helper()
	for _, p := range f.processes {
		alarms := p.node.Status().Alarms
		if !slices.EqualFunc(alarms, want, func(a api.Alarm, kind api.AlarmKind) bool { return a.Kind == kind }) {
			t.Errorf("%s has the alarms %v, want %v", p.pod, alarms, want)
		}
	}
}

// stallingLog stalls the main loop for a minute when it logs a changed limit.
type stallingLog struct{ slog.Handler }

func (l stallingLog) Enabled(context.Context, slog.Level) bool { return true }
func (l stallingLog) WithAttrs([]slog.Attr) slog.Handler       { return l }

func (l stallingLog) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "change" {
			time.Sleep(time.Minute)
		}
		return true
	})
	return nil
}

func TestAStaleStatusSaysSo(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 1}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		v := newVirtual(t, plan, root, stallingLog{slog.DiscardHandler})
		defer v.close()
		file := func(limit string) string {
			return "cluster: {name: fleet, single: true}\nnodes: [{name: a}]\nbudgets: [{name: origin, limit: " + limit + "}]\n"
		}
		v.Start(0, file("10/s"))
		time.Sleep(5 * time.Second)
		if reason := v.processes[0].node.Status().Reason; strings.Contains(reason, "s old") {
			t.Errorf("before the stall, the status says %q", reason)
		}
		v.Reload(0, file("20/s"))
		time.Sleep(5 * time.Second)
		if reason := v.processes[0].node.Status().Reason; !strings.Contains(reason, "s old, because the decision loop does not answer") {
			t.Errorf("during the stall, the status says %q", reason)
		}
	})
}
