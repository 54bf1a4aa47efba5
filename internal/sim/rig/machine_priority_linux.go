package rig

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Priority is the nice value of all measured processes, where it may be set.
const Priority = -15

// autogroup has this session's priority among sessions. The priority of a thread counts
// only within its session.
const autogroup = "/proc/self/autogroup"

// RaisePriority raises the priority of this process and its children. The returned function
// restores the session's priority.
func RaisePriority() (restore func()) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return func() {}
	}
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, Priority) // best effort
		}
	}
	text, err := os.ReadFile(autogroup)
	if err != nil {
		return func() {}
	}
	_, before, ok := strings.Cut(strings.TrimSpace(string(text)), " nice ")
	if !ok || os.WriteFile(autogroup, []byte(strconv.Itoa(Priority)), 0) != nil {
		return func() {}
	}
	return func() { _ = os.WriteFile(autogroup, []byte(before), 0) }
}
