//go:build slow

package cli

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestEveryThreadGetsTheTimerSlack(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("SKIPPED: only root may set the timer slack of all threads")
	}
	before, err := os.ReadFile("/proc/self/timerslack_ns")
	if err != nil {
		t.Skip("SKIPPED: this kernel tells no timer slack:", err)
	}
	setTimerSlack()
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		path := "/proc/" + thread.Name() + "/timerslack_ns"
		got, err := os.ReadFile(path)
		if want := strconv.Itoa(int(timerSlack)); err != nil || strings.TrimSpace(string(got)) != want {
			t.Errorf("thread %s: %q, %v; want %s", thread.Name(), got, err, want)
		}
		_ = os.WriteFile(path, []byte(strings.TrimSpace(string(before))), 0) // restore the timer slack for other tests
	}
}
