package rig

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// helperEnv makes the test binary act as a child.
const helperEnv = "CHILD_TEST_HELPER"

func TestMain(m *testing.M) {
	if role := os.Getenv(helperEnv); role != "" {
		os.Exit(helper(role))
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(BuildSubak()))
}

func helper(role string) int {
	switch role {
	case "hangs":
		wait := terminated()
		fmt.Println("hanging")
		<-wait
		return 0
	case "stubborn": // ignores SIGTERM
		signal.Ignore(syscall.SIGTERM)
		fmt.Println("hanging")
		// Without a signal handler, the Go runtime would report a deadlock and exit.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGUSR1)
		select {}
	case "burns": // uses as much CPU as it can
		fmt.Println("burning")
		for n := 0; ; n++ {
			if n < 0 {
				n = 0
			}
		}
	case "fails":
		for i := range 40 {
			fmt.Fprintf(os.Stderr, "line %d\n", i)
		}
		fmt.Fprintln(os.Stderr, "the reason")
		return 3
	case "parent": // starts a child that shares its output, and hangs
		s, err := New("rig-")
		if err != nil {
			return 1
		}
		_ = os.Remove(s.Dir) // this process is about to be killed
		wait := terminated()
		if _, err := s.Start(Launch{Name: "child", Path: os.Args[0], Env: []string{helperEnv + "=hangs"}, Stdout: os.Stdout}); err != nil {
			return 1
		}
		<-wait
		return 0
	}
	return 2
}

func terminated() <-chan os.Signal {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGTERM)
	return c
}

// role returns a Launch that runs this test binary as the named helper.
func role(name string) Launch {
	// A binary built with coverage prints a warning at exit unless GOCOVERDIR is set, and one built
	// with the race detector sleeps for a second at exit.
	return Launch{Name: name, Path: os.Args[0], Env: []string{helperEnv + "=" + name, "GOCOVERDIR=" + os.TempDir(), "GORACE=atexit_sleep_ms=0"}}
}

// newRig returns a rig that is closed at the end of the test.
func newRig(t *testing.T) *Rig {
	r, err := New("rig-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(time.Minute) })
	return r
}

// started starts the named helper and waits for its first line of output.
func started(t *testing.T, r *Rig, name string) *Process {
	t.Helper()
	p, _, err := r.StartAndReadLine(t.Context(), role(name))
	if err != nil {
		t.Fatal(err)
	}
	return p
}
