//go:build recovery

package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

const (
	billedListener = `
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, quota: {enabled: true}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, default: {budget: origin}}]`
	billed      = "\nbudgets: [{name: origin, limit: 300/s, tenants: {fair: true}}]" + billedListener
	fortyAMonth = "cluster: {single: true}\nnodes: [{name: a}]\nbudgets: [{name: origin, limit: 300/s, allowances: [40/month]}]" + billedListener
	billGrace   = time.Minute
)

func firstWithDisk() fleet.Options { return fleet.Options{Disk: true, Flags: []string{"--bootstrap"}} }

func admitExactly(f *fleet.Fleet, n *fleet.Node, requests int) {
	f.Await(fmt.Sprintf("%s admits %d requests", n.Name, requests), func() bool {
		for requests > 0 && n.Check(http.Header{"X-Tenant": {fmt.Sprint("key", requests%3)}}) == http.StatusOK {
			requests--
		}
		return requests == 0
	})
}

func awaitMetricOf(f *fleet.Fleet, n *fleet.Node, series string, want float64) {
	f.Await(fmt.Sprintf("%s has %s %v", n.Name, series, want), func() bool {
		got, found := n.Metric(series)
		return found && got == want
	})
}

func usageCSV(n *fleet.Node) string {
	return filepath.Join(n.DataDir, "usage", time.Now().UTC().Format("2006-01")+".csv")
}

func billOf(n *fleet.Node) (used int) {
	data, _ := os.ReadFile(usageCSV(n))
	for line := range strings.Lines(string(data)) {
		if fields := strings.Split(line, ","); len(fields) == 10 {
			x, _ := strconv.Atoi(fields[7])
			used += x
		}
	}
	return used
}

func TestAWrongReportSpendsNoAllowance(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, fortyAMonth)
	a := f.Start(firstWithDisk(), "a")[0]
	admitExactly(f, a, 10)
	for _, got := range []int{0, 17} {
		r, err := http.Post("http://"+a.Listener+"/v1/quota", "application/json", strings.NewReader(fmt.Sprintf(
			`{"holder":"h%d","got":%[1]d,"last":true,"buckets":[{"budget":"origin","class":"default","admitted":1000000000}]}`, got)))
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
	}
	admitExactly(f, a, 30)
	awaitMetricOf(f, a, "budget_quota_cut_reports_total", 2)
	awaitMetricOf(f, a, `budget_node_alarm{kind="report"`, 1)
}

func TestTornFilesLoseNothingAndLostOnesRaiseAnAlarm(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, fortyAMonth)
	a := f.Start(firstWithDisk(), "a")[0]
	admitExactly(f, a, 40)
	a.Stop(billGrace)
	if err := errors.Join(os.Truncate(a.DataDir+"/state.json", 0), os.Remove(a.DataDir+"/allowances/state.json")); err != nil {
		t.Fatal(err)
	}
	a.Start(fleet.Options{Disk: true})
	awaitMetricOf(f, a, "budget_allowance_used", 40)
	awaitMetricOf(f, a, `budget_node_alarm{kind="loss"`, 0)
	a.Stop(billGrace)
	if err := os.RemoveAll(a.DataDir + "/allowances"); err != nil {
		t.Fatal(err)
	}
	awaitMetricOf(f, a.Start(fleet.Options{Disk: true}), `budget_node_alarm{kind="loss"`, 1)
}

func TestASpreadsheetDoesNotResetTheMonth(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "cluster: {single: true}\nnodes: [{name: a}]"+billed)
	a := f.Start(firstWithDisk(), "a")[0]
	admitExactly(f, a, 30)
	a.Stop(billGrace)
	data, _ := os.ReadFile(usageCSV(a))
	if err := os.WriteFile(usageCSV(a), append([]byte("\ufeff"), bytes.ReplaceAll(data, []byte(","), []byte(";"))...), 0o600); err != nil {
		t.Fatal(err)
	}
	admitExactly(f, a.Start(fleet.Options{Disk: true}), 5)
	a.Stop(billGrace)
	if billOf(a) != 35 {
		t.Errorf("the bill has %d of 35", billOf(a))
	}
}

// smallDisk mounts a 1 MiB file system, which needs root, and returns a function that fills it.
func smallDisk(t *testing.T, dir string) (fill func()) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1m,mode=700")); err != nil {
		t.Fatal("mount a small disk, as root: ", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return func() {
		if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, 2<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
			t.Fatal("the disk is not full: ", err)
		}
	}
}

func TestCountsThatADiskRefusesAreSavedAtAPeer(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: [{name: a}, {name: b}]"+billed)
	a, b := f.Node("a"), f.Node("b")
	fill := smallDisk(t, a.DataDir)
	f.AwaitShared(f.Start(firstWithDisk(), "a", "b")...)
	fill()
	admitExactly(f, a, 30)
	awaitMetricOf(f, a, `budget_node_alarm{kind="usage"`, 1)
	admitExactly(f, a, 20)
	if code := a.Stop(billGrace); code <= 0 || billOf(b) != 50 {
		t.Errorf("exit code %d; the peer's bill has %d of 50", code, billOf(b))
	}
}

func TestUsageOutlastsNodesWithoutDisks(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: auto"+billed)
	old := f.Start(fleet.Options{Flags: []string{"--bootstrap", "--founder", "n0"}}, "n0")[0]
	const turns = 3
	for i := 1; i <= turns; i++ {
		admitExactly(f, old, 10)
		next := f.Start(fleet.Options{Seeds: []*fleet.Node{old}}, fmt.Sprint("n", i))[0]
		f.AwaitShared(old, next)
		old.Stop(billGrace)
		awaitMetricOf(f, next, "budget_class_month_used", float64(10*i))
		old = next
	}
	old.Stop(billGrace)
	if !strings.Contains(old.Log(), "no other node has taken this usage") {
		t.Error("the last node did not log the usage")
	}
}
