//go:build slow && linux

package run

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
	"github.com/subak-io/subak/testbed/wan"
)

// The outer process builds subak and then re-executes itself in new namespaces; see package wan.
// The inner process removes the build output.
func TestMain(m *testing.M) {
	exit := rig.BuildSubak()
	if err := wan.Isolate(); err != nil {
		// Tests that need the emulated network report the missing isolation themselves.
		fmt.Fprintln(os.Stderr, err)
	} else {
		isolated = true
	}
	exit(m.Run())
}

var isolated bool

const spec = `
name: story
title: everything that a node can suffer, briefly
why: whether it happens, and is taken down
budget: {limit: 300/s}
cluster: {profile: local, tick: 50ms, term: 500ms, ipv6: true}
absent: [sin]
phases:
  - name: one
    length: 3s
    load: [{class: confirmed, rate: 30%}, {class: uncleared, rate: 30%}]
  - name: two
    length: 3s
    load: [{class: confirmed, rate: 30%}, {class: uncleared, rate: 30%}]
  - {name: quiet, length: 500ms}
faults:
  - {kind: apply, at: 200ms, edit: {limit: 200/s}}
  - {kind: pause, at: 1s, for: 300ms, nodes: [ams]}
  - {kind: join, at: 1500ms, nodes: [sin]}
  - {kind: one-way, at: 2s, for: 500ms, from: [fra], to: [iad]}
  - {kind: kill, in: two, at: 100ms, for: 400ms, nodes: [gru]}
  - {kind: stream, in: two, at: 500ms, for: 1s, nodes: [fra], class: confirmed}
claims:
  - {kind: bound-kept}
`

// runFromMemory moves the temporary directory to a tmpfs, and returns a copy of the binary there. A
// node syncs its state to disk before it acknowledges a change, and a disk that is busy with other
// packages' builds can stall for longer than the test's client timeout. The mount is visible only
// in this process's namespace.
func runFromMemory(t *testing.T) (binary string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "m") // a short name, because socket paths have a length limit
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(unix.Unmount(dir, unix.MNT_DETACH), os.Remove(dir)) })
	program, err := os.ReadFile(rig.Subak())
	binary = filepath.Join(dir, "subak")
	if err = cmp.Or(err, unix.Mount("tmpfs", dir, "tmpfs", 0, "")); err == nil {
		err = os.WriteFile(binary, program, 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", dir)
	return binary
}

// lockOwnCode keeps this process's executable in memory, if that is permitted. Otherwise, code that
// runs for the first time may wait for a busy disk while a request's timeout runs.
func lockOwnCode(t *testing.T) {
	t.Helper()
	f, err := os.Open("/proc/self/exe")
	must(t, err)
	defer func() { must(t, f.Close()) }()
	info, err := f.Stat()
	must(t, err)
	code, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(code)) })
	if err := unix.Mlock(code); err != nil {
		t.Logf("the test's code is not locked in memory: %v", err)
	}
}

func TestAScenarioRunsAndIsTornDown(t *testing.T) {
	if !isolated {
		t.Skipf("no namespaces of our own here: %s", strings.Join(wan.Check(), "; "))
	}
	s, err := scenario.Parse("story.yaml", []byte(spec))
	if err != nil {
		t.Fatal(err)
	}
	binary := runFromMemory(t)
	lockOwnCode(t)
	defer rig.RaisePriority()() // as the testbed's command does, because requests have real timeouts
	logs, asked := t.TempDir(), false
	r, err := Run(t.Context(), &s, Options{
		Binaries: Binaries{Subak: binary, Version: "test"}, Logs: logs,
		Keep: func(*evidence.Run) bool { asked = true; return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range r.Events {
		if e.Kind == failedKind {
			t.Errorf("not done: %s; signs of a busy machine: %q", e.Text, r.Busy)
		}
	}
	if r.Length != s.Length(evidence.Subak) {
		t.Errorf("it lasted %v of %v: the end is that of the last phase, not of the last request", r.Length, s.Length(evidence.Subak))
	}
	checkBands(t, &s, &r)
	checkEvents(t, &r)
	if len(r.Limits) != 1 || r.Limits[0].Limit != 200 || r.Limits[0].In <= r.Limits[0].At {
		t.Errorf("limits %+v, want one change to 200/s", r.Limits)
	}
	if o := r.Origin; !o.Bound.OK() || o.Bound.Total < 300 {
		t.Errorf("origin: %v; want some hundred arrivals within the bound", o.Bound)
	}
	if len(r.Series) != 5 || len(r.Series[4].Share) != int(r.Length/r.Bin) {
		t.Fatalf("%d series", len(r.Series))
	}
	checkLoad(t, &r)
	if files, err := filepath.Glob(filepath.Join(r.Logs, "*")); err != nil || len(files) < 5 || !asked {
		t.Errorf("logs kept at %q: %v (%v)", r.Logs, files, err)
	}
	if left, _ := filepath.Glob(filepath.Join(os.TempDir(), "sb-*")); len(left) > 0 && os.Getenv("CI") != "" {
		t.Errorf("left behind: %v", left)
	}
}

// checkBands compares the recorded times of the faults with the scenario's plan.
func checkBands(t *testing.T, s *scenario.Scenario, r *evidence.Run) {
	t.Helper()
	resolved := s.For(evidence.Subak)
	if len(r.Bands) != len(resolved.Faults) {
		t.Fatalf("%d bands of %d faults", len(r.Bands), len(resolved.Faults))
	}
	for _, b := range r.Bands {
		f, ok := resolved.FaultNamed(b.Label)
		if !ok || b.From < f.At || b.To < b.From || f.For > 0 && b.To < f.End() {
			t.Errorf("band %+v of fault %+v", b, f)
		}
	}
}

// checkEvents checks that each kind of fault recorded its expected events.
func checkEvents(t *testing.T, r *evidence.Run) {
	t.Helper()
	seen := map[string]bool{}
	for _, e := range r.Events {
		seen[strings.Fields(e.Text)[0]+" "+e.Kind] = true
	}
	for _, want := range []string{"apply apply", "apply in-force", "join start", "join in-force", "join ready", "kill kill", "kill start", "kill ready"} {
		if !seen[want] {
			t.Errorf("no event %q in %v", want, seen)
		}
	}
}

// checkLoad checks that requests for a node that is not running do not count as failures.
func checkLoad(t *testing.T, r *evidence.Run) {
	t.Helper()
	away := uint64(0)
	for k, st := range r.Load.Streams {
		for _, c := range st.Cells {
			away += c.Away
			if n := c.Failed(); n > 0 && k%len(r.Nodes) != 0 { // ams was paused
				t.Errorf("%s: %d failed: %v", st.Name, n, c.Errors)
			}
		}
	}
	if away == 0 {
		t.Error("nobody wanted to go to the killed node")
	}
	offered := uint32(0)
	for b := range r.Series[3].Offered[0] {
		if at := time.Duration(b) * r.Bin; at > 3300*time.Millisecond && at < 3400*time.Millisecond {
			offered += r.Series[3].Offered[0][b]
		}
	}
	if offered > 0 {
		t.Errorf("%d requests count as offered to gru while it was dead", offered)
	}
}
