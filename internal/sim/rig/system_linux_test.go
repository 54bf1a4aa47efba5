package rig

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

func pdeathsig(a *syscall.SysProcAttr) syscall.Signal { return a.Pdeathsig }

// state is the letter of a process's state in /proc.
func state(t *testing.T, p *Process) string {
	t.Helper()
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		t.Fatal(err)
	}
	stat, err := proc.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return stat.State
}

// burn waits until a child has used at least the given additional CPU time, and returns how much it
// used and how long that took.
func burn(t *testing.T, p *Process, cpu time.Duration) (used, took time.Duration) {
	t.Helper()
	began, first := time.Now(), usage(t, p).CPU
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for used < cpu {
		<-tick.C
		used = time.Duration(usage(t, p).CPU - first)
	}
	return used, time.Since(began)
}

func usage(t *testing.T, p *Process) Usage {
	t.Helper()
	u, err := p.Usage()
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func TestAPausedChildDoesNothingUntilItIsResumed(t *testing.T) {
	p := started(t, newRig(t), "burns")
	burn(t, p, 20*time.Millisecond)
	if rss := usage(t, p).RSS; rss < 100<<10 || rss > 1<<30 {
		t.Errorf("%d bytes in memory", rss)
	}
	if err := p.Resume(); err != nil { // nothing to resume
		t.Error(err)
	}
	if err := p.Pause(); err != nil {
		t.Fatal(err)
	}
	if got, before := state(t, p), usage(t, p).CPU; got != "T" || usage(t, p).CPU != before {
		t.Errorf("paused, its state is %s, want T", got)
	}
	paused := time.Now()
	if err := p.Resume(); err != nil {
		t.Fatal(err)
	}
	if !p.RanAt(p.began) || p.RanAt(paused) || !p.RanAt(time.Now()) {
		t.Errorf("paused at %v, it has the switches %v", paused, p.pauseToggles)
	}
	burn(t, p, 20*time.Millisecond)
	p.Kill()
	if err := p.Pause(); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("a pause of a dead child: %v", err)
	}
	if _, err := p.Usage(); err == nil {
		t.Error("a dead child uses something")
	}
}

func TestAChildThatHasExitedHasNoUsageEvenBeforeItIsWaitedFor(t *testing.T) {
	p := &Process{name: "true", cmd: exec.CommandContext(t.Context(), "true")}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.cmd.Wait() }()
	if err := p.Await(t.Context(), "its exit", func() bool { return state(t, p) == "Z" }); err != nil {
		t.Fatal(err)
	}
	if u, err := p.Usage(); err == nil {
		t.Errorf("usage %+v, want an error", u)
	}
}
