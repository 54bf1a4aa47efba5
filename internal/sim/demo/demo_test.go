package demo

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"
)

// asBinary returns options with which Keep starts this test binary as its child processes. role
// selects how the fake nodes behave; the origin process is the real one.
func asBinary(t *testing.T, role string) (opt Options, out *bytes.Buffer, tmp string) {
	t.Helper()
	t.Setenv(helperEnv, role)
	t.Setenv("SUBAK_NODE", "must not reach the children")
	tmp = t.TempDir()
	t.Setenv("TMPDIR", tmp)
	out = &bytes.Buffer{}
	return Options{Exe: os.Args[0], Out: out, Seed: 1}, out, tmp
}

func checkEmpty(t *testing.T, dir string) {
	t.Helper()
	left, err := os.ReadDir(dir)
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v (%v)", left, err)
	}
}

func TestANodeThatFailsEndsTheDemoWithItsLastLinesAndLeavesNothing(t *testing.T) {
	opt, _, tmp := asBinary(t, "subak-fails")
	err := Keep(t.Context(), opt)
	if err == nil || !strings.Contains(err.Error(), "the reason") || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("error %v", err)
	}
	checkEmpty(t, tmp)
}

// cancelOn is a writer that calls cancel when the given text is written to it.
type cancelOn struct {
	text   string
	cancel context.CancelFunc
}

func (c cancelOn) Write(b []byte) (int, error) {
	if strings.Contains(string(b), c.text) {
		c.cancel()
	}
	return len(b), nil
}

func TestCancellingWhileNodesStartLeavesNothing(t *testing.T) {
	opt, _, tmp := asBinary(t, "subak-hangs")
	ctx, cancel := context.WithCancel(t.Context())
	opt.Out = cancelOn{"0 of 5 nodes ready", cancel}
	if err := Keep(ctx, opt); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want cancelled", err)
	}
	checkEmpty(t, tmp)
}

func TestABinaryThatIsMissingIsAnError(t *testing.T) {
	opt, _, tmp := asBinary(t, "")
	opt.Exe = tmp + "/nothing"
	if err := Keep(t.Context(), opt); err == nil || !strings.Contains(err.Error(), "origin") {
		t.Errorf("error %v", err)
	}
	checkEmpty(t, tmp)
}

func TestOptionsOutOfRangeAreAllNamed(t *testing.T) {
	err := Keep(t.Context(), Options{Scale: 0.1, Limit: 5})
	for _, want := range []string{"Exe and Out", "scale 0.1", "limit 5"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("no word of %s in %v", want, err)
		}
	}
}
